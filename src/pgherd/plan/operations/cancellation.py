"""Stops the jobs of operations that have ended, and lets a deleted operation go.

Invariant: a pod's job does not outlive its operation. However that has ended, and even if its object is gone, each job
that still prepares is told to stop and to undo its work. A member that is down is told when it returns.

An operation that replaces the data has the :data:`FINALIZER` until then. So its deletion is a request, which the stage
answers (:mod:`.stages`): the operation is cancelled, or it completes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from pgherd.api.operation import FINALIZER, KIND
from pgherd.api.operation import Phase as OperationPhase
from pgherd.facts.instances import Instance
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.objects.view import View
from pgherd.fields.operation_stages import StageName
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.pod_job import is_silent, only_checks
from pgherd.plan.operations.progress import RECHECK
from pgherd.plan.operations.steps import GiveUp, ReleaseOperation
from pgherd.plan.steps import PatchObject, Step, Wait
from pgjobs import UPGRADE, Goal, Phase, Report, Request, annotation_of

SHOWN_FOR = timedelta(seconds=2)
"""A deleted operation stays this long after its end, so that a command that follows it reads the result."""
STOPS_WITHIN = timedelta(minutes=2)
"""The longest time for which an operation that has ended waits for its jobs."""


def plan_cancellations(cluster: Cluster, continuing: Sequence[PostgresOperation]) -> Iterator[Step]:
    """Cancel the preparing jobs that no operation needs.

    ``continuing`` are the unfinished operations that still need their jobs after this pass.
    """
    observed = cluster.observed
    if observed.operations is None:
        return
    # The switch has used up these jobs, and a replica's last report may still say that it is ready.
    switched = [one for one in observed.operations if one.stage is StageName.REJOINING]
    jobs = [(one, report) for one in observed.instances if (report := _preparing_job(one)) is not None]
    stray = [(one, report) for one, report in jobs if _is_stray(cluster, report, [*continuing, *switched])]
    for member, report in stray:
        yield GiveUp(
            reason=f"PostgresOperation {_operation_name(report)} has ended",
            namespace=observed.key.namespace,
            member=member.name,
            uid=member.uid,
            request=Request(kind=UPGRADE, id=report.id, goal=Goal.CANCEL),
        )
    for operation in observed.operations:
        if operation.is_finished and FINALIZER in operation.metadata.finalizers:
            yield from _release_when_done(cluster, operation, [report for _, report in stray])


def lacks_finalizer(operation: PostgresOperation, phase: OperationPhase) -> bool:
    """True if the operation needs the finalizer in this phase, and can still get it.

    A pending upgrade needs it too, because the operator would replace one that has vanished.
    """
    if operation.has_earlier_record:
        return False  # the version that began it would never remove the finalizer
    metadata = operation.metadata
    is_waiting_upgrade = phase is OperationPhase.PENDING and operation.spec.action == "Upgrade"
    is_needed = operation.kind.replaces_data and (phase is OperationPhase.RUNNING or is_waiting_upgrade)
    return is_needed and not only_checks(operation) and FINALIZER not in metadata.finalizers and not metadata.deleting


def release_operation(view: View, reason: str) -> Iterator[PatchObject]:
    """Remove the finalizer, if the object has it."""
    metadata = view.metadata
    if FINALIZER in metadata.finalizers:
        yield ReleaseOperation(
            reason=reason,
            kind=KIND,
            namespace=metadata.namespace,
            name=metadata.name,
            patch={"metadata": {"finalizers": [name for name in metadata.finalizers if name != FINALIZER]}},
            what="remove the finalizer",
            resource_version=metadata.resource_version,
        )


def _release_when_done(cluster: Cluster, operation: PostgresOperation, stray: Sequence[Report]) -> Iterator[Step]:
    age = _time_since_end(cluster, operation)
    has_jobs = age < STOPS_WITHIN and any(_belongs_to(report, operation) for report in stray)
    if operation.metadata.deleting and (has_jobs or age < SHOWN_FOR):
        seconds = RECHECK if has_jobs else SHOWN_FOR.total_seconds()
        yield Wait(reason=f"PostgresOperation {operation.metadata.name} is being cleaned up", seconds=seconds)
    else:
        yield from release_operation(operation, "it has ended")


def _preparing_job(member: Instance) -> Report | None:
    report = Report.parse(member.annotations.get(annotation_of(UPGRADE), ""))
    is_reachable = member.running and not member.lost and not member.terminating
    return report if is_reachable and report is not None and report.phase in (Phase.CHECK, Phase.READY) else None


def _is_stray(cluster: Cluster, report: Report, continuing: Sequence[PostgresOperation]) -> bool:
    """True if the job still works for an operation that has ended. A job that a user has started by hand has none."""
    if any(_belongs_to(report, operation) for operation in continuing):
        return False
    return "/" in report.id and not is_silent(cluster, report)


def _belongs_to(report: Report, operation: PostgresOperation) -> bool:
    return report.id.partition("/")[2] == operation.metadata.uid


def _operation_name(report: Report) -> str:
    return report.id.partition("/")[0].partition(":")[0]


def _time_since_end(cluster: Cluster, operation: PostgresOperation) -> timedelta:
    ended = operation.status.completion_time
    return cluster.now - datetime.fromisoformat(ended) if ended else timedelta()
