"""Hibernates a cluster (``spec.hibernated``) and wakes it up.

Invariant: the member that starts first has every acknowledged row. If no other member responds, Patroni promotes any
member within ``maximum_lag_on_failover``, and a StatefulSet starts member 0 first. The cluster therefore switches over
to member 0, scales down from the top and stops member 0 last. On wake-up, the others start only after member 0 is the
leader.

The claim of member 0 is annotated (:data:`ASLEEP`) before that member stops. A crash leaves either a running member or
the annotation, which also survives a replacement of the StatefulSet. A deletion that keeps the volumes writes it too
(:mod:`pgherd.plan.volumes.last_leader`). A cluster that was stopped in another way has no annotation, and all of its
members start together.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.config_and_storage import ASLEEP, PersistentVolumeClaim
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject
from pgherd.plan.volumes.last_leader import mark_member_0


def wakes_alone(cluster: Cluster) -> bool:
    """True if member 0 must become the leader before other members start."""
    leader, claim = cluster.observed.leader, _claim(cluster)
    return claim is not None and ASLEEP in claim.metadata.annotations and (leader is None or not leader.is_healthy)


def plan_mark(cluster: Cluster, replicas: int) -> Iterator[PatchObject]:
    """Write or remove the mark. ``replicas`` is what the StatefulSet is about to have."""
    claim, statefulset = _claim(cluster), cluster.observed.statefulset
    if claim is None:
        return
    if cluster.postgresql.spec.hibernated:
        if statefulset is not None and statefulset.spec.replicas > 0 and replicas == 0:
            yield from mark_member_0(claim, "member 0 has every row, so it wakes first", starts_first=True)
    elif not wakes_alone(cluster):
        yield from mark_member_0(claim, "the cluster has a leader", starts_first=False)


def _claim(cluster: Cluster) -> PersistentVolumeClaim | None:
    claim = cluster.observed.claims.get(f"pgdata-{cluster.observed.key.name}-0")
    return None if claim is None or claim.metadata.deleting else claim
