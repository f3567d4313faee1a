"""The CronJobs for logical backups (spec objects 10) and for restore tests of base backups.

They are not created while the cluster has no members, because there is nothing to back up.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.backup_proof import desired_proof_job
from pgherd.desired.logical_backup import desired_backup_job
from pgherd.desired.replicas import replica_count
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
    manifest = desired_proof_job(cluster.context)
    if manifest is not None and (replica_count(cluster.context) or cluster.live(manifest) is not None):
        yield from plan_apply(cluster, manifest)
