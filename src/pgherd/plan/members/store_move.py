"""Completes the move of a cluster to another store, which :mod:`pgherd.desired.store` has allowed.

Invariant: member 0 runs alone until it leads in the new store. A second member would either lead beside the old pod,
or create an empty database in the empty store.

Patroni's objects of the previous store are deleted afterwards, because they would name an outdated leader. Other
operators and releases up to 0.3.0 left them behind. So the next store is emptied before the move: with its old
configuration, Patroni would drop every slot that was declared since.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from pgherd.desired.store_situation import has_arrived, was_moved
from pgherd.facts.objects.services import ENDPOINT_SLICE
from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import StateObject
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Delete, Step
from pgherd.plan.store_steps import ReleaseLock


def plan_previous_store(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Delete outdated state in Kubernetes, before the StatefulSet changes its store and before it loses its mark."""
    observed, store = cluster.observed, cluster.context.store
    if observed.statefulset is None:
        return
    yield from _removal_of_slices(observed)
    if store != observed.store:
        members = (observed.store_of(pod.metadata.name) for pod in observed.pods)
        in_use = [one for one in (observed.store, *members) if one is not None]
        yield from _removal(
            observed,
            lambda stored: stored.belongs_to(store) and not any(map(stored.belongs_to, in_use)),
            "the cluster moves to a store that has its state from an earlier time",
        )
    elif was_moved(observed) and has_arrived(observed):
        yield from _removal(
            observed, lambda stored: not stored.belongs_to(store), "the cluster has moved to another store"
        )


def _removal_of_slices(observed: Observed) -> Iterator[Step | Blocked]:
    """Stop the primary Service from leading to the old pod (:mod:`pgherd.observe.stale_slices`)."""
    if ENDPOINT_SLICE in observed.unread:
        problem = f"Service {observed.key.name} may still lead to the address of its old pod"
        fix = "let the operator list and delete endpointslices"
        yield Blocked("the end of the move", f"{problem}. To fix: {fix}", seconds=30, alarm=True, needs_user=True)
    namespace, reason = observed.key.namespace, "it has the address of the pod from before the move"
    for name, stale in observed.children.get(ENDPOINT_SLICE, {}).items():
        yield Delete(reason=reason, kind=ENDPOINT_SLICE, namespace=namespace, name=name, uid=stale.metadata.uid)


def _removal(observed: Observed, is_outdated: Callable[[StateObject], bool], reason: str) -> Iterator[Step]:
    namespace, state = observed.key.namespace, observed.known_state
    for stored in filter(is_outdated, state.objects):
        yield Delete(reason=reason, kind=stored.kind, namespace=namespace, name=stored.name, uid=stored.uid)
    # The primary Service still needs the object that has its address.
    for lock in state.locks:
        if lock.has_address and is_outdated(lock.stored_in):
            yield ReleaseLock(reason=reason, namespace=namespace, lock=lock, what="remove the old lock")
