"""``Upgrade``: a major version upgrade, usually requested by :mod:`pgherd.plan.operations.version`.

Invariant: the operator keeps no state, so it can crash at any point. The primary's pod reports the progress of each
operation, and the members report their version. The pod runs all preflight checks while the server is up
(``pgherd_instance.jobs.upgrade``), so a refused upgrade causes no downtime.

A failed upgrade is not retried until the user removes the annotation :data:`FAILED_AT` or reverts the version in the
manifest (spec lifecycle 6.3).
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import pgjobs
from pgherd.api.operation import Phase
from pgherd.desired.version import raised_version
from pgherd.facts.instances import Instance
from pgherd.facts.jobs import runs_script
from pgherd.facts.members import MemberRole, PatroniCluster
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.facts.template_check import Outcome
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.extensions import lacking_members
from pgherd.plan.operations.cutover import (
    exchange_data,
    given_up,
    image_refusal,
    is_logical,
    may_have_lost_rows,
    take_over,
)
from pgherd.plan.operations.pod_job import (
    await_preparation,
    end_pause,
    is_lost,
    job_id,
    only_checks,
    report_on,
    step_in,
)
from pgherd.plan.operations.previous_data import delete_previous_data, kept_already, rollback_hint
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.operations.steps import ReadUpgrade, StartUpgrade
from pgherd.plan.operations.version import annotate
from pgherd.plan.upkeep import UPDATE
from pgherd.plan.windows import held_until_window
from pgjobs import Goal, Report, Request
from pgjobs import Phase as JobPhase
from pgjobs.cutover import CutoverResult, UpgradeArguments
from pgjobs.keys import UPGRADE_FAILED_AT, UPGRADE_SUCCEEDED_AT

FIRST_CHECK = "check before the former data go"
CHECK, UPGRADE, MEMBERS = "check", "upgrade the primary", "members follow"
CHECKING = "running preflight checks"
NO_VERSION = "no server reports its version"
MAX_LAG = 16 * 1024 * 1024


def upgrade(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Run the checks, upgrade the primary and wait for the replicas. The argument ``check`` runs only the checks."""
    progress = _upgrade(cluster, operation)
    if progress.phase is not Phase.RUNNING:
        return progress
    # Spilo's script does not report its progress, so it is polled.
    job, reason = job_id(operation), f"PostgresOperation {operation.metadata.name} waits for it"
    polled = (one for one in cluster.observed.instances if one.running and runs_script(one.annotations, job))
    reads = (step_in(one, operation, ReadUpgrade, job=job, reason=reason) for one in polled)
    return replace(progress, act=(*progress.act, *reads))


def _upgrade(cluster: Cluster, operation: PostgresOperation) -> Progress:
    arguments = operation.spec.arguments
    target, only_check = arguments.get("to", ""), only_checks(operation)
    if not target.isdecimal():
        return failed("arguments.to is not a major version")
    version = raised_version(cluster.context)
    is_known = bool(cluster.context.server_version)
    if (begun := operation.step(CHECK)) is None:
        if not only_check and not is_known:
            return pending(NO_VERSION)
        if not only_check and (version is None or version[1] != target):
            if is_logical(operation) and cluster.context.server_version == target:
                return succeeded(f"PostgreSQL {target} is already running")
            return failed("spec.postgresql.version no longer requests this version")
        return _begin(cluster, operation, only_check=only_check)
    report = report_on(cluster, operation, begun, check=only_check)
    phase = report.phase if report is not None else None
    is_withdrawn = is_known and version is None
    if is_logical(operation) and is_withdrawn and not only_check and phase in (JobPhase.CHECK, JobPhase.READY):
        return given_up(cluster, operation, "spec.postgresql.version no longer requests this version")
    if report is None and not only_check and cluster.context.server_version == target:
        return _follow(cluster, operation, begun, None)
    start = partial(_start, cluster, operation, only_check=only_check)
    if (waiting := await_preparation(cluster, begun, report, start, CHECKING)) is not None:
        # An in-place upgrade is retried on the new primary. A logical one is not, because the retry would be in place.
        is_final = waiting.phase is Phase.FAILED and is_logical(operation)
        return _refused(cluster, operation, waiting.message) if is_final else waiting
    assert report is not None
    if phase is JobPhase.FAILED:
        return _refused(cluster, operation, report.message)
    has_passed = phase is (JobPhase.DONE if only_check else JobPhase.READY)
    if has_passed and is_logical(operation) and (refusal := image_refusal(cluster, begun.before["member"], report)):
        return _refused(cluster, operation, refusal)
    if phase is JobPhase.READY:
        if not is_known:
            return running(f"{report.message}; {NO_VERSION}")
        progress = take_over(cluster, operation, report.message, UPGRADE)
        return _refused(cluster, operation, progress.message) if progress.phase is Phase.FAILED else progress
    if only_check:
        return Progress(Phase.SUCCEEDED, report.message, harmless=True)
    return _follow(cluster, operation, begun, report)


