"""Switches over when the primary's node is drained, which interrupts clients for about a second.

Invariant: no pod is deleted here. The new leader has every acknowledged row and is not about to be removed itself
(:mod:`pgherd.plan.leadership.candidates`). The disruption budget protects the primary from eviction, so the drain waits
until its pod has become a replica (spec lifecycle 8.4, 8.5).

A single member cannot switch over, and its database is down until its pod runs elsewhere. It is moved only in a
maintenance window or on request (spec lifecycle W-35), by :mod:`pgherd.plan.members.rolling_update`.

The switchover depends only on Patroni. Neither an unusable manifest nor a rejected object keeps the primary on a
draining node.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.pods.affinity import tolerations
from pgherd.desired.replicas import replica_count
from pgherd.facts.draining_nodes import CORDONED, taint_of
from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.pods import Toleration
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.handover import hand_over
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step, Switchover, Wait
from pgherd.plan.windows import has_windows, held_until_window, may_interrupt, until_window

RECHECK = 10.0


def leader_must_leave(cluster: Cluster) -> bool:
    """True if the leader's node is draining and the cluster is not scaling to zero."""
    observed, leader = cluster.observed, cluster.observed.leader
    if leader is None or not isinstance(observed.patroni, PatroniCluster):
        return False
    return leader.node in observed.leaving and replica_count(cluster.context) > 0


def plan_node_drain(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Switch over from the draining node, or report why not. Requires :func:`leader_must_leave`."""
    observed, replicas = cluster.observed, replica_count(cluster.context)
    leader, patroni = observed.leader, observed.patroni
    assert leader is not None
    assert isinstance(patroni, PatroniCluster)
    reason = f"node {leader.node} is {observed.leaving[leader.node]}"
    subject = f"switch over from {leader.name} ({reason})"
    if len(observed.instances) == 1:
        if not moves_alone(cluster, leader):
            yield _why_it_stays(cluster, f"move {leader.name} to another node ({reason})")
        return
    surplus = {member.name: "is about to be removed" for member in observed.instances if member.ordinal >= replicas}
    step = hand_over(observed, patroni, f"{leader.name} is the leader and its {reason}", surplus)
    if isinstance(step, Switchover) and (held := held_until_window(cluster, "node_departure", subject)):
        yield held
        return
    yield step if isinstance(step, Switchover) else Blocked(subject, str(step))
    yield Wait(reason="the primary leaves its node", seconds=RECHECK)


def moves_alone(cluster: Cluster, instance: Instance) -> bool:
    """True if this is the only member, its node is draining, and it may be moved now."""
    observed = cluster.observed
    return (
        len(observed.instances) == 1
        and instance.node in observed.leaving
        and not _has_no_other_place(cluster)
        and may_interrupt(cluster)
    )


def _why_it_stays(cluster: Cluster, subject: str) -> Blocked:
    if obstacle := _has_no_other_place(cluster):
        return Blocked(subject, obstacle)
    if has_windows(cluster):
        return until_window(cluster, subject)
    name = cluster.observed.key.name
    fix = f"add a replica, or accept a short outage: pgherd now {name}"
    return Blocked(subject, f"it is the only member; {fix}")


def _has_no_other_place(cluster: Cluster) -> str:
    """Return why a new pod might not run on another node, which would make the outage pointless or long."""
    if not cluster.observed.staying:
        return "there is no other node that could take it"
    state = cluster.observed.leaving[cluster.observed.instances[0].node]
    desired = [Toleration(key=one.get("key", ""), effect=one.get("effect", "")) for one in tolerations(cluster.context)]
    admitted = [toleration for pod in cluster.observed.pods for toleration in pod.spec.tolerations]
    for source, found in (("spec.tolerations", desired), ("added at admission", admitted)):
        if any(one.key in ("", taint_of(state)) and one.effect in ("", "NoSchedule") for one in found):
            nodes = "cordoned nodes" if state == CORDONED else f"nodes {state}"
            return f"its pod tolerates {nodes} ({source}), and could come back to this one"
    return ""
