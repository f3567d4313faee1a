"""Scales the number of members.

Invariant: the leader and the desired number of healthy copies survive.

Scaling up is immediate, except that members with retained data start before empty ones
(:mod:`pgherd.plan.stopping.start_order`). Scaling down removes one member at a time, and a StatefulSet always removes
the highest ordinal. A leader that would be removed switches over first. No member is removed while the leader is
unknown (spec lifecycle W-13), unless the cluster has never had data. If the members' data must be compared
(:mod:`pgherd.plan.leadership.election`), removed members that still have a volume return for that.

A missing StatefulSet is created large enough to adopt all existing pods. A cluster that hibernates or is scaled to
zero first scales down to member 0, which then has every row
(:mod:`pgherd.plan.stopping.last_leader`), and waits for standby clusters (:mod:`pgherd.plan.stopping.consumers`).
If no server runs, the members of a synchronous cluster stop together, and start together
(:mod:`pgherd.plan.stopping.start_mark`).
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from pgherd.desired.replicas import replica_count
from pgherd.facts.instances import Instance
from pgherd.facts.members import MemberRole, PatroniCluster
from pgherd.facts.no_data import never_started
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.candidates import is_synchronous
from pgherd.plan.leadership.election import members_to_compare
from pgherd.plan.leadership.handover import hand_over
from pgherd.plan.leadership.only_standby import must_not_commit_alone
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step, Switchover, Wait
from pgherd.plan.stopping.consumers import await_consumers
from pgherd.plan.stopping.start_mark import members_to_start
from pgherd.plan.stopping.start_order import members_with_data_first, starts_alone
from pgherd.plan.volumes.last_copy import volumes_at_risk

RECHECK = 10.0
STILL_THERE = "the last removed member is still terminating"


@dataclass(frozen=True)
class Scale:
    """The StatefulSet's ``replicas`` for this pass, and the ``items`` that prepare or block further scaling.

    ``disturbs`` is true if a member is removed or the leader changes in this pass.
    """

    replicas: int
    items: tuple[Step | Blocked, ...] = ()
    disturbs: bool = False


def live_replicas(cluster: Cluster) -> int:
    """Return the StatefulSet's replica count, or the count that covers all pods if it is missing."""
    statefulset = cluster.observed.statefulset
    if statefulset is not None:
        return statefulset.spec.replicas
    return max((instance.ordinal + 1 for instance in cluster.observed.instances), default=0)


def is_shrinking(cluster: Cluster) -> bool:
    """True if the next scaling step removes one member and keeps others."""
    current = live_replicas(cluster)
    if cluster.stops:
        return current > 1
    return replica_count(cluster.context) < current and not starts_alone(cluster)


def plan_scale(cluster: Cluster) -> Scale:
    """Return the next step from the live replica count towards the desired one."""
    current, desired = live_replicas(cluster), replica_count(cluster.context)
    if (compared := members_to_compare(cluster)) > current and not cluster.context.is_moving:
        return Scale(compared, (Wait(reason="each member with a volume starts, to compare its data", seconds=RECHECK),))
    if cluster.stops and current:
        return _stop(cluster, current)
    if desired > 1 and cluster.context.is_moving:
        reason = "member 0 moves to the new store first"
        return Scale(max(1, current), (Wait(reason=reason, seconds=RECHECK),))
    if desired and starts_alone(cluster):
        reason = "member 0 was the last leader, so it starts first"
        return Scale(max(1, current), (Wait(reason=reason, seconds=RECHECK),))
    if 0 < desired < (marked := members_to_start(cluster.observed)):
        reason = "any member that has stopped without a leader may have the newest rows, so all start"
        return Scale(max(marked, current), (Wait(reason=reason, seconds=RECHECK),))
    if desired >= current:
        replicas = members_with_data_first(cluster, current, desired)
        waits = (Wait(reason="members with existing data start first", seconds=RECHECK),)
        return Scale(replicas, waits if replicas < desired else ())
    return _shrink(cluster, current, desired)


def _stop(cluster: Cluster, current: int) -> Scale:
    """Scale down to member 0, which then has every row, and then to zero."""
    if current > 1:
        return Scale(0, disturbs=True) if _may_stop_together(cluster.observed) else _shrink(cluster, current, 1)
    if any(instance.ordinal for instance in cluster.observed.instances):
        return Scale(current, (Wait(reason=STILL_THERE, seconds=RECHECK),), disturbs=True)
    if waits := tuple(await_consumers(cluster.observed, cluster.now)):
        return Scale(current, waits, disturbs=True)
    return Scale(0, disturbs=True)


def _may_stop_together(observed: Observed) -> bool:
    """True if no server runs, and only a member with every commit can win the election after the start."""
    dynamic = observed.known_state.configuration
    return not isinstance(dynamic, Unknown) and is_synchronous(dynamic) and _runs_no_server(observed)


def _runs_no_server(observed: Observed) -> bool:
    """True if Kubernetes or Patroni shows that for each member. Silence alone proves nothing."""
    is_down = (one.fails_to_start or not (one.running or one.lost) for one in observed.instances)
    return observed.statefulset is not None and bool(observed.instances) and all(is_down)


def _shrink(cluster: Cluster, current: int, desired: int) -> Scale:
    if obstacles := tuple(_before_shrinking(cluster, current, desired)):
        return Scale(current, obstacles, disturbs=any(isinstance(item, Switchover) for item in obstacles))
    return Scale(current - 1, (Wait(reason="removing one member", seconds=RECHECK),), disturbs=True)


