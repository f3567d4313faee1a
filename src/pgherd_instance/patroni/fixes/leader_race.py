"""A member takes the leader lock only in the state in which it found the lock free.

``Kubernetes.attempt_to_acquire_leader`` reads the lock again, and takes it if it is free *now*. A member that was slow
or frozen during the race does not notice that another one has led in between. Its promotion discards that leader's
commits. Before 4.1.6, Patroni even overwrote a lock that was held, if a request to ``GET /cluster`` had just read it.

So each thread keeps the lock as it has read it, and takes it only if it is still the same.

After a pause of the API server that outlasts ``ttl``, the primary takes its own lock again, and can lose the race to
one of its own delayed requests. In failsafe mode, that counts as no answer, as in :mod:`.late_conflict`.
"""

from __future__ import annotations

import copy
import logging
import threading
from collections.abc import Mapping
from typing import Any

from patroni import global_config
from patroni.dcs.kubernetes import KubernetesError

from pgherd_instance.system.patching import Original, wrap

logger = logging.getLogger(__name__)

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
    lock = nodes.get(dcs.leader_path)
    annotations = (lock and lock.metadata.annotations) or {}
    _this_thread.record = {name: annotations[name] for name in RECORD if name in annotations}
    return cluster


def _acquire_as_read(acquire: Original, dcs: Any) -> bool:
    judged = getattr(_this_thread, "record", {})
    is_acquired = _acquire_if_unchanged(acquire, dcs, judged)
    if not is_acquired and judged.get("leader") == dcs._name and global_config.check_mode("failsafe_mode"):
        raise KubernetesError("this member's expired leader lock has changed; the next cycle reads it again")
    return is_acquired


def _acquire_if_unchanged(acquire: Original, dcs: Any, judged: Mapping[str, str]) -> bool:
    cluster = dcs.get_cluster()
    if _this_thread.record != judged:
        logger.info("not taking the leader lock, because it has changed during the race")
        return False
    # The write depends on the version that was just compared, whatever other threads read meanwhile.
    as_read = copy.copy(dcs)
    as_read.get_cluster = lambda: cluster
    as_read._leader_observed_record = judged
    return bool(acquire(as_read))
