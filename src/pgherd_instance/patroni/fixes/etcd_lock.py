"""Gives the keys in etcd the guarantees that Patroni's objects in Kubernetes have.

**The lock lasts for ``ttl`` seconds from the request.** The watchdog counts from there (``keepalive``). But the lock
lives on the member's lease, and Patroni does not refresh a lease that is younger than ``loop_wait``. So each attempt to
take the lock refreshes it.

**A member takes the lock only in the state in which it judged itself fit.** etcd forgets a lock that was released. A
member that was frozen during the race would not notice that another one has led in between, and its promotion would
discard that leader's commits. So the attempt also depends on the keys that each new leader writes.

**A bootstrap overwrites no lock,** and its key names its owner (``bootstrap``).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.dcs import Cluster
from patroni.dcs.etcd import Etcd
from patroni.dcs.etcd3 import Etcd3
from patroni.ha import Ha

from pgherd_instance.dcs.etcd_keys import ABSENT, Version2, Version3
from pgherd_instance.dcs.etcd_writes import EtcdWrites


def install() -> None:
    """Patch Patroni before it starts."""
    acquire, initialize = Ha.acquire_lock, Etcd3.initialize
    attempt_3, attempt_2 = Etcd3.attempt_to_acquire_leader, Etcd.attempt_to_acquire_leader

    def acquire_as_read(self: Any) -> bool:
        self.dcs.as_read = versions(self.cluster)
        try:
            return bool(acquire(self))
        finally:
            self.dcs.as_read = {}

    def with_fresh_lease(self: Any) -> bool:
        assert hasattr(self, "_last_lease_refresh")
        self._last_lease_refresh = 0
        return bool(attempt_3(self))

    def in_one_transaction(self: Any, _retry: Any) -> bool:
        return Version3(self).transaction({"leader": self._name}, {"leader": ABSENT, **self.as_read}, self._lease)

    def after_comparing(self: Any) -> bool:
        return Version2(self).change({}, self.as_read) and bool(attempt_2(self))

    def with_owner(self: Any, create_new: bool = True, sysid: str = "") -> Any:
        return (
            EtcdWrites(self, None).begin_bootstrap()
            if create_new and not sysid
            else initialize(self, create_new, sysid)
        )

    assert callable(Etcd3._do_attempt_to_acquire_leader)
    Ha.acquire_lock = acquire_as_read
    Etcd.as_read = Etcd3.as_read = {}
    Etcd3.attempt_to_acquire_leader = Etcd3.take_leader = with_fresh_lease
    Etcd3._do_attempt_to_acquire_leader = in_one_transaction
    Etcd.attempt_to_acquire_leader = Etcd.take_leader = after_comparing
    Etcd3.initialize = with_owner


def versions(cluster: Cluster) -> Mapping[str, str]:
    """Return the versions of the keys that a promotion changes, and of the configuration, which has the pause."""
    keys = {"sync": cluster.sync, "history": cluster.history, "config": cluster.config}
    return {name: str(key.version) if key is not None and key.version else ABSENT for name, key in keys.items()}
