"""Writes the status of an operation. The write requires the observed version, so a stale plan changes nothing.

That also orders the point of no return and a deletion: one of them changes the object first.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import msgspec

from pgherd.api.operation import FINALIZER, KIND, Phase
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.fields.operation_stages import stage_of
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.cancellation import lacks_finalizer
from pgherd.plan.operations.pod_job import only_checks
from pgherd.plan.operations.progress import Progress
from pgherd.plan.operations.stages import has_advanced, mark_of, time_without_progress
from pgherd.plan.operations.steps import NoteProgress, ProtectOperation
from pgherd.plan.steps import PatchObject
from pgjobs.values import format_time

NOTED_EVERY = timedelta(minutes=1)
"""Progress that changes nothing else is recorded at this interval."""
OF_THE_STAGE = ("stage", "progressTime", "progressMark")
"""A write of only these fields is routine, and does not count as a change of the cluster."""


def write_status(cluster: Cluster, operation: PostgresOperation, progress: Progress) -> Iterator[PatchObject]:
    """Yield the write, unless the status is as it should be."""
    status, present = _status(cluster, operation, progress), _present_status(operation)
    changed = {key for key in status | present if status.get(key) != present.get(key)}
    if not changed:
        return
    metadata = operation.metadata
    notes_progress = changed.issubset(OF_THE_STAGE) or (operation.runs_beside_queue and "phase" not in changed)
    write: dict[str, Any] = {
        "reason": progress.message,
        "kind": KIND,
        "namespace": metadata.namespace,
        "name": metadata.name,
        "patch": {"status": status | _preconditions(operation)},
        "what": f"set the phase to {progress.phase}",
        "resource_version": metadata.resource_version,
        "subresource": "status",
    }
    if lacks_finalizer(operation, progress.phase):
        yield ProtectOperation(**write, finalizers=(*metadata.finalizers, FINALIZER), notes_progress=notes_progress)
    else:
        yield NoteProgress(**write) if notes_progress else PatchObject(**write)


def _status(cluster: Cluster, operation: PostgresOperation, progress: Progress) -> dict[str, Any]:
    """Return the new status. A step is complete when the next one starts or the operation ends.

    The name of a step is an identifier, so the step also keeps the message with which it began.
    """
    now = format_time(cluster.now)
    ended = progress.phase in (Phase.SUCCEEDED, Phase.FAILED)
    steps = [_ended(step, now, progress.phase) if ended or progress.steps else step for step in operation.status.steps]
    steps += [
        msgspec.structs.replace(step, state="Running", message=progress.message, start_time=now)
        for step in progress.steps
    ]
    status = {
        "phase": str(progress.phase),
        "message": progress.message,
        "startTime": operation.status.start_time or (None if progress.phase is Phase.PENDING else now),
        "completionTime": now if ended else None,
        "steps": [_written(step) for step in steps],
        **_stage(cluster, operation, progress, now),
    }
    return {key: value for key, value in status.items() if value}


def _stage(cluster: Cluster, operation: PostgresOperation, progress: Progress, now: str) -> dict[str, str | None]:
    """Return the stage, and the last progress in it."""
    if operation.has_earlier_record or (operation.stage is None and progress.phase is not Phase.RUNNING):
        return {}
    name = stage_of(operation.spec.action, progress.stage or operation.stage or "").name
    time, mark = operation.status.progress_time, operation.status.progress_mark
    is_due = name != operation.stage or progress.steps or time_without_progress(cluster, operation) >= NOTED_EVERY
    if is_due and has_advanced(operation, progress):
        time, mark = now, mark_of(progress) or mark
    # A finished check with a stage would read like an upgrade that has stopped there.
    return {"stage": None if only_checks(operation) else str(name), "progressTime": time, "progressMark": mark}


def _preconditions(operation: PostgresOperation) -> dict[str, list[str]]:
    """List the preconditions that are checked. This field never causes a write."""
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
