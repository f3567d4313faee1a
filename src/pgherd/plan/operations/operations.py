"""Runs the operations of a cluster one at a time, oldest first. A failover skips the queue.

An import or export runs next to the queue, and holds back only the operations that replace the data.

An operation that cannot start yet does not block later ones. Operations take precedence over the planner's own
switchovers and restarts (:mod:`pgherd.plan.disturbance`). The newest :data:`KEPT` finished operations of a cluster are
kept, for at most :data:`KEPT_FOR`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import msgspec

from pgherd.api.operation import KIND, Phase
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.facts.unknown import Unknown
from pgherd.fields.operation_kinds import Queueing
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.backup import back_up
from pgherd.plan.operations.cluster_role import demote, promote
from pgherd.plan.operations.confirm import confirm
from pgherd.plan.operations.leadership import fail_over, pause, resume, switch_over
from pgherd.plan.operations.manifest_wait import wait_for_manifest
from pgherd.plan.operations.members import reload, restart
from pgherd.plan.operations.migrate import migrate
from pgherd.plan.operations.move import move
from pgherd.plan.operations.pod_job import only_checks
from pgherd.plan.operations.progress import RECHECK, Progress, failed, pending, running
from pgherd.plan.operations.rebuild import rebuild
from pgherd.plan.operations.restore import restore
from pgherd.plan.operations.rollback import roll_back
from pgherd.plan.operations.rotate import rotate
from pgherd.plan.operations.steps import ForOperation, NoteProgress
from pgherd.plan.operations.transfer import transfer
from pgherd.plan.operations.upgrade import upgrade
from pgherd.plan.steps import Delete, PatchObject, Step, Wait
from pgherd.plan.stranded import describe_stranded

KEPT = 20
KEPT_FOR = timedelta(days=30)

PLANNERS: Mapping[str, Callable[[Cluster, PostgresOperation], Progress]] = {
    "Switchover": switch_over,
    "Failover": fail_over,
    "Restart": restart,
    "Reload": reload,
    "Rebuild": rebuild,
    "Pause": pause,
    "Resume": resume,
    "Upgrade": upgrade,
    "Revert": roll_back,
    "Confirm": confirm,
    "Rotate": rotate,
    "Backup": back_up,
    "Promote": promote,
    "Demote": demote,
    "Move": move,
    "Restore": restore,
    "Migrate": migrate,
    "Import": transfer,
    "Export": transfer,
}
"""The planning function for each action of :data:`pgherd.fields.operation_kinds.KINDS`."""


class Queue:
    """The unfinished operations in the order in which they run. The progress of each is computed once, on demand.

    ``objection`` returns why a step must not run, or an empty string. The operation then waits with that message.
    """

    def __init__(self, objection: Callable[[Step], str]) -> None:
        self._objection = objection
        self._progress: dict[str, Progress] = {}

    def of(self, cluster: Cluster) -> Iterator[tuple[PostgresOperation, Progress]]:
        for operation in _unfinished(cluster):
            name = operation.metadata.name
            if name not in self._progress:
                self._progress[name] = _next(cluster, operation, self._objection)
            yield operation, self._progress[name]


def plan_operations(cluster: Cluster, queue: Queue) -> Iterator[Step]:
    """Update the status of each operation and advance the running one."""
    present = None
    for operation, progress in queue.of(cluster):
        if operation.runs_beside_queue:
            pass
        elif present is not None and progress.phase is not Phase.FAILED:
            progress = pending(f"waits for {present.metadata.name}", recheck=False)
        elif progress.phase is Phase.RUNNING:
            present = operation
        yield from _carry_out(cluster, operation, progress)
    yield from _delete_finished(cluster)


def _unfinished(cluster: Cluster) -> list[PostgresOperation]:
    """Return the unfinished operations, sorted by rank and then by age."""
    unfinished = [operation for operation in cluster.observed.operations or () if not operation.is_finished]
    return sorted(unfinished, key=lambda one: (_rank(cluster, one), _created(one), one.metadata.name))


def _rank(cluster: Cluster, operation: PostgresOperation) -> int:
    """Rank running operations before pending ones, and a failover before both, because they may need a leader.

    A data swap outranks a failover, because a member promoted during the swap would accept writes that are discarded.
    """
    if operation.is_running and _exchanges_data(cluster, operation):
        return 0
    if operation.kind.queueing is Queueing.FIRST:
        return 1
    return 2 if operation.is_running else 3


def _exchanges_data(cluster: Cluster, operation: PostgresOperation) -> bool:
    """True if the operation may be swapping data directories. Upgrades and restores pause Patroni for that."""
    patroni = cluster.observed.patroni
    is_paused = isinstance(patroni, Unknown) or patroni.paused
    return operation.spec.action == "Revert" or (is_paused and operation.kind.replaces_data)


def _next(cluster: Cluster, operation: PostgresOperation, objection: Callable[[Step], str]) -> Progress:
    spec, planner = operation.spec, PLANNERS.get(operation.spec.action)
    if planner is None:
        return failed(f"this release of pgherd knows no action {spec.action}; it knows {', '.join(PLANNERS)}")
    precheck = _superseded if operation.is_running else _not_startable
    progress = precheck(cluster, operation) or planner(cluster, operation)
    if reason := next(filter(None, map(objection, progress.act)), ""):
        progress = running(reason) if operation.is_running else pending(reason)
    if ignored := sorted(spec.arguments.keys() - operation.kind.arguments.keys()):
        progress = replace(progress, message=f"{progress.message}; unknown arguments are ignored: {', '.join(ignored)}")
    if progress.phase not in (Phase.PENDING, Phase.RUNNING) or not _is_late(cluster, operation):
        return progress
    could_begin = operation.status.message or "no operator processed it"
    obstacle = progress.message if progress.phase is Phase.PENDING else could_begin
    return failed(f"it could not begin within {spec.starting_deadline_seconds} s: {obstacle}")


def _superseded(cluster: Cluster, operation: PostgresOperation) -> Progress | None:
    """End a switch whose new data has no leader, once the user asks for a rollback. That would wait for it forever."""
    if not operation.kind.replaces_data or not describe_stranded(cluster.observed):
        return None
    for other in cluster.observed.operations or ():
        is_requested = not (other.is_finished or other.is_running) and other.spec.approved is not False
        if other.spec.action == "Revert" and is_requested and _created(other) > _created(operation):
            return failed(f"no member runs on the new data, and {other.metadata.name} rolls back")
    return None


def _not_startable(cluster: Cluster, operation: PostgresOperation) -> Progress | None:
    """Check the conditions that every kind of operation must meet before it begins."""
    spec, kind = operation.spec, operation.kind
    if missing := next((name for name in kind.required if not spec.arguments.get(name)), ""):
        return failed(f"{spec.action} needs arguments.{missing}: {kind.arguments[missing]}")
    if spec.approved is False:
        return pending("waits for approval: set spec.approved to true", recheck=False)
    if kind.breaks_transfers and not only_checks(operation):
        for other in cluster.observed.operations or ():
            if other.is_running and other.runs_beside_queue:
                return pending(f"waits for {other.metadata.name}", recheck=False)
    return wait_for_manifest(cluster, operation)


def _is_late(cluster: Cluster, operation: PostgresOperation) -> bool:
    """True if the operation missed its starting deadline, which keeps a stale request from running hours later."""
    deadline, created = operation.spec.starting_deadline_seconds, _created(operation)
    if deadline is None or operation.status.start_time or not created:
        return False
    return cluster.now - datetime.fromisoformat(created) > timedelta(seconds=deadline)


def _carry_out(cluster: Cluster, operation: PostgresOperation, progress: Progress) -> Iterator[Step]:
    status = _status(cluster, operation, progress)
    metadata = operation.metadata
    is_progress = operation.runs_beside_queue and operation.status.phase == progress.phase
    write = (NoteProgress if is_progress else PatchObject)(
        reason=progress.message,
        kind=KIND,
        namespace=metadata.namespace,
        name=metadata.name,
        patch={"status": status | _preconditions(operation)},
        what=f"set the phase to {progress.phase}",
        resource_version=metadata.resource_version,
        subresource="status",
    )
    writes = () if status == _present_status(operation) else (write,)
    acts = tuple(
        ForOperation(reason=step.reason, namespace=metadata.namespace, operation=metadata.name, step=step)
        for step in progress.act
    )
    yield from (*acts, *writes) if progress.harmless else (*writes, *acts)
    if progress.phase in (Phase.RUNNING, Phase.PENDING) and progress.recheck:
        yield Wait(reason=f"PostgresOperation {metadata.name}: {progress.message}", seconds=RECHECK)


def _status(cluster: Cluster, operation: PostgresOperation, progress: Progress) -> dict[str, Any]:
    """Return the new status. A step is complete when the next one starts or the operation ends.

    The name of a step is an identifier, so the step also keeps the message with which it began.
    """
    now = cluster.now.strftime("%Y-%m-%dT%H:%M:%SZ")
    ended = progress.phase in (Phase.SUCCEEDED, Phase.FAILED)
    steps = [_ended(step, now, progress.phase) if ended or progress.steps else step for step in operation.status.steps]
    steps += [
        msgspec.structs.replace(step, state="Running", message=progress.message, start_time=now)
        for step in progress.steps
    ]
    began = operation.status.start_time or (None if progress.phase is Phase.PENDING else now)
    status: dict[str, Any] = {"phase": str(progress.phase), "message": progress.message}
    if began:
        status["startTime"] = began
    if ended:
        status["completionTime"] = now
    if steps:
        status["steps"] = [_written(step) for step in steps]
    return status


def _preconditions(operation: PostgresOperation) -> dict[str, list[str]]:
    """Tell the command which preconditions are checked. An older CRD drops this field, so it never causes a write."""
    names = [name for name in operation.kind.preconditions if name in operation.spec.arguments]
    return {"preconditions": names} if names else {}


def _ended(step: OperationStep, now: str, phase: Phase) -> OperationStep:
    if step.completion_time:
        return step
    state = "Failed" if phase is Phase.FAILED else "Succeeded"
    return msgspec.structs.replace(step, state=state, completion_time=now)


def _present_status(operation: PostgresOperation) -> dict[str, Any]:
    written: dict[str, Any] = msgspec.to_builtins(operation.status)
    written["steps"] = [_written(step) for step in operation.status.steps]
    return {key: value for key, value in written.items() if value and key != "preconditions"}


def _written(step: OperationStep) -> dict[str, Any]:
    written: dict[str, Any] = msgspec.to_builtins(step)
    return {key: value for key, value in written.items() if value}


def _delete_finished(cluster: Cluster) -> Iterator[Step]:
    finished = sorted(
        (operation for operation in cluster.observed.operations or () if operation.is_finished),
        key=lambda operation: (operation.status.completion_time or _created(operation), operation.metadata.name),
        reverse=True,
    )
    for position, operation in enumerate(finished):
        ended = operation.status.completion_time or _created(operation)
        old = bool(ended) and cluster.now - datetime.fromisoformat(ended) > KEPT_FOR
        if (position >= KEPT or old) and not operation.metadata.deleting:
            yield Delete(
                reason="its retention period is over" if old else f"the newest {KEPT} are kept",
                kind=KIND,
                namespace=operation.metadata.namespace,
                name=operation.metadata.name,
                uid=operation.metadata.uid,
            )


def _created(operation: PostgresOperation) -> str:
    return operation.metadata.creation_timestamp or ""
