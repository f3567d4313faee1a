"""The CronJobs for logical backups (spec objects 10) and for restore tests of base backups.

They are not created while the cluster has no members, because there is nothing to back up.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.quantity import parse
from pgherd.desired.backup_proof import desired_proof_job
from pgherd.desired.logical_backup import desired_backup_job
from pgherd.desired.replicas import replica_count
from pgherd.facts.capacities import claim_sizes
from pgherd.facts.no_data import is_still_empty
from pgherd.facts.objects.view import View, fields
from pgherd.facts.objects.workloads import CronJob
from pgherd.facts.observed import Observed
from pgherd.facts.reports.archive import archive_of
from pgherd.facts.volumes.volume_kinds import DATA
from pgherd.plan.apply import plan_apply
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import Step


def plan_logical_backup(cluster: Cluster) -> Iterator[Step]:
    manifest = desired_backup_job(cluster.context)
    if manifest is not None and (replica_count(cluster.context) or cluster.live(manifest) is not None):
        yield from plan_apply(cluster, manifest)


def plan_backup_proof(cluster: Cluster) -> Iterator[Step]:
    if cluster.context.template_check.holds_template:
        return  # a Job with an image that cannot be pulled would block all later ones
    manifest = desired_proof_job(cluster.context, _grown_size(cluster))
    if manifest is not None and _awaits_recovery(cluster.observed, cluster.live(manifest)):
        manifest = {**manifest, "spec": {**manifest["spec"], "suspend": True}}
    if manifest is not None and (replica_count(cluster.context) or cluster.live(manifest) is not None):
        yield from plan_apply(cluster, manifest)


def _grown_size(cluster: Cluster) -> str:
    """Return the size of the members' volumes; empty if they do not grow by themselves."""
    volume, largest = cluster.postgresql.spec.volume, max(claim_sizes(cluster.observed, DATA).values(), default=0)
    return max(volume.size, min(f"{largest}Gi", volume.max_size, key=parse), key=parse) if volume.max_size else ""


def _awaits_recovery(observed: Observed, job: View | None) -> bool:
    """True from a wait for the predecessor's archive until the first backup. A proof would fail in that time.

    The end of the wait is too early, because a CronJob that resumes starts its missed run at once.
    """
    members = [one.member for one in observed.instances if one.member is not None]
    if any(member.waits_to_recover for member in members):
        return True
    if not isinstance(job, CronJob) or not fields(job.spec).get("suspend"):
        return False
    archive = archive_of(members)
    return is_still_empty(observed) if archive is None else not archive.backup
