"""Members act on an outdated state of etcd."""

from __future__ import annotations

import functools
import time
from types import SimpleNamespace
from typing import Any

from patroni.dcs import Cluster, get_dcs
from patroni.ha import Ha
from patroni.watchdog import Watchdog

from pgherd_instance.dcs.writes import writes_of
from tests.pgherd_instance.patroni.fixes.setting import Setting, until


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
    assert writes_of(other, {}).own_bootstrap() is None
    if (version := writes_of(one, {}).own_bootstrap()) is None:
        return True
    writes_of(one, {}).release_bootstrap(version)
    assert other.initialize()
    writes_of(one, {}).release_bootstrap(version)
    return writes_of(other, {}).own_bootstrap() is None


CASES = (
    *(
        functools.partial(case, api=api)
        for case in (a_late_member_misses_a_leader, a_bootstrap_overwrites_the_lock)
        for api in ("etcd", "etcd3")
    ),
    the_lock_is_older_than_its_request,
    a_bootstrap_has_no_owner,
)