def _begin(cluster: Cluster, operation: PostgresOperation, *, only_check: bool) -> Progress:
    runs, target = cluster.context.server_version, int(operation.spec.arguments["to"])
    if runs and target == int(runs):
        return succeeded(f"PostgreSQL {runs} is already running")
    if runs and target < int(runs):
        fix = f"after an upgrade, pgherd upgrade {cluster.observed.key.name} --back rolls back to the previous version"
        return failed(f"PostgreSQL {runs} is running and cannot be downgraded. To fix: {fix}")
    if cluster.context.is_standby:
        return failed("a standby cluster cannot be upgraded; upgrade its source, then recreate the standby")
    leader, patroni = cluster.observed.leader, cluster.observed.patroni
    if leader is None or not leader.is_healthy or not isinstance(patroni, PatroniCluster):
        return pending("there is no healthy primary")
    if leader.member is not None and leader.member.role is MemberRole.STANDBY_LEADER:
        standby = "the cluster is a standby until it is promoted"
        return failed(standby) if only_check else pending(standby, recheck=False)
    if kept := kept_already(cluster, "upgrade", unique_only=True):
        return failed(kept) if only_check else pending(kept, recheck=False)
    if cluster.context.template_check.outcome is Outcome.PENDING:
        return pending("the check of the new pod template comes first")
    if lacking := lacking_members(cluster.observed, cluster.context):
        return pending(f"the rolling update for spec.extensions comes first: {', '.join(lacking)}")
    waits = not only_check and not is_logical(operation)
    held = held_until_window(cluster, "upgrade", "the upgrade") if waits else None
    if held is not None:
        return pending(held.because, recheck=False)
    behind = [
        instance.name
        for instance in cluster.observed.instances
        if instance is not leader and not (instance.streams and instance.follows(_timeline(leader), MAX_LAG))
    ]
    if behind:
        return pending(f"not caught up with the primary: {', '.join(behind)}")
    if not only_check and kept_already(cluster, "upgrade"):
        return _confirm_last_upgrade(cluster, operation, leader)
    step = OperationStep(name=CHECK, before={"member": leader.name})
    return running(CHECKING, step, _start(cluster, operation, leader, only_check=only_check))


def _start(cluster: Cluster, operation: PostgresOperation, leader: Instance, *, only_check: bool) -> StartUpgrade:
    given, logical = operation.spec.arguments, is_logical(operation)
    goal = Goal.CHECK if only_check else Goal.PREPARE if logical else Goal.PAUSE
    arguments = UpgradeArguments(
        version=given["to"],
        members=len(cluster.observed.instances),
        logical=logical,
        rollback=only_check or logical or given.get("wayBack") != "false",
    )
    request = Request.of(pgjobs.UPGRADE, arguments, id=job_id(operation), goal=goal)
    return step_in(leader, operation, StartUpgrade, request=request)


def _confirm_last_upgrade(cluster: Cluster, operation: PostgresOperation, leader: Instance) -> Progress:
    """Delete the data kept by the last upgrade, but only after this upgrade has passed its checks.

    If they fail, the cluster stays on its current version and can still roll back.
    """
    start = partial(_start, cluster, operation, only_check=True)
    if (begun := operation.step(FIRST_CHECK)) is None:
        return running(CHECKING, OperationStep(name=FIRST_CHECK, before={"member": leader.name}), start(leader))
    report = report_on(cluster, operation, begun, check=True)
    if (waiting := await_preparation(cluster, begun, report, start, CHECKING)) is not None:
        return waiting
    if report is not None and report.phase is JobPhase.FAILED:
        return _refused(cluster, operation, report.message)
    return running("deleting the data from before the last upgrade", None, *delete_previous_data(cluster, operation))


