"""Completes the move of a cluster to another store, which :mod:`pgherd.desired.store` has allowed.

Invariant: member 0 runs alone until it leads in the new store. A second member would either lead beside the old pod,
or create an empty database in the empty store.

Patroni's objects of the previous store are deleted afterwards. They would name an outdated leader, and outdated data if
the cluster ever moved back.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.store_situation import has_arrived
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import Delete, Step
from pgherd.plan.store_steps import ReleaseLock
from pgjobs.keys import STORE_MOVING

_REASON = "the cluster has moved to another store"


def plan_previous_store(cluster: Cluster) -> Iterator[Step]:
    """Delete what the previous store has left in Kubernetes. The StatefulSet loses its mark after this."""
    observed, store = cluster.observed, cluster.context.store
    current, namespace = observed.statefulset, observed.key.namespace
    if current is None or STORE_MOVING not in current.metadata.annotations or store != observed.store:
        return
    if not has_arrived(observed):
        return
    for stored in observed.known_state.objects:
        if not stored.belongs_to(store):
            yield Delete(reason=_REASON, kind=stored.kind, namespace=namespace, name=stored.name, uid=stored.uid)
    # The primary Service still needs the object that has its address.
    for lock in observed.known_state.locks:
        if lock.has_address and not lock.stored_in.belongs_to(store):
            yield ReleaseLock(reason=_REASON, namespace=namespace, lock=lock, what="remove the old lock")
