"""``Switchover``, ``Failover``, ``Pause`` and ``Resume``: manual control over which member is the leader.

A switchover follows the same rules as an automatic one (:mod:`pgherd.plan.leadership.handover`). A failover recovers a
cluster without a leader, and is refused while the leader is healthy. It loses any rows that the chosen member lacks;
``pgherd failover`` warns about this, and passes the loss that the user has accepted as ``maxLag``.
"""

from __future__ import annotations

from dataclasses import replace

from pgherd.facts.members import DOWN_STATES
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.candidates import NoCandidate
from pgherd.plan.leadership.handover import hand_over
from pgherd.plan.operations import evidence
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.operations.steps import Failover
from pgherd.plan.slots import describe_copy
from pgherd.plan.steps import PatchDynamicConfiguration, Step, Switchover

HAND_OVER = "hand over"


def switch_over(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Switch over to the member ``to``, or else to the best candidate."""
    if (begun := operation.step(HAND_OVER)) is not None:
        return _outcome(cluster, begun, _again(cluster, operation, begun))
    patroni, leader = cluster.observed.patroni, cluster.observed.leader
    if isinstance(patroni, Unknown) or leader is None:
        return pending(
            f"Patroni is unreachable: {patroni}" if isinstance(patroni, Unknown) else "the cluster has no leader"
        )
    to = operation.spec.arguments.get("to", "")
    if to == leader.name:
        return succeeded(f"{to} is already the leader")
    if to and to not in {instance.name for instance in cluster.observed.instances}:
        return failed(f"there is no member {to}")
    others = {member.name: f"{to} was requested" for member in patroni.members if to and member.name != to}
    handover = hand_over(cluster.observed, patroni, operation.reason, others)
    if isinstance(handover, NoCandidate):
        best = hand_over(cluster.observed, patroni, operation.reason)
        if isinstance(best, NoCandidate) or to not in handover.obstacles:
            return pending(str(handover))
        if _is_kept_asynchronous(cluster, to, best):
            problem = f"{to} is in the primary's zone, so spec.spreadMembers keeps it asynchronous"
            return failed(f"{problem}. To fix: switch over to {best.candidate} first")
        return pending(f"{to} cannot take over yet: {handover.obstacles[to]}; {best.candidate} could")
    before = {"leader": handover.leader, "candidate": handover.candidate}
    copy = describe_copy(cluster.observed, handover.candidate)
    message = f"switching over from {handover.leader} to {handover.candidate}{copy}"
    return running(message, OperationStep(name=HAND_OVER, before=before), handover)


def _is_kept_asynchronous(cluster: Cluster, name: str, best: Switchover) -> bool:
    """True if waiting is pointless, because commits wait for a standby in another zone instead."""
    spec, zones = cluster.postgresql.spec, cluster.observed.zones
    is_near = name in zones and zones[name] == zones.get(best.leader) != zones.get(best.candidate)
    members = (one.member for one in cluster.observed.instances if one.name == name)
    is_asynchronous = any(member and member.is_healthy and not member.is_synchronous for member in members)
    return bool(spec.spread_members and spec.patroni and spec.patroni.synchronous_mode and is_near and is_asynchronous)


def fail_over(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Promote the member ``to`` in a cluster without a leader. A leader that recovers first keeps its role."""
    to, leader = operation.spec.arguments.get("to", ""), cluster.observed.leader
    if (begun := operation.step(HAND_OVER)) is not None:
        is_led = leader is not None and leader.is_healthy
        may_repeat = not is_led and not _excess_loss(cluster, operation)
        again = _failover(cluster, operation, begun.before["candidate"]) if may_repeat else None
        return _outcome(cluster, begun, again)
    if leader is not None and leader.is_healthy:
        return failed(f"{leader.name} is a healthy leader; request a Switchover, which loses no data")
    if to not in {instance.name for instance in cluster.observed.instances}:
        return failed(f"there is no member {to}")
    chosen = next(instance for instance in cluster.observed.instances if instance.name == to)
    if chosen.member is not None and (chosen.member.state in DOWN_STATES or chosen.member.start_failure):
        reason = chosen.start_failure or f"PostgreSQL is down ({chosen.member.state})"
        return failed(f"{to} cannot be promoted, because its server is not running. {reason}")
    step = _failover(cluster, operation, to)
    if step is None:
        return pending(f"{to} does not run{f': {chosen.trouble}' if chosen.trouble else ''}")
    if loss := _excess_loss(cluster, operation):
        return failed(loss)
    before = {"leader": leader.name if leader else "", "candidate": to}
    return running(f"promoting {to}", OperationStep(name=HAND_OVER, before=before), step)


def _excess_loss(cluster: Cluster, operation: PostgresOperation) -> str:
    """Return why the failover may lose more than ``maxLag``; empty if it does not, or if there is no limit.

    The other members count with the positions on their pods. The command shows the same, so its next question is right.
    """
    to, limit = operation.spec.arguments.get("to", ""), operation.spec.arguments.get("maxLag")
    if limit is None:
        return ""
    if not limit.isdecimal():
        return "arguments.maxLag must be a number of bytes, such as 1048576"
    members = cluster.observed.instances
    fix = f"To fix: pgherd failover {cluster.observed.key.name} --to {to} shows the loss, and asks again"
    position = next((one.position for one in members if one.name == to), None)
    if position is None:
        return f"{to} does not report its WAL position. {fix}"
    lag, ahead = max(((one.reported_position or 0) - position, one.name) for one in members)
    if lag > int(limit):
        return f"{to} is {lag} bytes of WAL behind {ahead}, but only a loss of {limit} was accepted. {fix}"
    return ""


def _failover(cluster: Cluster, operation: PostgresOperation, to: str) -> Failover | None:
    """Return the failover step; None while the member is not running."""
    for instance in cluster.observed.instances:
        if instance.name == to and instance.address and instance.running:
            return Failover(reason=operation.reason, member=to, address=instance.address)
    return None


def _again(cluster: Cluster, operation: PostgresOperation, begun: OperationStep) -> Switchover | None:
    """Repeat the recorded switchover. Patroni refuses it if the leader has changed since."""
    leader = cluster.observed.leader
    if leader is None:
        return None
    previous, candidate = begun.before["leader"], begun.before["candidate"]
    return Switchover(
        reason=operation.reason,
        leader=previous,
        candidate=candidate,
        address=leader.address,
        candidate_address=cluster.observed.address_of(candidate),
    )


def _outcome(cluster: Cluster, begun: OperationStep, again: Step | None) -> Progress:
    """Evaluate a started leader change. ``again`` is the step to repeat while nothing has changed."""
    previous, candidate = begun.before.get("leader", ""), begun.before.get("candidate", "")
    leader = cluster.observed.leader
    if leader is not None and leader.name == candidate:
        if leader.is_healthy:
            return succeeded(f"{candidate} is the leader")
        return replace(running(f"{candidate} is starting as leader"), evidence=evidence.of_member(cluster, leader))
    if leader is not None and leader.name != previous:
        return failed(f"{leader.name} is now the leader, not {candidate}")
    outcome = failed(f"{leader.name} is still the leader" if leader else f"{candidate} was not promoted")
    copy = describe_copy(cluster.observed, candidate) if isinstance(again, Switchover) else ""
    return replace(running(f"promoting {candidate}{copy}", None, *filter(None, (again,))), when_stalled=outcome)


def pause(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Enter Patroni's maintenance mode, which disables automatic failover."""
    return _set(cluster, operation, paused=True)


def resume(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Leave Patroni's maintenance mode."""
    return _set(cluster, operation, paused=False)


def _set(cluster: Cluster, operation: PostgresOperation, *, paused: bool) -> Progress:
    patroni = cluster.observed.patroni
    if isinstance(patroni, Unknown):
        return pending(f"Patroni is unreachable: {patroni}")
    if patroni.paused == paused:
        return succeeded(
            "Patroni is paused: automatic failover is off"
            if paused
            else "Patroni has resumed: automatic failover is on"
        )
    step = PatchDynamicConfiguration(
        reason=operation.reason,
        cluster=cluster.observed.key.name,
        patch={"pause": paused or None},
        addresses=tuple(instance.address for instance in cluster.observed.instances if instance.running),
    )
    return running("Patroni applies the change in its next loop", None, step)
