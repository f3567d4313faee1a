"""``Restore``: point-in-time recovery in place.

Invariant: the cluster runs on its current data until the restored copy is complete. The data that it replaces stays on
the volume, as previous data, until the user confirms. The pod does the work and reports its progress
(``pgherd_instance.jobs.restore``), so an operator crash has no effect.

The system identifier in Patroni's store determines which data the members use. The member with that data becomes the
leader, and the others copy it.

1. With a primary, that member restores next to its data and switches to the result.
2. If no server is running, the member with the newest WAL restores, and reports the result as previous data. The
   operator writes its identifier. Every member keeps its old data, because any of them may have the latest rows.

A restore is never repeated on the member that leads next. If the restoring member's volume is lost after the switch,
replicas that have not copied the restored data yet still have the previous data (:mod:`pgherd.plan.explain.stranded`).
"""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from functools import partial

from msgspec import UNSET

from pgherd.api.manifest.clone import LATEST
from pgherd.facts.election import all_are_empty
from pgherd.facts.instances import Instance
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.reports.jobs import job_report
from pgherd.facts.reports.upgrades import previous_data
from pgherd.fields.operation_stages import StageName
from pgherd.plan.cluster import Cluster
from pgherd.plan.explain.diagnosis import causes_of_all
from pgherd.plan.explain.stranded import describe_stranded
from pgherd.plan.operations import evidence
from pgherd.plan.operations.pod_job import is_silent, job_id, only_checks, report_on, step_in
from pgherd.plan.operations.previous_data import kept_already
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.operations.rollback import awaits_swap, switch_to_previous_data
from pgherd.plan.operations.steps import StartRestore
from pgherd.plan.operations.switch import (
    Switch,
    await_members,
    await_preparation,
    commit,
    continue_switch,
    go_ahead,
    identifier_of,
    interruption,
    is_replaced,
    name_data,
    origin,
)
from pgherd.plan.volumes.growth import growth_limit
from pgjobs import RESTORE, Goal, Request
from pgjobs import Phase as JobPhase
from pgjobs.cutover import CutoverResult, RestoreArguments
from pgjobs.values import parse_time

PREPARE, EXCHANGE = "restore beside the present data", "exchange the data"
FIND_MEMBER = "find the member with the last rows"
PREPARE_WITHOUT_SERVER, SWITCH_WITHOUT_SERVER = "restore while no server runs", "the restored data lead"
SEARCHING = "searching the archive for the recovery target"
ANSWERS_WITHIN = timedelta(minutes=3)
"""Limits the wait for a member that does not report. A job with a heartbeat may take longer."""


