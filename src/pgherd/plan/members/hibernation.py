"""Hibernates a cluster (``spec.hibernated``) and wakes it up.

Invariant: the member that starts first has every acknowledged row. If no other member responds, Patroni promotes any
member within ``maximum_lag_on_failover``, and a StatefulSet starts member 0 first. The cluster therefore switches over
to member 0, scales down from the top and stops member 0 last. On wake-up, the others start only after member 0 is the
leader.

The claim of member 0 is annotated (:data:`ASLEEP`) before that member stops. A crash leaves either a running member or
the annotation, which also survives a replacement of the StatefulSet. A cluster that was stopped in another way has no
annotation, and all of its members start together.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.config_and_storage import PersistentVolumeClaim
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject

ASLEEP = "pgherd.io/asleep"
"""Annotation on the claim of member 0: it was the leader at hibernation, and there has been no leader since."""


def wakes_alone(cluster: Cluster) -> bool:
    """True if member 0 must become the leader before other members start."""
    leader, claim = cluster.observed.leader, _claim(cluster)
    return claim is not None and ASLEEP in claim.metadata.annotations and (leader is None or not leader.is_healthy)


def plan_mark(cluster: Cluster, replicas: int) -> Iterator[PatchObject]:
    """Write or remove the mark. ``replicas`` is what the StatefulSet is about to have."""
    claim, statefulset = _claim(cluster), cluster.observed.statefulset
    if claim is None:
        return
    marked = ASLEEP in claim.metadata.annotations
    if cluster.postgresql.spec.hibernated:
        ends = statefulset is not None and statefulset.spec.replicas > 0 and replicas == 0
        if marked or not ends:
            return
        reason, what, value = "member 0 has every row, so it wakes first", "mark as the newest data", "true"
    elif marked and not wakes_alone(cluster):
        reason, what, value = "the cluster is awake", "remove the hibernation mark", None
    else:
        return
    yield PatchObject(
        reason=reason,
        kind="PersistentVolumeClaim",
        namespace=claim.metadata.namespace,
        name=claim.metadata.name,
        patch={"metadata": {"annotations": {ASLEEP: value}}},
        what=what,
        uid=claim.metadata.uid,
    )


def _claim(cluster: Cluster) -> PersistentVolumeClaim | None:
    claim = cluster.observed.claims.get(f"pgdata-{cluster.observed.key.name}-0")
    return None if claim is None or claim.metadata.deleting else claim
