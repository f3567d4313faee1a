"""A member takes the leader lock only in the state in which it found the lock free.

``Kubernetes.attempt_to_acquire_leader`` makes that write conditional on the last version of the lock that *any* of
Patroni's threads has read. A request to ``GET /cluster`` reads the lock, too. If it arrives after another member has
won the race, the condition then names the winner's lock, and this member overwrites it. Both are promoted, and the
commits of the winner are lost.

So each thread keeps the lock as it has read it, and the write depends on that.
"""

from __future__ import annotations

import copy
import threading
from collections.abc import Mapping
from typing import Any

from pgherd_instance.system.patching import Original, wrap

RECORD = ("leader", "acquireTime", "ttl", "renewTime", "transitions")
"""The annotations that make up the lock."""


_this_thread, _reading = threading.local(), threading.Lock()


def install() -> None:
    wrap("patroni.dcs.kubernetes.Kubernetes._cluster_from_nodes", _read_and_keep)
    wrap("patroni.dcs.kubernetes.Kubernetes.attempt_to_acquire_leader", _acquire_as_read)


def _read_and_keep(read: Original, dcs: Any, group: str, nodes: Mapping[str, Any], pods: Any) -> Any:
    # One at a time: a thread that saw a new record with the old record's age would find the lock expired.
    with _reading:
        cluster = read(dcs, group, nodes, pods)
    _this_thread.lock = nodes.get(dcs.leader_path)
    return cluster


def _acquire_as_read(acquire: Original, dcs: Any) -> bool:
    lock = getattr(_this_thread, "lock", None)
    annotations = (lock and lock.metadata.annotations) or {}
    as_read = copy.copy(dcs)
    as_read._leader_resource_version = lock and lock.metadata.resource_version
    as_read._leader_observed_record = {name: annotations[name] for name in RECORD if name in annotations}
    return bool(acquire(as_read))
