"""``Revert``: the cluster returns to the previous data, from before an upgrade or a restore.

A rollback is a single write of the previous system identifier into Patroni's store. Later writes are lost, and
``--back`` warns about this.

After a logical upgrade, the previous version can replicate from the new one. The rollback is then a reverse cutover and
loses nothing (:mod:`.cutover`). With the argument ``lossless``, no other method is used, and the job undoes only
the changes of the schema that the argument ``undo`` names.
"""

from __future__ import annotations

from functools import partial

from pgherd.facts.instances import Instance
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.records.previous_copies import Rows
from pgherd.facts.reports.upgrades import PreviousData, previous_data
from pgherd.fields.operation_stages import StageName
from pgherd.plan.annotate import annotate_cluster
from pgherd.plan.cluster import Cluster
from pgherd.plan.explain.diagnosis import state
from pgherd.plan.operations.pod_job import (
    is_paused,
    is_silent,
    job_id,
    step_in,
)
from pgherd.plan.operations.previous_data import member_with_previous_data, silent_keepers
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.operations.steps import TakeOver
from pgherd.plan.operations.switch import Switch, await_members, continue_switch, identifier_of, name_data, origin
from pgherd.plan.steps import Step
from pgjobs import ROLLBACK, Goal, Request
from pgjobs import Phase as JobPhase
from pgjobs.cutover import ANY_CHANGES, RollbackArguments
from pgjobs.keys import UPGRADE_FAILED_AT
from pgjobs.values import format_time

ROLL_BACK = "the former data lead"


