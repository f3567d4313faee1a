"""``Backup``: a full base backup now.

Invariant: the operation ends when the members report a new backup or a new failure, and none is working on the request.
The request goes to one member, which stores its id, so repeating it takes no second backup. Spilo
reports no archive, so the operator runs WAL-G in its leader.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.objects.view import fields
from pgherd.facts.reports.archive import Archive, archive_of
from pgherd.facts.reports.member_settings import has_earlier_image
from pgherd.facts.run_state import RunState
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.operations.steps import RequestBackup
from pgjobs.keys import WALG_BACKUP

NAME = "base backup"
NO_ARCHIVE = "no member reports an archive. To fix: set wal_s3_bucket or, with pgherd's image, spec.backup"
OF_AN_ARCHIVE = ("WAL_", "WALE_", "WALG_")
"""Beginnings of the variables that give Spilo an archive."""
ACKNOWLEDGED_WITHIN = timedelta(seconds=30)
"""Delay before a request is repeated.

Patroni publishes member state every ``loop_wait`` seconds, and pods of earlier releases ignore the request id and would
take a second backup.
"""


def back_up(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Take the backup on a streaming replica, or else on the leader."""
    patroni = cluster.observed.patroni
    if cluster.run_state is RunState.STOPPED and operation.is_running:
        return failed("the cluster was stopped before the backup ended")
    if cluster.observed.is_temporary_clone:
        return failed("a temporary clone has no archive. To fix: save a database with pgherd dump")
    if not isinstance(patroni, PatroniCluster):
        return pending("Patroni is unreachable")
    archive = archive_of(patroni.members)
    begun = operation.step(NAME)
    if obstacle := "" if begun else _obstacle_to_keeping(cluster, operation, archive):
        return failed(obstacle)
    if begun is not None and "walg" in begun.before:
        return _poll_walg(cluster, operation, begun.before["walg"])
    if archive is None:
        return _start_walg(cluster, operation) if begun is None and _may_have_archive(cluster) else failed(NO_ARCHIVE)
    if begun is None:
        instance = _maker(cluster)
        if instance is None:
            return pending("no member is healthy")
        before = {"backup": archive.backup, "tried": archive.tried, "member": instance.name}
        before |= {"permanent": archive.permanent} if _keeps(operation) else {}
        step = OperationStep(name=NAME, before=before)
        return running(f"{instance.name} is taking a full base backup", step, _request(operation, instance))
    return _go_on(cluster, operation, begun, archive)


def _keeps(operation: PostgresOperation) -> bool:
    return operation.spec.arguments.get("keep") == "true"


def _obstacle_to_keeping(cluster: Cluster, operation: PostgresOperation, archive: Archive | None) -> str:
    """A request to keep the backup must never give one that expires."""
    if (keep := operation.spec.arguments.get("keep", "false")) not in ("true", "false"):
        return f'arguments.keep is "{keep}". To fix: write "true" or "false"'
    if _keeps(operation) and archive is None and _may_have_archive(cluster):
        return "only pgherd's image can keep a backup, and no member with it reports an archive"
    if _keeps(operation) and (earlier := [one.name for one in cluster.observed.instances if has_earlier_image(one)]):
        return f"the image of {', '.join(earlier)} cannot keep a backup. To fix: update it to the operator's version"
    return ""


def _result(operation: PostgresOperation, begun: OperationStep, archive: Archive) -> str:
    """Describe the new backup; empty if the members report none."""
    # A report can arrive after the request, and be about a backup that ended before it.
    is_answer = operation.metadata.uid in archive.answered and archive.tried < archive.backup
    if _keeps(operation):
        # Unlike an ordinary request, this one is not fulfilled by a scheduled backup.
        is_new = is_answer and archive.permanent not in ("", begun.before.get("permanent"))
        return f"{archive.permanent} is complete, and is kept until you release it" if is_new else ""
    is_later = is_answer or archive.backup >= (begun.start_time or "")
    is_new = is_later and archive.backup != begun.before.get("backup", "")
    return f"the base backup of {archive.backup} is complete" if is_new else ""


def _go_on(cluster: Cluster, operation: PostgresOperation, begun: OperationStep, archive: Archive) -> Progress:
    is_working = operation.metadata.uid in archive.requests
    if not is_working and (result := _result(operation, begun, archive)):
        damage = f", but has corrupt pages: {archive.corrupt}. BackedUp names the fix" if archive.corrupt else ""
        return succeeded(f"{result}{damage}")
    if archive.tried != begun.before.get("tried", "") and not is_working:
        return failed(archive.unsaved)
    name = begun.before.get("member", "")
    instance = next((instance for instance in cluster.observed.instances if instance.name == name), None)
    if instance is None or not instance.is_healthy:
        return failed(f"{name} is no longer running")
    # The operator may have crashed before it sent the request.
    is_late = begun.age(cluster.now) > ACKNOWLEDGED_WITHIN
    again = (_request(operation, instance),) if is_late and not archive.backup_pending else ()
    progress = f": {archive.progress}" if archive.progress else ""
    evidence = archive.progress or (str(cluster.now) if is_working or archive.backup_pending else "")
    return replace(running(f"{name} is taking a full base backup{progress}", None, *again), evidence=evidence)


def _may_have_archive(cluster: Cluster) -> bool:
    statefulset = cluster.observed.statefulset
    pod = fields(statefulset.spec.template).get("spec") or {} if statefulset is not None else {}
    containers = pod.get("containers") or ()
    names = (variable["name"] for container in containers for variable in container.get("env") or ())
    return any(name.startswith(OF_AN_ARCHIVE) for name in names) or any(one.get("envFrom") for one in containers)


def _start_walg(cluster: Cluster, operation: PostgresOperation) -> Progress:
    leader = cluster.observed.leader
    if leader is None or not leader.is_healthy:
        return pending("no leader is healthy")
    step = OperationStep(name=NAME, before={"walg": leader.name})
    request = replace(_request(operation, leader), with_walg=True)
    return running(f"{leader.name} is taking a full base backup", step, request)


def _poll_walg(cluster: Cluster, operation: PostgresOperation, name: str) -> Progress:
    instance = next((instance for instance in cluster.observed.instances if instance.name == name), None)
    if instance is not None and instance.annotations.get(WALG_BACKUP) == operation.metadata.uid:
        return succeeded(f"the base backup of {name} is complete")
    if instance is None or not instance.running:
        return failed(f"{name} is no longer running")
    request = replace(_request(operation, instance), with_walg=True, polls=True)
    return replace(running(f"{name} is taking a full base backup", None, request), evidence=str(cluster.now))


def _maker(cluster: Cluster) -> Instance | None:
    able = [instance for instance in cluster.observed.instances if instance.is_healthy]
    return min(
        able, key=lambda instance: (not (instance.streams and not instance.is_leader), instance.ordinal), default=None
    )


def _request(operation: PostgresOperation, instance: Instance) -> RequestBackup:
    return RequestBackup(
        reason=operation.reason,
        namespace=operation.metadata.namespace,
        request=operation.metadata.uid,
        pod=instance.name,
        uid=instance.uid,
        keep=_keeps(operation),
    )
