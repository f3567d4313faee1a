"""The guarantees of the keys in etcd, with Patroni's real client."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.support.servers.etcd_server import Etcd, etcd_server

# Patroni's watches never end, so the members run in a process of their own.
CASES = """
import json, sys, time
from types import SimpleNamespace
import patroni.postgresql
from patroni.dcs import get_dcs
from patroni.ha import Ha
from pgherd_instance.patroni.fixes import etcd_lock
from pgherd_instance.dcs.writes import writes_of

host, mode = sys.argv[1:]
if mode == "patched":
    etcd_lock.install()

def members(case, api):
    common = {"scope": f"{mode}-{case}", "ttl": 600, "loop_wait": 300, "retry_timeout": 120}
    return [get_dcs({**common, api: {"hosts": [host]}, "name": name}) for name in ("one", "other")]

def acquire(dcs, cluster):
    return bool(Ha.acquire_lock(SimpleNamespace(dcs=dcs, cluster=cluster, set_is_leader=bool)))

def read(dcs, is_current):
    while not is_current(cluster := dcs.get_cluster()):
        time.sleep(0.02)
    return cluster

def a_late_member_misses_a_leader(api):
    late, other = members("late", api)
    free = late.get_cluster()
    assert acquire(other, other.get_cluster()) and other.write_sync_state("other", None, 0)
    assert other.delete_leader(read(other, lambda cluster: cluster.leader).leader)
    return acquire(late, free)

def a_bootstrap_overwrites_the_lock(api):
    one, other = members("bootstrap", api)
    assert acquire(other, other.get_cluster())
    return bool(one.take_leader())

def the_lock_is_older_than_its_request(api):
    one, _ = members("lease", api)
    asked = time.time()
    assert acquire(one, one.get_cluster())
    return one._last_lease_refresh < asked

def a_bootstrap_has_no_owner(api):
    one, other = members("owner", api)
    assert one.initialize() and not other.initialize()
    assert writes_of(other, {}).own_bootstrap() is None
    if (version := writes_of(one, {}).own_bootstrap()) is None:
        return True
    writes_of(one, {}).release_bootstrap(version)
    assert other.initialize()
    writes_of(one, {}).release_bootstrap(version)
    return writes_of(other, {}).own_bootstrap() is None

def an_upgrade_misses_the_end_of_the_pause(api):
    one, other = members("pause", api)
    assert one.initialize(sysid="1") and one.set_config_value('{"pause": true}')
    paused = read(one, lambda cluster: cluster.config and cluster.initialize)
    assert other.set_config_value("{}")
    if mode != "patched":
        return bool(one.initialize(create_new=False, sysid="2"))
    missed = writes_of(one, {}).identify(paused, "2")
    assert writes_of(one, {}).identify(read(one, lambda cluster: not cluster.config.data), "2")
    return missed

both = (a_late_member_misses_a_leader, a_bootstrap_overwrites_the_lock, an_upgrade_misses_the_end_of_the_pause)
cases = {"etcd": both, "etcd3": (*both, the_lock_is_older_than_its_request, a_bootstrap_has_no_owner)}
print(json.dumps({f"{api}: {case.__name__}": case(api) for api in cases for case in cases[api]}))
"""


@pytest.fixture(scope="module")
def etcd() -> Iterator[Etcd]:
    with etcd_server(v2=True) as server:
        yield server


@pytest.mark.parametrize(("mode", "happens"), [("patched", False), ("original", True)])
def test_no_member_acts_on_an_outdated_state(etcd: Etcd, mode: str, *, happens: bool) -> None:
    """A patch can go once its case no longer happens with the original."""
    command = [sys.executable, "-c", CASES, etcd.host, mode]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stderr
    outcomes = json.loads(done.stdout)
    assert (len(outcomes), outcomes) == (8, dict.fromkeys(outcomes, happens))