def roll_back(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Roll the cluster back to the data that a member kept."""
    if (begun := operation.step(ROLL_BACK)) is None:
        return _begin_rollback(cluster, operation)
    switch = switch_to_previous_data(cluster, operation, begun)
    if switch.stage is StageName.SWITCHING:
        return _continue_rollback(switch)
    return await_members(switch, "rolled back", partial(_conclude, switch))


def switch_to_previous_data(cluster: Cluster, operation: PostgresOperation, begun: OperationStep) -> Switch:
    """Return the switch to data that a member keeps, whose ``identifier`` and ``version`` the step has recorded."""
    target, version = begun.before["identifier"], begun.before["version"]
    is_unused = any(_keeps(one, target) for one in cluster.observed.instances if one.name == begun.before["member"])
    stored = cluster.observed.known_state.identifier

    def is_new(member: Instance) -> bool:
        serves = identifier_of(member)
        return member.server_version == version and (serves == target if serves else not is_unused)

    is_committed = stored == target if stored else not is_unused
    return Switch(cluster, operation, begun, is_committed, is_new, pauses=bool(begun.before.get("follow")))


def awaits_swap(switch: Switch) -> bool:
    """True while the member reports the data to which it switches as its previous data."""
    return switch.member is not None and _keeps(switch.member, switch.begun.before["identifier"])


def _keeps(member: Instance, identifier: str) -> bool:
    previous = previous_data(member)
    return previous is not None and previous.identifier == identifier and previous.spare != "true"


def _begin_rollback(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Choose the method, and record it in the first step."""
    arguments, leader = operation.spec.arguments, cluster.observed.leader
    if cluster.context.is_standby:
        return failed("a standby cluster has the data of its source. To fix: promote it first")
    kept = member_with_previous_data(cluster)
    if kept is None or kept[1].spare == "true":
        return _without_keeper(cluster)
    instance, previous = kept
    if arguments.get("identifier", previous.identifier) != previous.identifier:
        return failed("the previous data has been replaced since the request. To fix: check the cluster, and ask again")
    is_lossless = _is_lossless(operation)
    if is_lossless and not previous.follow:
        return _would_lose_writes(cluster, previous)
    if is_lossless and leader is None:
        return pending("a rollback without a loss needs a primary")
    # Without a leader, the member may be unhealthy only because it waits for data that was lost.
    if leader is not None and instance.fails_to_start:
        return _keeper_fails(cluster, instance, "keeps")
    if leader is not None and not instance.is_healthy:
        return pending(f"{instance.name}, which keeps the previous data, is not healthy")
    if previous.catch_up:
        return pending(f"the previous data in {instance.name} is catching up with recent writes")
    if previous.follow and leader not in (None, instance):
        return pending(f"{instance.name} is no longer the primary, and is completing its previous data")
    before = {**origin(cluster, instance), "version": previous.version, "identifier": previous.identifier}
    if is_lossless or (previous.follow and instance.is_leader):
        before["follow"] = "true"
    elif leader is not None and is_paused(cluster):
        problem = "Patroni is paused, so the primary would keep accepting writes that the rollback discards"
        return failed(f"{problem}. Nothing has changed. To fix: pgherd resume {cluster.observed.key.name}")
    step = OperationStep(name=ROLL_BACK, before=before)
    message = f"{instance.name} is rolling back to its previous data, PostgreSQL {previous.version}"
    return running(message, step, *_rollback_steps(cluster, operation, instance, step))


def _without_keeper(cluster: Cluster) -> Progress:
    """Wait for a member that may still report previous data. One that fails to start never will."""
    failing = {one.name: one for one in cluster.observed.instances if one.fails_to_start}
    kept = min(silent_keepers(cluster), key=lambda one: one.member in failing, default=None)
    if kept is None:
        return failed("no member keeps previous data; restore from the archive instead")
    keeps = "may keep" if kept.copy.rows is Rows.UNKNOWN else "keeps"
    if kept.member in failing:
        return _keeper_fails(cluster, failing[kept.member], keeps)
    return pending(f"{kept.member} {keeps} the previous data, but has not started. To fix: start that member")


def _keeper_fails(cluster: Cluster, keeper: Instance, keeps: str) -> Progress:
    problem = f"{keeper.name} {keeps} the previous data, but does not start ({state(cluster.observed, keeper)})"
    restore = f"pgherd restore {cluster.observed.key.name} --at TIME"
    return failed(f"{problem}. Nothing has changed. To fix: remove that cause and ask again, or run {restore}")


def _is_lossless(operation: PostgresOperation) -> bool:
    # A misspelled value must not permit a loss.
    return operation.spec.arguments.get("lossless", "false") != "false"


def _would_lose_writes(cluster: Cluster, previous: PreviousData) -> Progress:
    event = f" ({previous.state})" if previous.state else ""
    problem = f"the rollback would lose writes, because the previous data does not receive them{event}"
    fix = f"pgherd upgrade {cluster.observed.key.name} --back lists the loss, and asks again"
    return failed(f"{problem}. Nothing has changed. To fix: {fix}")


def _continue_rollback(switch: Switch) -> Progress:
    cluster, report, begun = switch.cluster, switch.report, switch.begun
    previous = previous_data(switch.member) if switch.member is not None and awaits_swap(switch) else None
    if report is not None and report.phase is JobPhase.FAILED:
        return failed(f"{report.message}; the cluster still runs on the current data")
    # A job that finds the replication ended does nothing, and reports no failure.
    if switch.phase is JobPhase.DONE and previous is not None and not previous.follow:
        return _would_lose_writes(cluster, previous)
    is_due = report is None or (report.phase is JobPhase.CHECK and is_silent(cluster, report, begun))
    # Nothing names the data of a member that is down, because the cluster would stop until it returns.
    may_repeat = is_due and previous is not None and (switch.is_committed or not switch.absence or not switch.primary)
    again = _rollback_steps(cluster, switch.operation, switch.member, begun) if may_repeat else ()
    message = f"{switch.name} is rolling back to its previous data, PostgreSQL {begun.before['version']}"
    return continue_switch(switch, message, *again)


def _conclude(switch: Switch, missing: str) -> Progress:
    version = switch.begun.before["version"]
    message = f"rolled back to PostgreSQL {version}. Now set spec.postgresql.version to {version}"
    if switch.cluster.postgresql.spec.postgresql.version == version:
        message = "rolled back to the previous data"
    return succeeded("; ".join(filter(None, (message, missing, _abandoned_data(switch, version)))))


def _abandoned_data(switch: Switch, version: str) -> str:
    """Say that the rollback has set data aside too, which blocks the next upgrade or restore."""
    if (kept := member_with_previous_data(switch.cluster)) is None:
        return ""
    member, previous = kept
    command = "restore" if previous.version == version else "upgrade"
    return f"{member.name} keeps the abandoned data until pgherd {command} {switch.cluster.observed.key.name} --confirm"


def _rollback_steps(
    cluster: Cluster, operation: PostgresOperation, instance: Instance | None, begun: OperationStep
) -> tuple[Step, ...]:
    """Return the rollback steps. If the manifest has the new version, first block another automatic upgrade."""
    version = begun.before["version"]
    change: Step = name_data(cluster, operation, version, begun.before["identifier"])
    if begun.before.get("follow"):
        if instance is None or not instance.is_healthy:
            return ()
        undo = operation.spec.arguments.get("undo", "" if _is_lossless(operation) else ANY_CHANGES)
        arguments = RollbackArguments(version=version, undo=undo)
        request = Request.of(ROLLBACK, arguments, id=job_id(operation), goal=Goal.PAUSE)
        change = step_in(instance, operation, TakeOver, request=request, address=instance.address, target=version)
    resource = cluster.observed.resource
    is_marked = (
        operation.step(ROLL_BACK) and resource is not None and UPGRADE_FAILED_AT in resource.metadata.annotations
    )
    if is_marked or cluster.postgresql.spec.postgresql.version == version:
        return (change,)
    return annotate_cluster(cluster.observed, {UPGRADE_FAILED_AT: format_time(cluster.now)}, operation.reason), change