def _before_shrinking(cluster: Cluster, current: int, desired: int) -> Iterator[Step | Blocked]:
    subject = f"scale from {current} to {desired}"
    observed = cluster.observed
    leader = observed.leader
    if observed.statefulset is None:
        yield Wait(reason="the StatefulSet is recreated before members are removed", seconds=RECHECK)
    elif any(instance.ordinal >= current for instance in observed.instances):
        yield Wait(reason=STILL_THERE, seconds=RECHECK)
    elif never_started(observed):
        return
    elif leader is None:
        yield Blocked(subject, f"Patroni reports no leader{_cure_when_awake(cluster)}")
        yield Wait(reason="the leader is not known", seconds=RECHECK)
    elif not leader.is_healthy:
        yield Blocked(subject, f"the leader {leader.name} is not healthy{_cure_when_awake(cluster)}")
        yield Wait(reason="the leader is not healthy", seconds=RECHECK)
    elif not leader.is_confirmed_leader:
        yield Blocked(subject, f"the leader {leader.name} does not answer{_cure_when_awake(cluster)}", seconds=RECHECK)
    elif current == 2 and not cluster.stops and (why := _needs_standby(observed)):
        yield Blocked(subject, why, seconds=RECHECK)
    elif leader.ordinal >= (staying := _staying(observed, current, desired)):
        yield from _hand_over(cluster, staying)
    elif reason := _is_needed(observed, current - 1, desired):
        yield Blocked(subject, reason)
        yield Wait(reason="healthy copies are kept", seconds=RECHECK)


def _staying(observed: Observed, current: int, desired: int) -> int:
    """Return the number of members among which the leader must be before the next member is removed.

    Normally these are the ``desired`` ones. But only a synchronous standby can take over, and Patroni never replaces a
    healthy one. If all of them are to be removed, the cluster shrinks by one member, and Patroni chooses again.
    """
    standbys = [one for one in observed.instances if one.member and one.member.role is MemberRole.SYNC_STANDBY]
    streaming = [one for one in observed.instances if one.ordinal < desired and one.is_healthy and one.streams]
    all_go = bool(standbys) and all(one.ordinal >= desired for one in standbys)
    return current - 1 if all_go and len(streaming) == desired else desired


def _needs_standby(observed: Observed) -> str:
    """Return why the primary cannot run without a standby; empty if it can."""
    patroni = observed.patroni
    if isinstance(patroni, PatroniCluster) and isinstance(patroni.dynamic, Unknown):
        return "cannot read from Patroni whether synchronous_mode_strict is on"
    if must_not_commit_alone(observed):
        return "all writes would wait for a standby forever; switch synchronous_mode_strict off first"
    return ""


def _is_needed(observed: Observed, last: int, desired: int) -> str:
    """Object if removing member ``last`` would leave fewer healthy copies than desired; otherwise return empty."""
    healthy = {instance.ordinal for instance in observed.instances if _is_current_copy(instance)}
    if last not in healthy or len(healthy) > desired:
        return ""
    name = observed.key.name
    unhealthy = ", ".join(f"{name}-{ordinal}" for ordinal in range(last) if ordinal not in healthy)
    return f"scaling down would remove healthy member {name}-{last} while {unhealthy} is unhealthy"


def _is_current_copy(instance: Instance) -> bool:
    """True if the member leads or streams. A replica that receives no WAL lacks the latest commits."""
    return instance.is_healthy and (instance.is_leader or instance.streams)


def _hand_over(cluster: Cluster, desired: int) -> Iterator[Step | Blocked]:
    leader, patroni = cluster.observed.leader, cluster.observed.patroni
    if leader is None or isinstance(patroni, Unknown):
        return
    going = {
        instance.name: "is about to go away" for instance in cluster.observed.instances if instance.ordinal >= desired
    }
    going = {**volumes_at_risk(cluster.observed), **going}
    step = hand_over(cluster.observed, patroni, f"{leader.name} is the leader and is about to be removed", going)
    subject = f"switch over from {leader.name} to a member that stays"
    yield step if isinstance(step, Switchover) else Blocked(subject, f"{step}{_cure_of_successor(cluster, desired)}")
    yield Wait(reason="switching over to a member that stays", seconds=RECHECK)


def _cure_when_awake(cluster: Cluster) -> str:
    """Return the cure for a stop that is held back. The status diagnoses only a cluster that is awake."""
    name = cluster.observed.key.name
    start = f"wake {name}" if cluster.postgresql.spec.hibernated else f"scale {name} {live_replicas(cluster)}"
    return f". If that lasts: pgherd {start}, then pgherd status {name}" if cluster.stops else ""


def _cure_of_successor(cluster: Cluster, staying: int) -> str:
    """Return the cure if none of the ``staying`` lowest members can lead. One that copies its data needs none."""
    for one in cluster.observed.instances:
        if one.ordinal < staying and not _is_current_copy(one):
            is_copying = one.member is not None and one.member.state == "creating replica"
            rebuild = f"pgherd rebuild {cluster.observed.key.name} {one.ordinal}"
            return "" if is_copying else f". If {one.name} does not recover: {rebuild}"
    return _cure_when_awake(cluster)
