"""Changing the number of members.

Invariant: the leader survives, and as many healthy copies as are wanted. Growing is done at once, but for members
without data beside those that have some from before (:mod:`pgherd.plan.volumes.kept_data`). Shrinking goes one member
at a time from the top, because a StatefulSet always removes the highest ordinal: when that is the leader, it hands the
leadership to a member that stays first; while nobody can say who leads, nobody is removed (spec lifecycle W-13). A
StatefulSet that is missing is made as large as its pods need, so it adopts them all. Zero is a person's clear word and
is done at once. A cluster that goes to sleep shrinks to member 0 first (:mod:`pgherd.plan.members.hibernation`).
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from pgherd.desired.replicas import replica_count
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.handover import hand_over
from pgherd.plan.leadership.only_standby import must_not_commit_alone
from pgherd.plan.members.hibernation import wakes_alone
from pgherd.plan.members.node_drain import leaves_now
from pgherd.plan.operations.operations import disturbing_operation
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step, Switchover, Wait
from pgherd.plan.volumes.kept_data import members_with_data_first

LOOK_AGAIN = 10.0
STILL_THERE = "the member removed last is still there"


@dataclass(frozen=True)
class Scale:
    """``replicas`` is what the StatefulSet may have now; ``items`` are the steps and blocks on the way to more.

    ``disturbs``: a member goes, or the leadership moves, in this pass.
    """

    replicas: int
    items: tuple[Step | Blocked, ...] = ()
    disturbs: bool = False


def live_replicas(cluster: Cluster) -> int:
    """How many members the StatefulSet keeps; without one, how many it would need to keep the pods that are there."""
    statefulset = cluster.observed.statefulset
    if statefulset is not None:
        return statefulset.spec.replicas
    return max((instance.ordinal + 1 for instance in cluster.observed.instances), default=0)


def plan_scale(cluster: Cluster) -> Scale:
    """The next number of replicas on the way from the live number to the wanted one."""
    current, desired = live_replicas(cluster), replica_count(cluster.context)
    if cluster.postgresql.spec.hibernated and current:
        return _fall_asleep(cluster, current)
    if desired and wakes_alone(cluster):
        reason = "member 0 led when the cluster went to sleep, so it starts first"
        return Scale(max(1, current), (Wait(reason=reason, seconds=LOOK_AGAIN),))
    if desired >= current or desired == 0:
        replicas = members_with_data_first(cluster, current, desired)
        waits = (Wait(reason="members with data from before start first", seconds=LOOK_AGAIN),)
        return Scale(replicas, waits if replicas < desired else (), disturbs=desired < current)
    return _shrink(cluster, current, desired)


def _fall_asleep(cluster: Cluster, current: int) -> Scale:
    """To member 0, which then has every row, and from there to none."""
    if operation := disturbing_operation(cluster):
        reason = f"PostgresOperation {operation} goes first"
        return Scale(current, (Wait(reason=reason, seconds=LOOK_AGAIN),))
    if current > 1:
        return _shrink(cluster, current, 1)
    if any(instance.ordinal for instance in cluster.observed.instances):
        return Scale(current, (Wait(reason=STILL_THERE, seconds=LOOK_AGAIN),), disturbs=True)
    return Scale(0, disturbs=True)


def _shrink(cluster: Cluster, current: int, desired: int) -> Scale:
    if obstacles := tuple(_before_shrinking(cluster, current, desired)):
        return Scale(current, obstacles, disturbs=any(isinstance(item, Switchover) for item in obstacles))
    return Scale(current - 1, (Wait(reason="one member less", seconds=LOOK_AGAIN),), disturbs=True)


def _before_shrinking(cluster: Cluster, current: int, desired: int) -> Iterator[Step | Blocked]:
    subject = f"scale from {current} to {desired}"
    observed = cluster.observed
    leader = observed.leader
    if leaves_now(cluster):
        yield Wait(reason="the primary leaves its node before members are removed", seconds=LOOK_AGAIN)
    elif operation := disturbing_operation(cluster, now=True):
        yield Wait(reason=f"PostgresOperation {operation} goes first", seconds=LOOK_AGAIN)
    elif observed.statefulset is None:
        yield Wait(reason="the StatefulSet is made anew before members are removed", seconds=LOOK_AGAIN)
    elif any(instance.ordinal >= current for instance in observed.instances):
        yield Wait(reason=STILL_THERE, seconds=LOOK_AGAIN)
    elif leader is None:
        yield Blocked(subject, "Patroni does not say which member leads")
        yield Wait(reason="the leader is not known", seconds=LOOK_AGAIN)
    elif not leader.is_healthy:
        yield Blocked(subject, f"the leader {leader.name} is not healthy")
        yield Wait(reason="the leader is not healthy", seconds=LOOK_AGAIN)
    elif not leader.leads_for_sure:
        yield Blocked(subject, f"the leader {leader.name} does not answer", seconds=LOOK_AGAIN)
    elif current == 2 and not cluster.postgresql.spec.hibernated and (why := _needs_standby(observed)):
        yield Blocked(subject, why, seconds=LOOK_AGAIN)
    elif leader.ordinal >= desired:
        yield from _hand_over(cluster, desired)
    elif reason := _is_needed(observed, current - 1, desired):
        yield Blocked(subject, reason)
        yield Wait(reason="healthy copies are kept", seconds=LOOK_AGAIN)


def _needs_standby(observed: Observed) -> str:
    """Why a primary does not stay alone; empty when it may."""
    patroni = observed.patroni
    if isinstance(patroni, PatroniCluster) and isinstance(patroni.dynamic, Unknown):
        return "Patroni does not say whether it commits without a standby"
    if must_not_commit_alone(observed):
        return "all writes would wait for a standby for ever; switch synchronous_mode_strict off first"
    return ""


def _is_needed(observed: Observed, last: int, desired: int) -> str:
    """Why the member with the highest ordinal, ``last``, stays for now: it is a healthy copy, and without it there were
    fewer than are wanted. Empty when it may go."""
    healthy = {instance.ordinal for instance in observed.instances if instance.is_healthy}
    if last not in healthy or len(healthy) > desired:
        return ""
    name = observed.key.name
    sick = ", ".join(f"{name}-{ordinal}" for ordinal in range(last) if ordinal not in healthy)
    return f"{name}-{last} would go, which is healthy, and {sick} is not"


def _hand_over(cluster: Cluster, desired: int) -> Iterator[Step | Blocked]:
    leader, patroni = cluster.observed.leader, cluster.observed.patroni
    if leader is None or isinstance(patroni, Unknown):
        return
    going = {
        instance.name: "is about to go away" for instance in cluster.observed.instances if instance.ordinal >= desired
    }
    step = hand_over(cluster.observed, patroni, f"{leader.name} leads and is about to be removed", going)
    subject = f"hand the leadership of {leader.name} to a member that stays"
    yield step if isinstance(step, Switchover) else Blocked(subject, str(step))
    yield Wait(reason="the leadership moves to a member that stays", seconds=LOOK_AGAIN)
