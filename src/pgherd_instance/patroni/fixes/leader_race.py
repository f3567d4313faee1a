"""A member takes the leader lock only in the state in which it found the lock free.

Patroni makes that write conditional on the last version of the lock that *any* of its threads has read. A request to
``GET /cluster`` reads the lock, too. If it arrives after another member has won the race, the condition then names the
winner's lock, and this member overwrites it. Both are promoted, and the commits of the winner are lost.

So each thread keeps the lock as it has read it, and the write depends on that.
"""

from __future__ import annotations

import copy
import threading
from collections.abc import Mapping
from typing import Any

from patroni.dcs.kubernetes import Kubernetes

RECORD = ("leader", "acquireTime", "ttl", "renewTime", "transitions")
"""The annotations that make up the lock."""


def install() -> None:
    """Patch Patroni before it starts."""
    read, acquire = Kubernetes._cluster_from_nodes, Kubernetes.attempt_to_acquire_leader
    this_thread, reading = threading.local(), threading.Lock()

    def read_and_keep(self: Any, group: str, nodes: Mapping[str, Any], pods: Any) -> Any:
        # One at a time: a thread that saw a new record with the old record's age would find the lock expired.
        with reading:
            cluster = read(self, group, nodes, pods)
        this_thread.lock = nodes.get(self.leader_path)
        return cluster

    def acquire_as_read(self: Any) -> bool:
        lock = getattr(this_thread, "lock", None)
        annotations = (lock and lock.metadata.annotations) or {}
        as_read = copy.copy(self)
        as_read._leader_resource_version = lock and lock.metadata.resource_version
        as_read._leader_observed_record = {name: annotations[name] for name in RECORD if name in annotations}
        return bool(acquire(as_read))

    Kubernetes._cluster_from_nodes = read_and_keep
    Kubernetes.attempt_to_acquire_leader = acquire_as_read
