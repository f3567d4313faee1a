"""``Upgrade``: a major version upgrade, usually requested by :mod:`pgherd.plan.operations.version`.

The primary's pod runs all preflight checks while the server is up (``pgherd_instance.jobs.upgrade``), so a refused
upgrade causes no downtime. :mod:`.switch` follows its stages, and :mod:`.cutover` has what a logical upgrade adds.

A failed or cancelled upgrade is not retried until the user removes the annotation :data:`UPGRADE_FAILED_AT`, or
reverts the version in the manifest (spec lifecycle 6.3).
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from msgspec import UNSET

import pgjobs
from pgherd.api.operation import Phase
from pgherd.desired.declared import declared_objects
from pgherd.desired.version import raised_version, upgrade_target
from pgherd.facts.instances import Instance
from pgherd.facts.members import MemberRole, PatroniCluster
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.records.template_check import Outcome
from pgherd.facts.reports.jobs import runs_script
from pgherd.fields.operation_stages import StageName
from pgherd.plan.annotate import annotate_cluster
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.extensions import lacking_members
from pgherd.plan.explain.upkeep import UPDATE
from pgherd.plan.operations.cutover import take_over
from pgherd.plan.operations.pod_job import is_logical, job_id, only_checks, step_in
from pgherd.plan.operations.previous_data import delete_previous_data, kept_already, rollback_hint
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.operations.steps import ReadUpgrade, StartUpgrade
from pgherd.plan.operations.switch import (
    Switch,
    await_members,
    await_preparation,
    commit,
    continue_switch,
    go_ahead,
    interruption,
    is_replaced,
    origin,
)
from pgherd.plan.operations.version import kept_templates
from pgherd.plan.windows import held_until_window
from pgjobs import Goal, Request
from pgjobs import Phase as JobPhase
from pgjobs.cutover import UpgradeArguments
from pgjobs.declared import NOTHING
from pgjobs.keys import UPGRADE_FAILED_AT, UPGRADE_SUCCEEDED_AT
from pgjobs.values import format_time

FIRST_CHECK = "check before the former data go"
CHECK, UPGRADE = "check", "upgrade the primary"
WITHDRAWN = "spec.postgresql.version no longer requests this version"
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


def withdrawal(cluster: Cluster, operation: PostgresOperation) -> str:
    """Return how the manifest has stopped requesting this upgrade; empty if it still does."""
    is_wanted = only_checks(operation) or upgrade_target(cluster.context) == operation.spec.arguments.get("to")
    return "" if is_wanted else WITHDRAWN


def prevent_retry(cluster: Cluster, operation: PostgresOperation, progress: Progress) -> Progress:
    """Add the annotation to a failed upgrade that the manifest still requests. Otherwise one in place would follow.

    That is right only for an upgrade in place that has not begun, or whose primary has changed during its checks.
    """
    if operation.spec.action != "Upgrade" or progress.phase is not Phase.FAILED or only_checks(operation):
        return progress
    if withdrawal(cluster, operation) or cluster.context.server_version == operation.spec.arguments.get("to"):
        return progress
    if not (is_logical(operation) or operation.metadata.deleting) and _may_repeat(cluster, operation):
        return progress
    mark = annotate_cluster(cluster.observed, {UPGRADE_FAILED_AT: format_time(cluster.now)}, progress.message)
    return replace(progress, act=(*progress.act, mark), harmless=True)


def _may_repeat(cluster: Cluster, operation: PostgresOperation) -> bool:
    if operation.stage is None:
        return True
    begun = operation.step(CHECK) or operation.step(FIRST_CHECK)
    switch = _switch(cluster, operation, begun) if begun is not None else None
    return switch is not None and switch.stage is StageName.PREPARING and bool(interruption(switch))


def _upgrade(cluster: Cluster, operation: PostgresOperation) -> Progress:
    target = operation.spec.arguments.get("to", "")
    if not target.isdecimal():
        return failed("arguments.to is not a major version")
    if (begun := operation.step(CHECK)) is None:
        return _refusal(cluster, operation) or _begin(cluster, operation, only_check=only_checks(operation))
    switch = _switch(cluster, operation, begun)
    match switch.stage:
        case StageName.PREPARING:
            return _prepare(switch)
        case StageName.SWITCHING:
            message = switch.report.message if switch.report is not None else f"PostgreSQL {target} takes over"
            return continue_switch(switch, message, *go_ahead(switch, target))
        case _:
            return await_members(switch, f"PostgreSQL {target} is running", partial(_conclude, switch))


def _switch(cluster: Cluster, operation: PostgresOperation, begun: OperationStep) -> Switch:
    target = operation.spec.arguments["to"]
    is_committed = is_replaced(cluster, begun) or cluster.context.server_version == target
    return Switch(cluster, operation, begun, is_committed, is_new=lambda member: member.server_version == target)


def _refusal(cluster: Cluster, operation: PostgresOperation) -> Progress | None:
    """Keep an upgrade from beginning that the manifest does not request, or that templates prevent."""
    target, version = operation.spec.arguments["to"], raised_version(cluster.context)
    if target != cluster.context.server_version and (obstacle := kept_templates(cluster)):
        return failed(obstacle)
    if only_checks(operation) or (version is not None and version[1] == target):
        return None
    if not cluster.context.server_version:
        return pending(NO_VERSION)
    if is_logical(operation) and cluster.context.server_version == target:
        return succeeded(f"PostgreSQL {target} is already running")
    return failed(WITHDRAWN)


def _prepare(switch: Switch) -> Progress:
    cluster, operation, report = switch.cluster, switch.operation, switch.report
    start = partial(_start, cluster, operation, only_check=only_checks(operation))
    if (waiting := await_preparation(switch, start, CHECKING)) is not None:
        return waiting
    assert report is not None
    if only_checks(operation):
        return succeeded(report.message)
    if not cluster.context.server_version:
        return running(f"{report.message}; {NO_VERSION}")
    if is_logical(operation):
        return take_over(switch, report.message, OperationStep(name=UPGRADE))
    target = operation.spec.arguments["to"]
    message = f"all checks passed; PostgreSQL {target} takes over"
    return commit(message, OperationStep(name=UPGRADE), *go_ahead(switch, target))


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
    step = OperationStep(name=CHECK, before=origin(cluster, leader))
    return running(CHECKING, step, _start(cluster, operation, leader, only_check=only_check))


def _start(cluster: Cluster, operation: PostgresOperation, leader: Instance, *, only_check: bool) -> StartUpgrade:
    given, logical = operation.spec.arguments, is_logical(operation)
    goal = Goal.CHECK if only_check else Goal.PREPARE
    declared = declared_objects(cluster.context, cluster.observed.resource)
    arguments = UpgradeArguments(
        version=given["to"],
        members=len(cluster.observed.instances),
        logical=logical,
        rollback=only_check or logical or given.get("wayBack") != "false",
        declared=UNSET if declared == NOTHING else declared,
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
    check = replace(_switch(cluster, operation, begun), is_check=True)
    if (waiting := await_preparation(check, start, CHECKING)) is not None:
        return waiting
    return running("deleting the data from before the last upgrade", None, *delete_previous_data(cluster, operation))


def _timeline(leader: Instance) -> int:
    timeline = leader.member.timeline if leader.member is not None else 0
    return timeline if isinstance(timeline, int) else 0


def _conclude(switch: Switch, missing: str) -> Progress:
    """Record the success. ``missing`` is what has not caught up within the stage's limit."""
    cluster, operation, primary = switch.cluster, switch.operation, switch.new_primary
    assert primary is not None
    target = operation.spec.arguments["to"]
    message = f"PostgreSQL {target} is running"
    if switch.report is not None and switch.report.phase is JobPhase.DONE:
        message = switch.report.message
    elif primary.name != switch.name and (switch.report is not None or switch.has_lost_volume):
        # Only that member runs the last step, and only while it leads. Each promotion collects statistics.
        message += f"; {switch.name} lost the lead before it had finished, so run {UPDATE} in {primary.name}"
    now = format_time(cluster.now)
    mark = annotate_cluster(cluster.observed, {UPGRADE_SUCCEEDED_AT: now}, f"upgraded to PostgreSQL {target}")
    return succeeded("; ".join(filter(None, (message, missing, rollback_hint(cluster)))), mark)
