"""Recreates outdated pods one at a time, the leader last. :mod:`pgherd.plan.members.causes` decides which are outdated.

Invariant: a healthy pod is deleted only if all other members are healthy and caught up on the leader's timeline, and
the cluster is not scaling. At most one healthy copy is missing at a time, so a broken template costs one replica, never
two (spec lifecycle W-10). A pod that is known to be unhealthy is deleted immediately unless another one is being
recreated, so a corrected template unblocks a stuck rollout. While Patroni is unreachable, this applies only to pods
whose PostgreSQL container is not running, or whose Patroni has never reached its store.

No pod is deleted before the StatefulSet controller has observed the new template, or while a Secret or another object
that pods need is missing. A running pod is also kept while Patroni is paused, because Patroni would not start
PostgreSQL again.

The leader switches over (:mod:`pgherd.plan.leadership.candidates`) and is recreated as a replica in a later pass. An
unhealthy leader with replicas is left to Patroni, because it may hold rows that no replica has. The pod of a
single-member cluster is recreated without a switchover.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping

from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import is_written
from pgherd.plan.databases.passwords import changed_logins
from pgherd.plan.leadership.candidates import maximum_lag
from pgherd.plan.leadership.handover import hand_over
from pgherd.plan.leadership.only_standby import is_only_standby
from pgherd.plan.members.failed_start import is_steady, needs_repair
from pgherd.plan.members.new_standby import is_becoming_synchronous
from pgherd.plan.members.scaling import live_replicas
from pgherd.plan.plan import Blocked
from pgherd.plan.rollout_slots import held_back
from pgherd.plan.steps import RecreatePod, Step, Switchover, Wait
from pgherd.plan.volumes.last_copy import volumes_at_risk
from pgherd.plan.volumes.wal_stages import lacks_volume

RECHECK = 10.0
GO_ON = Wait(reason="the rolling update continues when all members are healthy", seconds=RECHECK)


def plan_rolling_update(
    cluster: Cluster, outdated_pods: Mapping[str, str], *, being_written: bool, only_repairs: bool = False
) -> Iterator[Step | Blocked]:
    """Recreate the next outdated pod, or report why not.

    ``being_written``: this pass changes the StatefulSet. ``only_repairs``: another action goes first.
    """
    outdated = (instance for instance in cluster.observed.instances if instance.name in outdated_pods)
    stale = [instance for instance in outdated if not only_repairs or needs_repair(cluster, instance)]
    if not stale:
        return
    statefulset, current = cluster.statefulset, cluster.observed.statefulset
    if current is None or being_written or not is_written(current, statefulset):
        yield Wait(reason="pods are recreated once the StatefulSet has the new template", seconds=RECHECK)
        return
    at_risk = volumes_at_risk(cluster.observed)
    chosen = min(stale, key=lambda instance: _order(instance, at_risk))
    if chosen.is_healthy and (lacking := _lacking_a_claim(cluster)) and lacking[0] in stale:
        chosen = lacking[0]
    subject = f"recreate Pod/{chosen.name} ({outdated_pods[chosen.name]})"
    if obstacle := _obstacle(cluster, chosen, outdated_pods, statefulset["spec"]["replicas"]):
        yield Blocked(subject, obstacle)
    elif not _is_repair(cluster, chosen) and (held := held_back(cluster, "rolling_update", subject)):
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


def _lacking_a_claim(cluster: Cluster) -> list[Instance]:
    """Return the pods without the WAL volume, in the only order in which Kubernetes creates them again."""
    instances = cluster.observed.instances if cluster.context.wal.volume else ()
    return sorted((one for one in instances if lacks_volume(cluster.observed, one)), key=lambda one: one.ordinal)


def _is_repair(cluster: Cluster, chosen: Instance) -> bool:
    """True if the pod waits for no window. A primary that is still being promoted needs no repair."""
    has_failed = cluster.context.last_working is not None and not chosen.ready
    return (has_failed or not chosen.is_healthy) and not chosen.refuses_writes


def _order(instance: Instance, at_risk: Container[str]) -> tuple[int, ...]:
    """Sort key for the order in which outdated pods are recreated.

    Unhealthy pods go first: deleting them costs nothing, and waiting for them could take forever. Among stopped pods,
    the last primary goes first, because the others need it. A synchronous standby goes after the other replicas, so
    that commits wait for a new synchronous standby only once. Among equals, a pod whose volume is at risk goes last,
    because it may have to wait for a leader. So does one that holds the bootstrap: its successor must be current.
    """
    return (
        instance.is_leader,
        instance.is_healthy,
        instance.is_healthy and instance.ready,
        instance.running,
        instance.role != "master" and not instance.running,
        instance.member is not None and instance.member.is_synchronous,
        instance.name in at_risk,
        _waits_to_recover(instance),
        instance.ordinal,
    )


def _hand_over(cluster: Cluster, leader: Instance, reason: str) -> Iterator[Step | Blocked]:
    patroni = cluster.observed.patroni
    if isinstance(patroni, Unknown):
        return
    cause = f"{leader.name} is the leader and must be recreated: {reason}"
    later = {one.name: "would have to switch over again" for one in _lacking_a_claim(cluster)}
    step = hand_over(cluster.observed, patroni, cause, later)
    if later and not isinstance(step, Switchover):
        step = hand_over(cluster.observed, patroni, cause)
    subject = f"switch over from {leader.name} to recreate it ({reason})"
    yield step if isinstance(step, Switchover) else Blocked(subject, str(step))


def _obstacle(cluster: Cluster, chosen: Instance, outdated_pods: Mapping[str, str], desired: int) -> str:
    """Return why this pod must not be deleted now; empty if it may."""
    observed = cluster.observed
    if (fault := cluster.context.verdicts.against_new_pods) and cluster.context.failed_change is None:
        return str(fault)
    others = [member for member in observed.instances if member.name != chosen.name]
    for member in others:
        if member.terminating:
            return f"{member.name} is terminating"
    if chosen.running and not chosen.waits_for_store:
        if isinstance(observed.patroni, Unknown) and not needs_repair(cluster, chosen):
            return f"the state of the members is {observed.patroni}"
        if isinstance(observed.patroni, PatroniCluster) and observed.patroni.paused:
            return f"Patroni is paused and would not start PostgreSQL again; run pgherd resume {observed.key.name}"
        if chosen.refuses_writes and not others:
            # The new pod of a promoted standby cluster could not read the rest of its source's archive.
            return f"{chosen.name} is still being promoted"
    if is_becoming_synchronous(observed, chosen, cluster.now):
        return f"Patroni is making {chosen.name} a synchronous standby, and commits would keep waiting for it"
    if chosen.is_healthy:
        return _unsafe(cluster, others, desired) or _unready(cluster, others, outdated_pods)
    if chosen.is_leader and others:
        return f"{chosen.name} is the leader and is not healthy; waiting for Patroni to recover it or fail over"
    if observed.leader is None and (needs_repair(cluster, chosen) or _waits_without_data(chosen)):
        # Running members may be waiting for this one to lead, or to give up the bootstrap.
        others = [member for member in others if not member.running]
    for member in others:
        # Do not wait for an unhealthy member that is outdated too: it is next in line.
        needed = member.name not in outdated_pods or (member.is_leader and chosen.running)
        if needed and not member.is_healthy:
            return f"{member.name} is not healthy{trouble_of(member)}"
    return ""


def _waits_without_data(instance: Instance) -> bool:
    return instance.has_no_readable_data or _waits_to_recover(instance)


def _waits_to_recover(instance: Instance) -> bool:
    return instance.member is not None and instance.member.waits_to_recover


def _unsafe(cluster: Cluster, others: list[Instance], desired: int) -> str:
    """Return why no healthy member may be taken down now; empty if one may."""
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
    if role := next(iter(changed_logins(cluster)), ""):
        return f"a new pod could not log in: the database does not have the password in the Secret of role {role} yet"
    leader, patroni = observed.leader, observed.patroni
    if not isinstance(patroni, PatroniCluster) or leader is None or leader.member is None:
        return "the cluster has no leader"
    if not leader.is_confirmed_leader:
        return f"the leader {leader.name} does not answer"
    limit = maximum_lag(patroni.dynamic)
    for member in others:
        if not member.is_leader and not member.follows(leader.member.timeline, limit):
            return f"{member.name} has not caught up with {leader.name}"
    return ""


def _unready(cluster: Cluster, others: list[Instance], outdated_pods: Mapping[str, str]) -> str:
    """Name a member that was ready before the change, and is not ready with it. Services would not route to it."""
    record = cluster.context.last_working
    renewed = (one for one in others if record and one.name in record.members and one.name not in outdated_pods)
    unready = (one for one in renewed if not is_steady(cluster, one))
    return next((f"{one.name} has not stayed ready yet{trouble_of(one)}" for one in unready), "")


def trouble_of(instance: Instance) -> str:
    """Return the pod's problem as reported by Kubernetes, in parentheses; empty if there is none."""
    return f" ({instance.trouble})" if instance.trouble else ""