def _timeline(leader: Instance) -> int:
    timeline = leader.member.timeline if leader.member is not None else 0
    return timeline if isinstance(timeline, int) else 0


def _follow(cluster: Cluster, operation: PostgresOperation, begun: OperationStep, report: Report | None) -> Progress:
    """Track the upgrade from the primary's shutdown until all members run the new version.

    A released pod or Spilo's loses its report when it is replaced. Then the members' versions decide alone.
    """
    upgrading, target = operation.step(UPGRADE), operation.spec.arguments["to"]
    message = report.message if report is not None else f"PostgreSQL {target} is running"
    exchange = list(exchange_data(cluster, operation, report))
    if upgrading is None or exchange:
        return running(message, None if upgrading else OperationStep(name=UPGRADE), *exchange)
    leader = cluster.observed.leader
    if leader is None or leader.server_version != target or not leader.is_healthy:
        return _give_up(cluster, operation) if is_lost(cluster, begun, upgrading) else running(message)
    upgraded, has_finished = begun.before.get("member"), report is not None and report.phase is JobPhase.DONE
    if leader.name != upgraded and not has_finished and may_have_lost_rows(operation, upgrading):
        return _keep_previous_data(cluster, f"PostgreSQL {target} is running, but {upgraded} lost the lead")
    if operation.step(MEMBERS) is None:
        return running(f"{leader.name} runs PostgreSQL {target}", OperationStep(name=MEMBERS))
    others = [
        instance.name
        for instance in cluster.observed.instances
        if instance is not leader and not (instance.is_healthy and instance.server_version == target)
    ]
    if others:
        return running(f"PostgreSQL {target} is running; {', '.join(others)} is rejoining")
    if report is not None and not has_finished:
        if leader.name == upgraded:
            has_progress = report.result_as(CutoverResult).progress
            last_step = report.message if has_progress else "statistics and extensions follow"
            return running(f"PostgreSQL {target} is running; {last_step}")
        # Only that member runs the last step, and only while it leads. Each promotion collects statistics.
        unfinished = f"{upgraded} lost the lead before it had finished, so run {UPDATE} in {leader.name}"
        message = f"PostgreSQL {target} is running; {unfinished}"
    message = f"{message}; {rollback_hint(cluster)}"
    now = cluster.now.strftime("%Y-%m-%dT%H:%M:%SZ")
    mark = annotate(cluster, {UPGRADE_SUCCEEDED_AT: now}, f"upgraded to PostgreSQL {target}")
    return Progress(Phase.SUCCEEDED, message, act=(mark,), harmless=True)


def _keep_previous_data(cluster: Cluster, event: str) -> Progress:
    """Fail, and clear the success of any earlier upgrade, so that only the user can delete the previous data."""
    risk = "the commits of the seconds before the switch may be missing"
    advice = f"Compare the data before you run pgherd upgrade {cluster.observed.key.name} --confirm"
    mark = annotate(cluster, {UPGRADE_SUCCEEDED_AT: None}, risk)
    return Progress(Phase.FAILED, f"{event}, so {risk}. {advice}", act=(mark,), harmless=True)


def _give_up(cluster: Cluster, operation: PostgresOperation) -> Progress:
    failure = _fail(cluster, "the member that was being upgraded is gone; another one takes over")
    return replace(failure, act=(end_pause(cluster, operation), *failure.act))


def _refused(cluster: Cluster, operation: PostgresOperation, message: str) -> Progress:
    """Fail with the current version still running, and cancel any copies that replicas are making."""
    if only_checks(operation):
        return failed(message)
    ends = given_up(cluster, operation, message).act if is_logical(operation) else ()
    failure = _fail(cluster, message)
    return replace(failure, act=(*failure.act, *ends))


def _fail(cluster: Cluster, message: str) -> Progress:
    """Fail, and set the annotation that prevents an automatic retry."""
    now = cluster.now.strftime("%Y-%m-%dT%H:%M:%SZ")
    return Progress(Phase.FAILED, message, act=(annotate(cluster, {UPGRADE_FAILED_AT: now}, message),), harmless=True)
