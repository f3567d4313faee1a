"""Completes the move of a cluster to another store, which :mod:`pgherd.desired.store` has allowed.

Invariant: member 0 runs alone until it leads in the new store. A second member would either lead beside the old pod,
or create an empty database in the empty store.

Patroni's objects of the previous store are deleted afterwards. They would name an outdated leader, and outdated data if
the cluster ever moved back.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.names import PATRONI_SUFFIXES
from pgherd.desired.store_situation import has_arrived
from pgherd.facts.store import COPY_OF, MOVING
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import Delete, PatchObject, Step

_REASON = "the cluster has moved to another store"


def plan_previous_store(cluster: Cluster) -> Iterator[Step]:
    """Delete what the previous store has left in Kubernetes. The StatefulSet loses its mark after this."""
    observed, store = cluster.observed, cluster.context.store
    current, (namespace, name) = observed.statefulset, observed.key
    if current is None or MOVING not in current.metadata.annotations or store != observed.store:
        return
    if not has_arrived(observed):
        return
    for kind in ("ConfigMap", "Endpoints"):
        for view in filter(None, (observed.child(kind, f"{name}-{suffix}") for suffix in PATRONI_SUFFIXES)):
            if kind != store.objects or (store.is_etcd and COPY_OF not in view.metadata.annotations):
                yield Delete(
                    reason=_REASON, kind=kind, namespace=namespace, name=view.metadata.name, uid=view.metadata.uid
                )
    if store.objects != "Endpoints" and "Endpoints" in observed.held_locks:
        patch = {"metadata": {"annotations": {"leader": None}}}
        yield PatchObject(
            reason=_REASON, kind="Endpoints", namespace=namespace, name=name, patch=patch, what="remove the old lock"
        )
