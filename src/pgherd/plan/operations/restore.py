"""``Restore``: point-in-time recovery in place.

Invariant: the cluster runs on its current data until the restored copy is complete. The data that it replaces stays on
the volume, as previous data, until the user confirms. The pod does the work and reports its progress
(``pgherd_instance.jobs.restore``), so an operator crash has no effect.

The system identifier in Patroni's store determines which data the members use. The member with that data becomes the
leader, and the others copy it.

1. With a primary, that member restores next to its data and switches to the result.
2. If no server is running, the member with the newest WAL restores, and reports the result as previous data. The
   operator writes its identifier. Every member keeps its old data, because any of them may have the latest rows.

A restore ends as soon as the restoring member's volume is replaced. It is never repeated on the member that leads next.
Replicas that have not copied the restored data yet still have the previous data (:mod:`pgherd.plan.stranded`).
"""

from __future__ import annotations

from datetime import datetime, timedelta
from functools import partial

from pgherd.api.manifest.clone import LATEST
from pgherd.api.operation import Phase
from pgherd.facts.election import all_are_empty
from pgherd.facts.instances import Instance
from pgherd.facts.jobs import job_report
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.facts.upgrades import previous_data
from pgherd.plan.cluster import Cluster
from pgherd.plan.diagnosis import causes_of_all
from pgherd.plan.operations.cutover import exchange_data, switch_to
from pgherd.plan.operations.pod_job import (
    await_preparation,
    end_pause,
    is_lost,
    is_paused,
    is_silent,
    job_id,
    only_checks,
    report_on,
    step_in,
)
from pgherd.plan.operations.previous_data import kept_already
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.operations.steps import StartRestore
from pgherd.plan.stranded import describe_stranded
from pgjobs import RESTORE, Goal, Report, Request
from pgjobs import Phase as JobPhase
from pgjobs.cutover import CutoverResult, RestoreArguments

PREPARE, EXCHANGE = "restore beside the present data", "exchange the data"
FIND_MEMBER = "find the member with the last rows"
PREPARE_WITHOUT_SERVER, SWITCH_WITHOUT_SERVER = "restore while no server runs", "the restored data lead"
SEARCHING = "searching the archive for the recovery target"
ANSWERS_WITHIN = timedelta(minutes=3)


