"""Gives the keys in etcd the guarantees that Patroni's objects in Kubernetes have.

**The lock lasts for ``ttl`` seconds from the request.** The watchdog counts from there (``keepalive``). But the lock
lives on the member's lease, and ``Etcd3._do_refresh_lease`` skips a lease that is younger than ``loop_wait``. So each
attempt to take the lock refreshes it.

**A member takes the lock only in the state in which it judged itself fit.** etcd forgets a lock that was released. A
member that was frozen during the race would not notice that another one has led in between, and its promotion would
discard that leader's commits. So the attempt also depends on the keys that each new leader writes.

**A bootstrap overwrites no lock.** Patroni ends it with ``take_leader``, which writes the key without a condition. A
member that became the leader meanwhile would remain a second primary until its next cycle.

**The key of a bootstrap names its owner** (``bootstrap``).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from patroni.dcs import Cluster

from pgherd_instance.dcs.etcd_keys import ABSENT, Version2, Version3
from pgherd_instance.dcs.etcd_writes import EtcdWrites
from pgherd_instance.system.patching import Original, add, replace, wrap


def install() -> None:
    add("patroni.dcs.etcd.AbstractEtcd.as_read", {})
    wrap("patroni.dcs.etcd.Etcd.attempt_to_acquire_leader", _compare_first)
    wrap("patroni.dcs.etcd3.Etcd3.attempt_to_acquire_leader", _refresh_lease_first)
    replace("patroni.dcs.etcd3.Etcd3._do_attempt_to_acquire_leader", _acquire_in_one_transaction)
    wrap("patroni.dcs.etcd3.Etcd3.initialize", _initialize_with_owner)
    for client in ("patroni.dcs.etcd.Etcd", "patroni.dcs.etcd3.Etcd3"):
        replace(f"{client}.take_leader", lambda dcs: dcs.attempt_to_acquire_leader())


def acquire_as_read(acquire: Original, ha: Any) -> bool:
    ha.dcs.as_read = versions(ha.cluster)
    try:
        return bool(acquire(ha))
    finally:
        ha.dcs.as_read = {}


def _refresh_lease_first(attempt: Original, dcs: Any) -> bool:
    assert hasattr(dcs, "_last_lease_refresh")
    dcs._last_lease_refresh = 0
    return bool(attempt(dcs))


def _acquire_in_one_transaction(dcs: Any, _retry: Any) -> bool:
    return Version3(dcs).transaction({"leader": dcs._name}, {"leader": ABSENT, **dcs.as_read}, dcs._lease)


def _compare_first(attempt: Original, dcs: Any) -> bool:
    return Version2(dcs).change({}, dcs.as_read) and bool(attempt(dcs))


def _initialize_with_owner(initialize: Original, dcs: Any, create_new: bool = True, sysid: str = "") -> Any:
    return EtcdWrites(dcs, None).begin_bootstrap() if create_new and not sysid else initialize(dcs, create_new, sysid)


def versions(cluster: Cluster) -> Mapping[str, str]:
    """Return the versions of the keys that a promotion changes, and of the configuration, which has the pause."""
    keys = {"sync": cluster.sync, "history": cluster.history, "config": cluster.config}
    return {name: str(key.version) if key is not None and key.version else ABSENT for name, key in keys.items()}
