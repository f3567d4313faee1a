"""Decides which members of a stopped cluster may start, from the marks on their volumes.

Invariant: no member starts that could win against a volume with newer rows.

* If no other member responds, Patroni promotes any member within ``maximum_lag_on_failover``, and the others discard
  the rows that it lacks. So if member 0 is marked as the newest, it starts alone until it leads.
* A StatefulSet can run only member 0 alone. If another volume is marked or that of member 0 is missing, and Patroni has
  no state, no member starts until the user decides.
* Members on volumes without a mark start together. Any of them may be the newest, and Patroni compares those that are
  up.
* Empty members start last. Patroni bootstraps an empty volume if there is neither a leader nor a system identifier, and
  both were deleted with the earlier cluster. Clients would write to an empty database, and the member with the data
  would refuse to start ("system ID mismatch").
"""

from __future__ import annotations

from pgherd.plan.cluster import Cluster


def starts_alone(cluster: Cluster) -> bool:
    """True if member 0 must become the leader before other members start."""
    leader = cluster.observed.leader
    return cluster.observed.volumes.first_to_start().is_newest and (leader is None or not leader.is_healthy)


def members_with_data_first(cluster: Cluster, current: int, desired: int) -> int:
    """Return how many members may exist now, while scaling up from ``current`` to ``desired``."""
    if _has_state(cluster) or cluster.observed.leader is not None:
        return desired
    first = cluster.observed.volumes.first_to_start().count
    return max(current, first) if 0 < first < desired else desired


def why_not_start(cluster: Cluster) -> str:
    """Return why no member may start on the existing volumes; empty if they may or are already running."""
    if _has_state(cluster) or cluster.observed.instances:
        return ""
    return cluster.observed.volumes.first_to_start().refusal


def _has_state(cluster: Cluster) -> bool:
    """True if Patroni knows the data. A cluster with inherited keys in etcd was adopted together with its state."""
    return cluster.context.store.has_inherited_keys or cluster.observed.known_state.is_initialized
