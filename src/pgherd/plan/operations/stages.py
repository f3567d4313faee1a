"""Applies the table of stages (:mod:`pgherd.fields.operation_stages`) to the next step of an operation.

Invariant: each operation that has begun ends. Either its evidence of progress changes, or its stage reaches the limit.
The planner of an action only says what it waits for, and has no deadline or cancellation of its own.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from pgdiagnosis.units import quantity
from pgherd.api.operation import Phase
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.fields.operation_stages import Stage, stage_of
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations import move, upgrade
from pgherd.plan.operations.evidence import of_members
from pgherd.plan.operations.progress import Progress, failed

DELETED = "the operation was deleted"
WITHDRAWALS: Mapping[str, Callable[[Cluster, PostgresOperation], str]] = {
    "Upgrade": upgrade.withdrawal,
    "Move": move.withdrawal,
}
"""For the actions that serve an edit of the manifest: the function that says how this edit was taken back."""


def apply_stage(cluster: Cluster, operation: PostgresOperation, progress: Progress) -> Progress:
    """Return what the operation does instead of ``progress`` if it is cancelled or has stalled."""
    stage = stage_of(operation.spec.action, progress.stage or operation.stage or "")
    is_past_return = operation.stage is not None and stage.is_irreversible and not progress.commits
    cause = _cancellation(cluster, operation)
    if cause and not is_past_return and not _has_ended(progress):
        return failed(f"cancelled: {cause}")
    if not _has_ended(progress):
        progress = _within_limit(cluster, operation, stage, progress)
    if cause and is_past_return:
        return replace(progress, message=f"{progress.message}; it was too late to cancel when {cause}")
    return progress


def has_advanced(operation: PostgresOperation, progress: Progress) -> bool:
    """True if the operation begins a stage or a step, or has other evidence than at its last progress."""
    is_new_stage = operation.stage is None or progress.stage not in (None, operation.stage)
    return is_new_stage or bool(progress.steps) or mark_of(progress) not in ("", operation.status.progress_mark)


def mark_of(progress: Progress) -> str:
    """Return the digest of the evidence; empty without any."""
    return hashlib.sha256(progress.evidence.encode()).hexdigest()[:12] if progress.evidence else ""


def time_without_progress(cluster: Cluster, operation: PostgresOperation) -> timedelta:
    """Return the time since the recorded progress. Without that record, the start of the last step counts."""
    status = operation.status
    times = (status.progress_time, status.start_time, *(step.start_time for step in status.steps))
    return cluster.now - max((datetime.fromisoformat(time) for time in times if time), default=cluster.now)


def _has_ended(progress: Progress) -> bool:
    return progress.phase in (Phase.SUCCEEDED, Phase.FAILED)


def _cancellation(cluster: Cluster, operation: PostgresOperation) -> str:
    """Return how the user has cancelled the operation; empty if not."""
    if operation.metadata.deleting:
        return DELETED
    withdrawal = WITHDRAWALS.get(operation.spec.action)
    return withdrawal(cluster, operation) if withdrawal and operation.stage else ""


def _within_limit(cluster: Cluster, operation: PostgresOperation, stage: Stage, progress: Progress) -> Progress:
    if stage.limit is None or operation.stage is None:
        return progress
    if stage.watches_members:
        progress = replace(progress, evidence=progress.evidence + of_members(cluster))
    is_stalled = not has_advanced(operation, progress) and time_without_progress(cluster, operation) > stage.limit
    if not is_stalled and not (progress.has_lost_member and _is_cure_requested(cluster, stage)):
        return progress
    minutes = stage.limit // timedelta(minutes=1)
    return progress.when_stalled or failed(
        f"there was no progress for {quantity(minutes, 'minute')}: {progress.message}"
    )


def _is_cure_requested(cluster: Cluster, stage: Stage) -> bool:
    waiting = (one for one in cluster.observed.operations or () if not (one.is_finished or one.is_running))
    return any(
        one.spec.action in stage.ended_by and one.spec.approved is not False and not one.diverged for one in waiting
    )