def restore(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Advance the restore. With the argument ``check``, run only the preflight checks."""
    if (ended := _after_volume_loss(cluster, operation)) is not None:
        return ended
    if (without_server := operation.step(FIND_MEMBER)) is not None:
        return _continue_without_server(cluster, operation, without_server)
    if (begun := operation.step(PREPARE)) is None:
        return _begin(cluster, operation)
    report = report_on(cluster, operation, begun, check=only_checks(operation))
    has_swapped = operation.step(EXCHANGE) is not None and kept_already(cluster, "restore")
    if report is None and (has_swapped or _has_switched(cluster, begun)):
        return _follow(cluster, operation, begun, None)
    if (
        waiting := await_preparation(cluster, begun, report, partial(_start, cluster, operation), SEARCHING)
    ) is not None:
        return waiting
    assert report is not None
    if report.phase is JobPhase.FAILED:
        return failed(report.message)
    return succeeded(report.message) if only_checks(operation) else _follow(cluster, operation, begun, report)


def _origin(cluster: Cluster, member: Instance) -> dict[str, str]:
    """Return the facts that a step records about the restoring member, to recognize the switch and a lost volume."""
    claim = cluster.observed.claim_used_by(member.name)
    facts = {"member": member.name, "claim": claim.metadata.uid if claim else "", "replaces": _identifier(cluster)}
    return {name: value for name, value in facts.items() if value}


def _identifier(cluster: Cluster) -> str:
    """Return the system identifier of the cluster's data; empty if unknown."""
    leader = cluster.observed.leader
    running = leader.status.system_identifier if leader is not None and leader.is_healthy and leader.status else ""
    return cluster.observed.known_state.identifier or running


def _has_switched(cluster: Cluster, begun: OperationStep) -> bool:
    return "replaces" in begun.before and _identifier(cluster) not in ("", begun.before["replaces"])


def _after_volume_loss(cluster: Cluster, operation: PostgresOperation) -> Progress | None:
    """End the restore if the member has another claim than at the start. Its job and its report are gone too."""
    begun = operation.step(PREPARE) or operation.step(PREPARE_WITHOUT_SERVER)
    if begun is None or "claim" not in begun.before:
        return None
    member, name = begun.before["member"], cluster.observed.key.name
    claim = cluster.observed.claim_used_by(member)
    if claim is None or claim.metadata.uid == begun.before["claim"]:
        return None
    if _has_switched(cluster, begun):
        outcome = f"after the switch to the restored data. pgherd status {name} shows whether that data has a leader"
    else:
        outcome = "before the switch, so the cluster keeps its data. To fix: repeat the command"
    # The job pauses Patroni for the switch, and would have resumed it.
    act = (end_pause(cluster, operation),) if operation.step(EXCHANGE) and is_paused(cluster) else ()
    return Progress(Phase.FAILED, f"the volume of {member} was lost {outcome}", act=act, harmless=True)


def _start(cluster: Cluster, operation: PostgresOperation, member: Instance, goal: Goal | None = None) -> StartRestore:
    """Return the request to the leader. With a ``goal``, return that to a member whose server is down."""
    arguments = RestoreArguments(
        time=operation.spec.arguments["at"],
        version=cluster.postgresql.spec.postgresql.version if goal else member.server_version,
        members=len(cluster.observed.instances),
        backup=operation.spec.arguments.get("backup", ""),
        no_server=goal is not None,
    )
    goal = goal or (Goal.CHECK if only_checks(operation) else Goal.PAUSE)
    request = Request.of(RESTORE, arguments, id=job_id(operation), goal=goal)
    return step_in(member, operation, StartRestore, request=request)


def _begin(cluster: Cluster, operation: PostgresOperation) -> Progress:
    target_time, leader = operation.spec.arguments.get("at", ""), cluster.observed.leader
    if target_time != LATEST and not _has_zone(target_time):
        return failed("arguments.at must be a time with a time zone, such as 2026-12-31T14:05:00Z")
    if cluster.context.is_standby:
        return failed("a standby cluster has the data of its source; restore that, or promote this one first")
    if kept := describe_stranded(cluster.observed) or kept_already(cluster, "restore"):
        return failed(kept)
    if leader is None or not leader.is_healthy:
        if all_are_empty(cluster.observed):
            return failed(
                _suggest_clone(cluster, operation, "no member has data that a restore in place could replace")
            )
        if causes := causes_of_all(cluster.observed):
            return _begin_without_server(cluster, operation, causes)
        return pending("there is no healthy primary")
    step = OperationStep(name=PREPARE, before=_origin(cluster, leader))
    return running(SEARCHING, step, _start(cluster, operation, leader))


def _has_zone(text: str) -> bool:
    try:
        return datetime.fromisoformat(text).tzinfo is not None
    except ValueError:
        return False


def _follow(cluster: Cluster, operation: PostgresOperation, begun: OperationStep, report: Report | None) -> Progress:
    """Track the restore from the primary's shutdown until all members run on the restored data.

    A released pod loses its report when it is replaced. Then the members' health decides alone.
    """
    exchanging, leader = operation.step(EXCHANGE), cluster.observed.leader
    message = report.message if report is not None else "the cluster runs on the restored data"
    exchange = list(exchange_data(cluster, operation, report))
    if exchanging is None or exchange:
        return running(message, None if exchanging else OperationStep(name=EXCHANGE), *exchange)
    if (report is not None and report.phase is not JobPhase.DONE) or leader is None or not leader.is_healthy:
        if is_lost(cluster, begun, exchanging):
            gone = "the member that was swapping its data is gone; another one takes over with the previous data"
            return Progress(Phase.FAILED, gone, act=(end_pause(cluster, operation),), harmless=True)
        waits = message if report is not None else "the restored data has no leader"
        return running(describe_stranded(cluster.observed) or waits)
    others = [instance.name for instance in cluster.observed.instances if not instance.is_healthy]
    if others:
        return running(f"{message}; {', '.join(others)} is copying the data")
    name = cluster.observed.key.name
    back = f"pgherd restore {name} --back rolls back to the previous data, --confirm deletes it"
    return succeeded(f"{message}; {back}")


def _begin_without_server(cluster: Cluster, operation: PostgresOperation, causes: str) -> Progress:
    """Ask each reachable member for its WAL position. ``causes`` explains why no server is running."""
    asked = _reachable(cluster)
    if not asked:
        return failed(f"{causes}. {_suggest_clone(cluster, operation, 'no container of a member runs')}")
    act = (_start(cluster, operation, member, Goal.CHECK) for member in asked)
    return running("finding the member with the newest WAL", OperationStep(name=FIND_MEMBER), *act)


def _continue_without_server(cluster: Cluster, operation: PostgresOperation, finding: OperationStep) -> Progress:
    """Advance the restore. ``finding`` is its recorded step :data:`FIND_MEMBER`."""
    if (taking := operation.step(SWITCH_WITHOUT_SERVER)) is not None:
        return _switch_without_server(cluster, operation, taking)
    if (begun := operation.step(PREPARE_WITHOUT_SERVER)) is not None:
        return _prepare_without_server(cluster, operation, begun)
    asked = {
        one.name: job_report(one.annotations, RESTORE, job_id(operation), check=True) for one in _reachable(cluster)
    }
    told = {name: report for name, report in asked.items() if report and report.phase.is_final}
    if not told or len(told) < len(asked):
        if finding.age(cluster.now) > ANSWERS_WITHIN:
            # A member with an older image does not understand the request, and would not keep its data either.
            silent = ", ".join(name for name in asked if name not in told) or "no member"
            return failed(_suggest_clone(cluster, operation, f"{silent} does not answer"))
        again = (
            one for one in _reachable(cluster) if one.name not in told and is_silent(cluster, asked[one.name], finding)
        )
        act = (_start(cluster, operation, member, Goal.CHECK) for member in again)
        return running("finding the member with the newest WAL", None, *act)
    name, best = max(told.items(), key=lambda entry: entry[1].result_as(CutoverResult).wal)
    if best.phase is JobPhase.FAILED:
        return failed(best.message)
    if only_checks(operation):
        return succeeded(best.message)
    member = next(one for one in cluster.observed.instances if one.name == name)
    step = OperationStep(name=PREPARE_WITHOUT_SERVER, before=_origin(cluster, member))
    message = f"{name} has the newest WAL and is restoring into a second directory"
    return running(message, step, _start(cluster, operation, member, Goal.PREPARE))


def _prepare_without_server(cluster: Cluster, operation: PostgresOperation, begun: OperationStep) -> Progress:
    name, report = begun.before["member"], report_on(cluster, operation, begun)
    member = next((one for one in _reachable(cluster) if one.name == name), None)
    if report is None or report.phase is JobPhase.CHECK:
        if report is None and begun.age(cluster.now) > ANSWERS_WITHIN:
            return failed(_suggest_clone(cluster, operation, f"{name} does not answer"))
        act = [_start(cluster, operation, member, Goal.PREPARE)] if member and is_silent(cluster, report, begun) else []
        return running(report.message if report else f"{name} is {SEARCHING}", None, *act)
    if report.phase is JobPhase.FAILED:
        return failed(report.message)
    if (leader := cluster.observed.leader) is not None and leader.is_healthy:
        fix = f"pgherd restore {cluster.observed.key.name} --confirm removes what was restored; then repeat the command"
        return failed(f"{leader.name} accepts writes again, so its data was not replaced. To fix: {fix}")
    previous = previous_data(member) if member is not None else None
    if previous is None:
        return running(report.message)
    before = {**begun.before, "version": previous.version, "identifier": previous.identifier}
    step = OperationStep(name=SWITCH_WITHOUT_SERVER, before=before)
    return running(report.message, step, switch_to(cluster, operation, previous.version, previous.identifier))


def _switch_without_server(cluster: Cluster, operation: PostgresOperation, taking: OperationStep) -> Progress:
    """Switch to the restored data. The member reports it as its previous data until the swap is done."""
    member, identifier, leader = taking.before["member"], taking.before["identifier"], cluster.observed.leader
    previous = next((previous_data(one) for one in cluster.observed.instances if one.name == member), None)
    if previous is not None and previous.identifier == identifier:
        again = switch_to(cluster, operation, taking.before["version"], identifier)
        return running(f"{member} is switching to the restored data", None, again)
    if leader is None or not leader.is_healthy:
        return running(f"{member} starts with the restored data")
    target_time, name = operation.spec.arguments["at"], cluster.observed.key.name
    if others := [instance.name for instance in cluster.observed.instances if not instance.is_healthy]:
        return running(f"restored to {target_time}; {', '.join(others)} is copying the data")
    back = f"pgherd restore {name} --back rolls back to the previous data, --confirm deletes it"
    return succeeded(f"restored to {target_time}; {back}")


def _reachable(cluster: Cluster) -> list[Instance]:
    """Return the members in whose containers a command can run."""
    return [instance for instance in cluster.observed.instances if instance.running and not instance.lost]


def _suggest_clone(cluster: Cluster, operation: PostgresOperation, reason: str) -> str:
    name, target_time = cluster.observed.key.name, operation.spec.arguments["at"]
    return f"{reason}. To fix: pgherd restore {name} --at {target_time} restores into a new cluster"
