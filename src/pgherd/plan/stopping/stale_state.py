"""Deletes Patroni's state from an earlier cluster with the same name, once its data is gone.

Such state remains if a deletion without a finalizer is interrupted after the claims, because the operator stopped or
the resource was created again. An empty member that finds a system identifier but no leader waits forever ("waiting
for leader to bootstrap").

Invariant: the state is deleted only if it is older than the resource, and if no StatefulSet, pod or claim exists. The
caches contain only claims with our labels, so the step also lists all claims in the namespace.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.patroni_state import StateObject
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import ForgetState, Step, Wait

RECHECK = 5.0


def plan_stale_state(cluster: Cluster) -> Iterator[Step]:
    """Delete stale state. This must run before the StatefulSet is created."""
    observed, state = cluster.observed, cluster.observed.known_state
    is_stale = state.is_initialized and all(_is_older(cluster, one) for one in state.objects)
    if observed.statefulset is not None or not is_stale:
        return
    claims = observed.volumes.claims.values()
    if not all(claim.metadata.deleting for claim in claims) or not all(
        instance.terminating for instance in observed.instances
    ):
        return
    if not claims and not observed.instances:
        yield ForgetState(
            reason="they belong to an earlier cluster whose data is gone; members would wait for its leader",
            cluster=observed.key.name,
            namespace=observed.key.namespace,
            objects=tuple(sorted((one.kind, one.name, one.uid) for one in state.objects)),
        )
    yield Wait(reason="deleting the remains of an earlier cluster with this name", seconds=RECHECK)


def _is_older(cluster: Cluster, stored: StateObject) -> bool:
    """True if the object is older than the resource. Both timestamps come from the API server, in one format."""
    resource = cluster.observed.resource
    made, since = stored.created, resource.metadata.creation_timestamp if resource else None
    return bool(made and since and made < since)
