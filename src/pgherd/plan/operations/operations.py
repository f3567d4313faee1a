"""Runs the operations of a cluster one at a time, oldest first.

Each stage names the actions that need not wait for it (:mod:`pgherd.fields.operation_stages`), so that a cure never
waits for what it cures. An operation that cannot start yet does not block later ones. An import or export runs next to
the queue, and holds back only the operations that replace the data.

Operations take precedence over the planner's own switchovers and restarts (:mod:`pgherd.plan.disturbance`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from pgherd.api.operation import Phase
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.run_state import RunState
from pgherd.fields.operation_kinds import Queueing
from pgherd.fields.operation_stages import RESCUES, Stage, StageName, stage_of
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations import mixed_versions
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
from pgherd.plan.operations.run_once import copy_names, delete_finished, record_names, refuse_repetition
from pgherd.plan.operations.stages import apply_stage
from pgherd.plan.operations.status import write_status
from pgherd.plan.operations.steps import ForOperation
from pgherd.plan.operations.transfer import transfer
from pgherd.plan.operations.upgrade import prevent_retry, upgrade
from pgherd.plan.pair.cluster_role import start_hold
from pgherd.plan.steps import Step, Wait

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

FindObstacle = Callable[[Step], str]
"""Returns why a step must not run, or an empty string. The operation then waits with that message."""


@dataclass(frozen=True)
class Turn:
    """An unfinished operation, and what it does in this pass."""

    operation: PostgresOperation
    progress: Progress

    @property
    def stage(self) -> Stage:
        return stage_of(self.operation.spec.action, self.progress.stage or self.operation.stage or "")

    @property
    def needs_its_jobs(self) -> bool:
        """False if it ends in this pass without a switch."""
        return self.progress.phase in (Phase.PENDING, Phase.RUNNING) or self.stage.name is StageName.REJOINING

    @property
    def holds_queue(self) -> bool:
        return self.progress.phase is Phase.RUNNING and not self.operation.runs_beside_queue


def queue(cluster: Cluster, find_obstacle: FindObstacle) -> list[Turn]:
    """Decide what each unfinished operation does in this pass."""
    turns: list[Turn] = []
    for operation in _unfinished(cluster):
        progress = _next(cluster, operation, find_obstacle)
        needs_turn = not (operation.is_running or operation.runs_beside_queue or progress.phase is Phase.FAILED)
        ahead = (turn for turn in turns if turn.holds_queue and not _goes_first(cluster, operation, turn))
        if needs_turn and (holder := next(ahead, None)):
            progress = pending(f"waits for {holder.operation.metadata.name}", recheck=False)
        turns.append(Turn(operation, progress))
    return [_giving_way(cluster, turn, turns) for turn in turns]


def plan_operations(cluster: Cluster, turns: Sequence[Turn]) -> Iterator[Step]:
    """Update the status of each operation, and then advance the running ones.

    A step that fails ends the section. So each operation has its answer first, and one that went first acts first.
    """
    turns = [Turn(turn.operation, prevent_retry(cluster, turn.operation, turn.progress)) for turn in turns]
    for turn in turns:
        yield from _acts(turn) if turn.progress.harmless else ()
        yield from write_status(cluster, turn.operation, turn.progress)
    yield from record_names(cluster, (turn.operation for turn in turns if turn.progress.phase is not Phase.PENDING))
    for turn in reversed(turns):
        yield from () if turn.progress.harmless else _acts(turn)
        if turn.progress.phase in (Phase.RUNNING, Phase.PENDING) and turn.progress.recheck:
            name = turn.operation.metadata.name
            yield Wait(reason=f"PostgresOperation {name}: {turn.progress.message}", seconds=RECHECK)
    yield from copy_names(cluster)
    yield from delete_finished(cluster)


def _unfinished(cluster: Cluster) -> list[PostgresOperation]:
    """Return the running operations, then a failover, which the others may need, and then those by age."""

    def rank(one: PostgresOperation) -> tuple[bool, bool, str, str]:
        return not one.is_running, one.kind.queueing is not Queueing.FIRST, _created(one), one.metadata.name

    return sorted((one for one in cluster.observed.operations or () if not one.is_finished), key=rank)


def _goes_first(cluster: Cluster, operation: PostgresOperation, turn: Turn) -> bool:
    """True if the operation need not wait for the one that has the turn."""
    action, kind, leader = operation.spec.action, turn.operation.kind, cluster.observed.leader
    if mixed_versions.is_left_alone(turn.operation):
        return action in mixed_versions.BESIDE_HELD
    has_primary = leader is not None and leader.is_healthy
    may_be_rescued = not (has_primary or kind.replaces_data or kind.queueing is Queueing.FIRST)
    # The other operation may wait for the very member that cannot start until its diverged commits are given up.
    return action in turn.stage.first or bool(operation.diverged) or (may_be_rescued and action in RESCUES)


def _giving_way(cluster: Cluster, turn: Turn, turns: Sequence[Turn]) -> Turn:
    """Hold an operation while one that went first stops a member. End it if that one replaces the data."""
    operation = turn.operation
    if not turn.holds_queue or not operation.is_running or operation.has_earlier_record:
        return turn
    # It can still be kept from crossing the point of no return.
    before = Turn(operation, running("")) if turn.progress.commits else turn
    for other in (one.operation for one in turns if one.holds_queue and _began_later(one.operation, operation)):
        if (other.kind.restarts or other.kind.disturbs) and _goes_first(cluster, other, before):
            name = other.metadata.name
            if other.kind.replaces_data and not only_checks(other):
                return Turn(operation, failed(f"{name} has taken over: {turn.progress.message}"))
            held = Progress(Phase.RUNNING, f"waits for {name}", stage=before.stage.name, evidence=str(cluster.now))
            return Turn(operation, held)
    return turn


def _began_later(one: PostgresOperation, other: PostgresOperation) -> bool:
    if not one.is_running:
        return True
    return (one.status.start_time or "", _created(one)) > (other.status.start_time or "", _created(other))


def _next(cluster: Cluster, operation: PostgresOperation, find_obstacle: FindObstacle) -> Progress:
    spec, planner = operation.spec, PLANNERS.get(operation.spec.action)
    if planner is None:
        return failed(f"this release of pgherd knows no action {spec.action}; it knows {', '.join(PLANNERS)}")
    if operation.has_earlier_record:
        return mixed_versions.answer_earlier_record(operation)
    progress = None if operation.is_running else _not_startable(cluster, operation)
    if progress is None:
        progress = _unless_stopped(cluster, operation, planner(cluster, operation))
        progress = mixed_versions.unless_image_is_earlier(cluster, operation, progress)
    if reason := next(filter(None, map(find_obstacle, progress.act)), ""):
        progress = running(reason) if operation.is_running else pending(reason)
    progress = apply_stage(cluster, operation, progress)
    if ignored := sorted(spec.arguments.keys() - operation.kind.arguments.keys()):
        progress = replace(progress, message=f"{progress.message}; unknown arguments are ignored: {', '.join(ignored)}")
    if progress.phase not in (Phase.PENDING, Phase.RUNNING) or not _is_late(cluster, operation):
        return progress
    could_begin = operation.status.message or "no operator processed it"
    cause = progress.message if progress.phase is Phase.PENDING else could_begin
    return failed(f"it could not begin within {spec.starting_deadline_seconds} s: {cause}")


def _unless_stopped(cluster: Cluster, operation: PostgresOperation, progress: Progress) -> Progress:
    """Refuse an operation that waits for members which no pod will bring back. The operator's own ones wait."""
    resource, name = cluster.observed.resource, cluster.observed.key.name
    if progress.phase is not Phase.PENDING or cluster.observed.instances or resource is None:
        return progress
    if cluster.run_state is RunState.STARTING and (hold := start_hold(cluster)) is not None and hold.needs_user:
        cause = f"no member runs, because their start is held back. To fix: see pgherd status {name}"
    elif cluster.run_state is RunState.STOPPED:
        cause = f"the cluster {resource.stop.state}. To fix: {resource.stop.start_command}"
    else:
        return progress
    return replace(progress, message=cause) if operation.is_of_operator else failed(cause)


def _not_startable(cluster: Cluster, operation: PostgresOperation) -> Progress | None:
    """Check the conditions that every kind of operation must meet before it begins."""
    spec, kind = operation.spec, operation.kind
    if missing := next((name for name in kind.required if not spec.arguments.get(name)), ""):
        return failed(f"{spec.action} needs arguments.{missing}: {kind.arguments[missing]}")
    if refusal := refuse_repetition(cluster, operation):
        return refusal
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


def _acts(turn: Turn) -> Iterator[ForOperation]:
    metadata = turn.operation.metadata
    for step in turn.progress.act:
        yield ForOperation(
            reason=step.reason,
            namespace=metadata.namespace,
            operation=metadata.name,
            step=step,
            is_retried=turn.stage.is_irreversible,
        )


def _created(operation: PostgresOperation) -> str:
    return operation.metadata.creation_timestamp or ""
