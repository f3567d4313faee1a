"""``Restart`` and ``Reload``: PostgreSQL in one member or all.

Invariant: a restart is complete when the postmaster's start time has changed. A member is therefore restarted only
once, even if the operator crashes. A restart for another reason also counts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from pgherd.facts.instances import Instance
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.plan.cluster import Cluster
from pgherd.plan.explain.diagnosis import state
from pgherd.plan.leadership.only_standby import is_only_standby
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.operations.steps import ReloadMember
from pgherd.plan.steps import RestartMember


def restart(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Restart one member or all: replicas first, the leader last, each only while the others are healthy."""
    members = _members(cluster, operation)
    if isinstance(members, str):
        return failed(members)
    if not members:
        return running("no member runs") if operation.status.steps else pending("no member runs")
    for instance in sorted(members, key=lambda instance: (instance.is_leader, instance.ordinal)):
        begun = operation.step(_restart_of(instance))
        if begun is None:
            return _begin_restart(cluster, operation, instance)
        if instance.started_at in ("", begun.before.get("started")) or not instance.is_healthy:
            progress = running(f"{instance.name} restarts", None, *_again(cluster, operation, instance, begun))
            outcome = failed(f"{instance.name} is not back: {state(cluster.observed, instance)}")
            return replace(progress, when_stalled=outcome)
    return succeeded(f"restarted: {', '.join(instance.name for instance in members)}")


def _begin_restart(cluster: Cluster, operation: PostgresOperation, instance: Instance) -> Progress:
    observed = cluster.observed
    if instance.fails_to_start:
        problem = f"{instance.name} has no server to restart ({state(observed, instance)})"
        rebuild = "" if instance.is_leader else f", or run pgherd rebuild {observed.key.name} {instance.name}"
        return failed(f"{problem}. It keeps trying to start. To fix: remove that cause{rebuild}")
    unhealthy = [other.name for other in observed.instances if other is not instance and not other.is_healthy]
    # Two unhealthy replicas would wait for each other.
    if unhealthy and (instance.is_healthy or instance.is_leader or not instance.started_at):
        message = f"{instance.name} restarts when {', '.join(unhealthy)} is healthy"
        return running(message) if operation.status.steps else pending(message)
    if not instance.started_at:
        return pending(f"{instance.name} does not report PostgreSQL's start time")
    step = OperationStep(name=_restart_of(instance), before={"started": instance.started_at})
    return running(f"{instance.name} restarts", step, _restart(cluster, operation, instance))


def _restart(cluster: Cluster, operation: PostgresOperation, instance: Instance) -> RestartMember:
    return RestartMember(
        reason=operation.reason,
        member=instance.name,
        address=instance.address,
        primary=instance.is_leader,
        stops_writes=is_only_standby(cluster.observed, instance.name),
        started_at=instance.started_at,
    )


def _again(
    cluster: Cluster, operation: PostgresOperation, instance: Instance, begun: OperationStep
) -> Iterator[RestartMember]:
    """Repeat the request while the old postmaster runs. The operator may have crashed before sending it."""
    if instance.is_healthy and instance.started_at == begun.before.get("started"):
        yield _restart(cluster, operation, instance)


def _restart_of(instance: Instance) -> str:
    return f"restart {instance.name}"


def reload(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Reload the configuration of Patroni and PostgreSQL. This is safe to repeat."""
    members = _members(cluster, operation)
    if isinstance(members, str):
        return failed(members)
    steps = [
        ReloadMember(reason=operation.reason, member=member.name, address=member.address)
        for member in members
        if member.running
    ]
    if not steps:
        return pending("no member runs")
    return succeeded(f"reloaded: {', '.join(step.member for step in steps)}", *steps)


def _members(cluster: Cluster, operation: PostgresOperation) -> Sequence[Instance] | str:
    """Return the selected members, or an error message."""
    name, instances = operation.spec.arguments.get("member", ""), cluster.observed.instances
    if name and name not in {instance.name for instance in instances}:
        return f"there is no member {name}"
    return [instance for instance in instances if name in ("", instance.name)]
