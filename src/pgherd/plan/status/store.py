"""Finds the members that cannot use etcd, for the condition ``Degraded``."""

from __future__ import annotations

from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgjobs.keys import STORE_ERROR


def store_outage(observed: Observed) -> str:
    """Describe which members cannot use etcd, and why; empty if all can.

    Spilo reports no cause. Its members still answer for themselves, but none can describe the cluster.
    """
    store = observed.store
    if store is None or not store.is_etcd:
        return ""
    members = [one for one in observed.instances if not one.terminating and not one.lost]
    causes = {one.name: one.annotations[STORE_ERROR] for one in members if STORE_ERROR in one.annotations}
    if not causes and isinstance(observed.patroni, Unknown):
        causes = {one.name: "Patroni cannot read the cluster's state" for one in members if one.status is not None}
    if not causes:
        return ""
    effect = ". No failover is possible until it answers" if len(causes) == len(members) else ""
    return f"{store} is unreachable from {', '.join(causes)}: {min(causes.values()).rstrip('.')}{effect}"