def restore(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Advance the restore. With the argument ``check``, run only the preflight checks."""
    if operation.stage is None:
        return _begin(cluster, operation)
    if (switch := _switch(cluster, operation)) is None:
        return _find_member(cluster, operation)
    match switch.stage:
        case StageName.PREPARING:
            return _prepare(switch) if switch.pauses else _prepare_without_server(switch)
        case StageName.SWITCHING:
            return _continue(switch) if switch.pauses else _continue_without_server(switch)
        case _:
            return await_members(switch, f"restored to {operation.spec.arguments['at']}", partial(_conclude, switch))


def _switch(cluster: Cluster, operation: PostgresOperation) -> Switch | None:
    """Return the switch; None until a restore without a server has found its member."""
    if (begun := operation.step(SWITCH_WITHOUT_SERVER)) is not None:
        return switch_to_previous_data(cluster, operation, begun)
    if (begun := operation.step(PREPARE_WITHOUT_SERVER)) is not None:
        return Switch(cluster, operation, begun, is_committed=False, is_new=lambda _: False, pauses=False)
    if (begun := operation.step(PREPARE)) is None:
        return None
    report = report_on(cluster, operation, begun)
    is_done = report is not None and report.phase is JobPhase.DONE
    is_committed = is_replaced(cluster, begun) or is_done

    def is_new(member: Instance) -> bool:
        return is_committed and (is_done or identifier_of(member) != begun.before.get("replaces"))

    return Switch(cluster, operation, begun, is_committed, is_new)


def _prepare(switch: Switch) -> Progress:
    cluster, operation, report = switch.cluster, switch.operation, switch.report
    if (waiting := await_preparation(switch, partial(_start, cluster, operation), SEARCHING)) is not None:
        return waiting
    assert report is not None
    if only_checks(operation):
        return succeeded(report.message)
    switches = go_ahead(switch, cluster.context.server_version)
    return commit(f"the data of {operation.spec.arguments['at']} takes over", OperationStep(name=EXCHANGE), *switches)


def _continue(switch: Switch) -> Progress:
    message = switch.report.message if switch.report is not None else "the restored data has no leader"
    return continue_switch(switch, message, *go_ahead(switch, switch.cluster.context.server_version))


def _conclude(switch: Switch, missing: str) -> Progress:
    name, target_time = switch.cluster.observed.key.name, switch.operation.spec.arguments["at"]
    back = f"pgherd restore {name} --back rolls back to the previous data, --confirm deletes it"
    if not kept_already(switch.cluster, "restore") and switch.has_lost_volume:
        back = f"the previous data was lost with the volume of {switch.name}"
    return succeeded("; ".join(filter(None, (f"restored to {target_time}", missing, back))))


def _start(cluster: Cluster, operation: PostgresOperation, member: Instance, goal: Goal | None = None) -> StartRestore:
    """Return the request to the leader. With a ``goal``, return that to a member whose server is down."""
    arguments = RestoreArguments(
        time=operation.spec.arguments["at"],
        version=cluster.postgresql.spec.postgresql.version if goal else member.server_version,
        members=len(cluster.observed.instances),
        backup=operation.spec.arguments.get("backup", ""),
        no_server=goal is not None,
        max_volume=growth_limit(cluster) or UNSET,
    )
    goal = goal or (Goal.CHECK if only_checks(operation) else Goal.PREPARE)
    request = Request.of(RESTORE, arguments, id=job_id(operation), goal=goal)
    return step_in(member, operation, StartRestore, request=request)


def _begin(cluster: Cluster, operation: PostgresOperation) -> Progress:
    target_time, leader = operation.spec.arguments.get("at", ""), cluster.observed.leader
    if target_time != LATEST and not parse_time(target_time):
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
    step = OperationStep(name=PREPARE, before=origin(cluster, leader))
    return running(SEARCHING, step, _start(cluster, operation, leader))


def _begin_without_server(cluster: Cluster, operation: PostgresOperation, causes: str) -> Progress:
    """Ask each reachable member for its WAL position. ``causes`` explains why no server is running."""
    asked = _reachable(cluster)
    if not asked:
        return failed(f"{causes}. {_suggest_clone(cluster, operation, 'no container of a member runs')}")
    act = (_start(cluster, operation, member, Goal.CHECK) for member in asked)
    return running("finding the member with the newest WAL", OperationStep(name=FIND_MEMBER), *act)


def _find_member(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Let the member with the newest WAL restore, once all have answered."""
    if (search := operation.step(FIND_MEMBER)) is None:
        return _begin(cluster, operation)
    asked = {
        one.name: job_report(one.annotations, RESTORE, job_id(operation), check=True) for one in _reachable(cluster)
    }
    told = {name: report for name, report in asked.items() if report and report.phase.is_final}
    if not told or len(told) < len(asked):
        beats = [one.at for one in asked.values() if one and not (one.phase.is_final or is_silent(cluster, one))]
        if search.age(cluster.now) > ANSWERS_WITHIN and not any(beats):
            silent = ", ".join(name for name in asked if name not in told) or "no member"
            return failed(_suggest_clone(cluster, operation, f"{silent} does not answer"))
        again = (
            one for one in _reachable(cluster) if one.name not in told and is_silent(cluster, asked[one.name], search)
        )
        act = (_start(cluster, operation, member, Goal.CHECK) for member in again)
        return replace(running("finding the member with the newest WAL", None, *act), evidence="".join(beats))
    name, best = max(told.items(), key=lambda entry: entry[1].result_as(CutoverResult).wal)
    if best.phase is JobPhase.FAILED:
        return failed(best.message)
    if only_checks(operation):
        return succeeded(best.message)
    member = next(one for one in cluster.observed.instances if one.name == name)
    step = OperationStep(name=PREPARE_WITHOUT_SERVER, before=origin(cluster, member))
    message = f"{name} has the newest WAL and is restoring into a second directory"
    return running(message, step, _start(cluster, operation, member, Goal.PREPARE))


def _prepare_without_server(switch: Switch) -> Progress:
    cluster, operation, begun, report = switch.cluster, switch.operation, switch.begun, switch.report
    member = next((one for one in _reachable(cluster) if one.name == switch.name), None)
    if switch.has_lost_volume:
        return failed(interruption(switch))
    if report is None or report.phase is JobPhase.CHECK:
        if report is None and begun.age(cluster.now) > ANSWERS_WITHIN:
            return failed(_suggest_clone(cluster, operation, f"{switch.name} does not answer"))
        act = [_start(cluster, operation, member, Goal.PREPARE)] if member and is_silent(cluster, report, begun) else []
        progress = running(report.message if report else f"{switch.name} is {SEARCHING}", None, *act)
        return replace(progress, evidence=evidence.of_job(cluster, member, report))
    if report.phase is JobPhase.FAILED:
        return failed(report.message)
    if switch.primary is not None:
        fix = f"pgherd restore {cluster.observed.key.name} --confirm removes what was restored; then repeat the command"
        return failed(f"{switch.primary.name} accepts writes again, so its data was not replaced. To fix: {fix}")
    previous = previous_data(member) if member is not None else None
    if previous is None:
        return running(report.message)
    before = {**begun.before, "version": previous.version, "identifier": previous.identifier}
    step = OperationStep(name=SWITCH_WITHOUT_SERVER, before=before)
    return commit(report.message, step, name_data(cluster, operation, previous.version, previous.identifier))


def _continue_without_server(switch: Switch) -> Progress:
    if not awaits_swap(switch):
        return continue_switch(switch, f"{switch.name} starts with the restored data")
    before = switch.begun.before
    again = name_data(switch.cluster, switch.operation, before["version"], before["identifier"])
    return continue_switch(switch, f"{switch.name} is switching to the restored data", again)


def _reachable(cluster: Cluster) -> list[Instance]:
    """Return the members in whose containers a command can run."""
    return [instance for instance in cluster.observed.instances if instance.running and not instance.lost]


def _suggest_clone(cluster: Cluster, operation: PostgresOperation, reason: str) -> str:
    name, target_time = cluster.observed.key.name, operation.spec.arguments["at"]
    return f"{reason}. To fix: pgherd restore {name} --at {target_time} restores into a new cluster"
