"""etcd: a member takes the leader lock based on an outdated state

## What happens

1. A member finds the lock free, judges itself healthiest, and is then delayed. Another member takes the lock, leads,
   and releases it. The first member's `Ha.acquire_lock` still succeeds. Its promotion would discard the commits of the
   leader in between, even in synchronous mode.
2. A bootstrap ends with `take_leader`, which overwrites a lock that another member holds. That member remains a second
   primary until its next cycle.
3. `Etcd3._do_refresh_lease` skips a lease that is younger than `loop_wait`. A new lock can therefore expire up to
   `loop_wait` earlier than `ttl` seconds after its request.
4. No key says which member has created `initialize`. A member that has lost the answer cannot recognize the key as its
   own, and waits for itself.

## What should happen

A member gets the lock only if it is free and no member has led since the decision. It then lasts for `ttl` seconds.

## A possible fix

1. Make the attempt conditional on the versions of `sync`, `history` and `config` that the cycle has read. API version 3
   can do this in one transaction.
2. Let `take_leader` call `attempt_to_acquire_leader`.
3. Refresh the lease before each attempt.
4. Write the member's name in the transaction that creates `initialize`.
"""

from __future__ import annotations

import base64
import functools
import time
from types import SimpleNamespace
from typing import Any

from harness import Setting, main, until
from patroni.dcs import Cluster, get_dcs
from patroni.ha import Ha
from patroni.watchdog import Watchdog


def _members(setting: Setting, api: str) -> list[Any]:
    common = {"scope": setting.scope, "ttl": 600, "loop_wait": 300, "retry_timeout": 120}
    return [get_dcs({**common, api: {"hosts": [setting.etcd]}, "name": name}) for name in ("one", "other")]


def _acquire(dcs: Any, cluster: Cluster) -> bool:
    watchdog = Watchdog({"ttl": 30, "loop_wait": 10, "watchdog": {"mode": "off"}})
    daemon = SimpleNamespace(check_shutdown=lambda: None)
    ha = SimpleNamespace(patroni=daemon, dcs=dcs, cluster=cluster, set_is_leader=bool, watchdog=watchdog)
    return bool(Ha.acquire_lock(ha))


def a_late_member_misses_a_leader(setting: Setting, api: str) -> bool:
    late, other = _members(setting, api)
    free = late.get_cluster()
    assert _acquire(other, other.get_cluster())
    assert other.write_sync_state("other", None, 0)
    assert other.delete_leader(until(lambda: other.get_cluster().leader))
    return _acquire(late, free)


def a_bootstrap_overwrites_the_lock(setting: Setting, api: str) -> bool:
    one, other = _members(setting, api)
    assert _acquire(other, other.get_cluster())
    return bool(one.take_leader())


def the_lock_is_older_than_its_request(setting: Setting) -> bool:
    one, _ = _members(setting, "etcd3")
    asked = time.time()
    assert _acquire(one, one.get_cluster())
    return bool(one._last_lease_refresh < asked)


def a_bootstrap_has_no_owner(setting: Setting) -> bool:
    one, other = _members(setting, "etcd3")
    assert one.initialize()
    assert not other.initialize()
    keys = one._client.prefix(one.client_path(""))["kvs"]
    return all(base64.b64decode(key.get("value", "")) != b"one" for key in keys)


CASES = (
    *(
        functools.partial(case, api=api)
        for case in (a_late_member_misses_a_leader, a_bootstrap_overwrites_the_lock)
        for api in ("etcd", "etcd3")
    ),
    the_lock_is_older_than_its_request,
    a_bootstrap_has_no_owner,
)
NEEDS = ("--etcd",)

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
