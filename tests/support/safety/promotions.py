"""Checks Patroni's records in Kubernetes: was each new leader a good copy?

Invariant: a member leads only if it has every acknowledged row, and a cluster is never initialized twice. One watch can
check this, because a member first takes the leader key and only then updates ``sync`` and ``history`` (spec instance
2.1).

* With synchronous replication, the new leader was in ``sync`` when it was promoted. A standby cluster has no
  synchronous members, although Patroni leaves ``sync`` as it was before the demotion.
* Its timeline starts at most ``maximum_lag_on_failover`` behind the previous leader's last reported position.
* The system identifier changes only during a pause, as in an upgrade.

A manual failover overrides this. It first names the member in the key ``failover``.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

MAXIMUM_LAG = 32 << 20
"""The default lag limit of our manifests, in bytes."""


@dataclass
class Cluster:
    """The observed state of one cluster. Positions are bytes of WAL."""

    leader: str = ""
    """The last leader. It is kept when the key is released."""
    position: int = 0
    previous_position: int = 0
    synchronous: frozenset[str] = frozenset()
    identifier: str = ""
    identifiers: frozenset[str] = frozenset()
    """All system identifiers so far, because a user may return to data that a member kept."""
    chosen: str = ""
    promotions: int | None = None


class Promotions:
    """Reads objects in the order of their writes, and reports violations."""

    def __init__(self) -> None:
        self.clusters: dict[str, Cluster] = {}

    def see(self, name: str, annotations: Mapping[str, str], *, deleted: bool = False) -> list[str]:
        """Process one of Patroni's ConfigMaps or Endpoints. Other objects are ignored."""
        scope, _, part = name.rpartition("-")
        if part not in RULES:
            scope, part = name, "leader"  # an Endpoints object with the name of the cluster
        if deleted:
            if part == "config":
                self.clusters.pop(scope, None)
            return []
        if part == "leader" and "leader" not in annotations and scope not in self.clusters:
            return []
        cluster = self.clusters.setdefault(scope, Cluster())
        return [f"{scope}: {broken}" for broken in RULES[part](cluster, annotations)]

    def leader(self, scope: str) -> str:
        """Return the current or last leader, or "" if there was none."""
        return self.clusters[scope].leader if scope in self.clusters else ""

    def forget_order(self) -> None:
        """Forget positions and synchronous members, which may be stale after missed changes."""
        for cluster in self.clusters.values():
            cluster.synchronous, cluster.position, cluster.previous_position = frozenset(), 0, 0


def _leader(cluster: Cluster, annotations: Mapping[str, str]) -> Iterator[str]:
    leader = annotations.get("leader") or ""
    if leader and leader != cluster.leader:
        is_chosen = leader == cluster.chosen
        if cluster.synchronous and leader.lower() not in cluster.synchronous and not is_chosen:
            yield f"{leader} leads after {cluster.leader}, and only {sorted(cluster.synchronous)} had every commit"
        cluster.previous_position = 0 if is_chosen else cluster.position
        cluster.leader, cluster.chosen = leader, ""
    cluster.position = int(annotations.get("optime") or 0)


def _synchronous(cluster: Cluster, annotations: Mapping[str, str]) -> Iterator[str]:
    leader, standbys = annotations.get("leader") or "", annotations.get("sync_standby") or ""
    names = [leader, *standbys.split(",")] if leader else []
    cluster.synchronous = frozenset(name.strip().lower() for name in names if name.strip())
    yield from ()


def _failover(cluster: Cluster, annotations: Mapping[str, str]) -> Iterator[str]:
    """Record a manual failover, whose key is empty again before the member leads. A switchover does not count."""
    if member := annotations.get("member"):
        cluster.chosen = "" if annotations.get("leader") else member
    yield from ()


def _configuration(cluster: Cluster, annotations: Mapping[str, str]) -> Iterator[str]:
    dynamic = json.loads(annotations.get("config") or "{}")
    if dynamic.get("standby_cluster"):
        cluster.synchronous = frozenset()
    identifier = annotations.get("initialize") or ""
    known = identifier in ("", *cluster.identifiers) or not cluster.identifier
    if not known and not dynamic.get("pause"):
        yield f"its data {cluster.identifier} were replaced by others, {identifier}"
    cluster.identifier = identifier or cluster.identifier
    cluster.identifiers |= {cluster.identifier}
    history = json.loads(annotations.get("history") or "[]")
    if cluster.promotions is not None and len(history) > cluster.promotions:
        timeline, begin = history[-1][:2]
        missing = cluster.previous_position - begin
        if missing > int(dynamic.get("maximum_lag_on_failover") or MAXIMUM_LAG):
            yield f"{cluster.leader} leads on timeline {timeline + 1} without the last {missing} bytes of WAL"
        # The position is used up. After a rollback it belongs to other data, and would fail this leader's next start.
        cluster.previous_position = 0
    cluster.promotions = len(history)


RULES: Mapping[str, Callable[[Cluster, Mapping[str, str]], Iterator[str]]] = {
    "leader": _leader,
    "sync": _synchronous,
    "failover": _failover,
    "config": _configuration,
}
