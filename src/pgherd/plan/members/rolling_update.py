"""Making outdated pods anew, one at a time, the leader last.

Invariant: a healthy copy is given up only while every other member is healthy, follows the leader's timeline and is
close behind it, and no member is being added or removed; so at most one healthy copy is missing at any moment, and a
broken template costs one replica, never two (spec lifecycle W-10). A pod that is certainly not healthy may go at once,
unless another one is just being made: a corrected template mends a roll that got stuck. While Patroni cannot be asked,
only a pod whose PostgreSQL container does not run is certain.

No pod goes before the StatefulSet and its controller know the template that it is to come back from, and none while a
Secret or another object is missing that pods need to start. A pod whose PostgreSQL runs also stays while Patroni is
paused: a paused Patroni would not start PostgreSQL again.

The leader hands over to a member chosen by :mod:`pgherd.plan.leadership.candidates` and is made anew as a replica in a
later pass. One that is not well is left alone as long as others could take over: it may hold rows that no other has,
and Patroni either brings it back or moves the leadership. A cluster of one has nobody to hand over to: its pod is made
anew in place.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import is_written, outdated
from pgherd.plan.databases.passwords import changed_login
from pgherd.plan.leadership.candidates import maximum_lag
from pgherd.plan.leadership.handover import hand_over
from pgherd.plan.leadership.only_standby import is_only_standby
from pgherd.plan.members.bootstrap import corrected
from pgherd.plan.members.node_drain import moves_alone
from pgherd.plan.members.scaling import live_replicas
from pgherd.plan.members.statefulset import plan_pods
from pgherd.plan.plan import Blocked
from pgherd.plan.rollout_slots import held_back
from pgherd.plan.steps import Apply, Delete, RecreatePod, Step, Switchover, Wait

LOOK_AGAIN = 10.0
GO_ON = Wait(reason="the rolling update goes on when all members are well", seconds=LOOK_AGAIN)


def reasons(cluster: Cluster) -> Mapping[str, str]:
    """Name of each pod that is to be made anew → why. One that is being removed is not."""
    lazy = bool(cluster.config.enable_lazy_spilo_upgrade)
    by_name = {
        instance.name: outdated(instance, cluster.statefulset, lazy=lazy)
        or corrected(cluster, instance)
        or _leaves(cluster, instance)
        for instance in cluster.observed.instances
        if not instance.terminating and instance.ordinal < live_replicas(cluster)
    }
    return {name: reason for name, reason in by_name.items() if reason}


def _leaves(cluster: Cluster, instance: Instance) -> str:
    if not moves_alone(cluster, instance):
        return ""
    return f"it is the only member, and its node {instance.node} is {cluster.observed.leaving[instance.node]}"


def plan_rolling(cluster: Cluster) -> Iterator[Step | Blocked]:
    """The next pod to make anew, or what it waits for; for a cluster with outdated pods."""
    statefulset, outdated_pods = cluster.statefulset, reasons(cluster)
    current = cluster.observed.statefulset
    being_written = any(isinstance(item, Apply | Delete) for item in plan_pods(cluster))
    if current is None or being_written or not is_written(current, statefulset):
        yield Wait(reason="pods are made anew once the StatefulSet has the new template", seconds=LOOK_AGAIN)
        return
    stale = [instance for instance in cluster.observed.instances if instance.name in outdated_pods]
    chosen = min(stale, key=turn)
    subject = f"recreate Pod/{chosen.name} ({outdated_pods[chosen.name]})"
    if objection := _objection(cluster, chosen, outdated_pods, statefulset["spec"]["replicas"]):
        yield Blocked(subject, objection)
    elif (chosen.is_healthy or chosen.refuses_writes) and (held := held_back(cluster, "rolling_update", subject)):
        # A primary that is still being promoted needs no repair.
        yield held
        return
    elif chosen.is_leader and len(cluster.observed.instances) > 1:
        yield from _hand_over(cluster, chosen, outdated_pods[chosen.name])
    else:
        yield RecreatePod(
            reason=outdated_pods[chosen.name],
            namespace=cluster.observed.key.namespace,
            name=chosen.name,
            uid=chosen.uid,
            primary=chosen.is_leader,
            stops_writes=is_only_standby(cluster.observed, chosen.name),
        )
    yield GO_ON


def turn(instance: Instance) -> tuple[bool, bool, bool, bool, bool, int]:
    """Key that sorts outdated pods into the order in which they go.

    Sick ones first: they cost nothing, and waiting for them would last for ever. Of those that do not run, the one that
    led last comes last, because the others need it. Commits wait for a synchronous standby until another member has
    taken its place: it comes after the others, or that would happen once more.
    """
    return (
        instance.is_leader,
        instance.is_healthy,
        instance.running,
        instance.role != "master" and not instance.running,
        instance.member is not None and instance.member.is_synchronous,
        instance.ordinal,
    )


def _hand_over(cluster: Cluster, leader: Instance, reason: str) -> Iterator[Step | Blocked]:
    patroni = cluster.observed.patroni
    if isinstance(patroni, Unknown):
        return
    step = hand_over(cluster.observed, patroni, f"{leader.name} leads and has to be recreated: {reason}")
    subject = f"hand over from {leader.name} to recreate it ({reason})"
    yield step if isinstance(step, Switchover) else Blocked(subject, str(step))


def _objection(cluster: Cluster, chosen: Instance, outdated_pods: Mapping[str, str], desired: int) -> str:
    """Why this pod must not go now; empty when it may. ``outdated_pods`` names the pods that are outdated too."""
    observed = cluster.observed
    if observed.named.missing:
        return str(observed.named.missing)
    others = [member for member in observed.instances if member.name != chosen.name]
    for member in others:
        if member.terminating:
            return f"{member.name} is terminating"
    if chosen.running:
        if isinstance(observed.patroni, Unknown):
            return f"the state of the members is {observed.patroni}"
        if observed.patroni.paused:
            return "Patroni is paused and would not start PostgreSQL again; patronictl resume ends that"
    if chosen.is_healthy:
        return _unsafe(cluster, others, desired)
    if chosen.is_leader and others:
        return f"{chosen.name} leads and is not healthy; Patroni brings it back or lets another one take over"
    for member in others:
        # An outdated sick one is next in line itself, it cannot be waited for.
        needed = member.name not in outdated_pods or (member.is_leader and chosen.running)
        if needed and not member.is_healthy:
            return f"{member.name} is not healthy{trouble_of(member)}"
    return ""


def _unsafe(cluster: Cluster, others: list[Instance], desired: int) -> str:
    """Why a healthy copy must not be given up now."""
    observed = cluster.observed
    current = live_replicas(cluster)
    if desired < current:
        return f"the cluster is being scaled from {current} to {desired}"
    for member in others:
        if member.ordinal >= current:
            return f"{member.name} is being removed"
        if not member.is_healthy:
            return f"{member.name} is not healthy{trouble_of(member)}"
    if (missing := desired - len(observed.instances)) > 0:
        return f"{missing} of {desired} members are missing"
    if role := changed_login(cluster):
        return f"a new pod could not log in: the database does not have the password in the Secret of role {role} yet"
    leader, patroni = observed.leader, observed.patroni
    if not isinstance(patroni, PatroniCluster) or leader is None or leader.member is None:
        return "the cluster has no leader"
    if not leader.leads_for_sure:
        return f"the leader {leader.name} does not answer"
    limit = maximum_lag(patroni.dynamic)
    for member in others:
        if not member.is_leader and not member.follows(leader.member.timeline, limit):
            return f"{member.name} has not caught up with {leader.name}"
    return ""


def trouble_of(instance: Instance) -> str:
    """What Kubernetes says about it, in brackets; empty when it says nothing."""
    return f" ({instance.trouble})" if instance.trouble else ""
