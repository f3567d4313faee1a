"""Starts members with retained data before empty ones.

Invariant: no empty member starts while claims of an earlier cluster exist and Patroni has no state. Patroni bootstraps
an empty volume if there is neither a leader nor an ``initialize`` key, and both were deleted with the earlier cluster.
An empty member would therefore win against one that is still recovering. Clients would write to an empty database, and
the member with the data would refuse to start ("system ID mismatch").

A cluster with inherited keys in etcd was adopted together with its state, so there an empty member waits without help.
"""

from __future__ import annotations

from itertools import count, takewhile

from pgherd.plan.cluster import Cluster


def members_with_data_first(cluster: Cluster, current: int, desired: int) -> int:
    """Return how many members may exist now, while scaling up from ``current`` to ``desired``."""
    if cluster.context.store.has_inherited_keys or cluster.observed.leader is not None or is_initialized(cluster):
        return desired
    name = cluster.observed.key.name
    claims = {claim for claim, view in cluster.observed.claims.items() if not view.metadata.deleting}
    kept = sum(1 for _ in takewhile(lambda ordinal: f"pgdata-{name}-{ordinal}" in claims, count()))
    return max(current, kept) if 0 < kept < desired else desired


def is_initialized(cluster: Cluster) -> bool:
    """True if Patroni has stored the cluster's system identifier. The key is empty during bootstrap."""
    name = f"{cluster.observed.key.name}-config"
    states = [cluster.observed.child(kind, name) for kind in ("ConfigMap", "Endpoints")]
    return any(state is not None and state.metadata.annotations.get("initialize") for state in states)
