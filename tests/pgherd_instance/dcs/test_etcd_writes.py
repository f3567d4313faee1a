"""Our conditional writes to etcd, with Patroni's real client."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.support.servers.etcd_server import etcd_server

pytestmark = pytest.mark.system

# Patroni's watches never end, so the members run in a process of their own.
END_OF_THE_PAUSE = """
import sys, time
from patroni.dcs import get_dcs
from pgherd_instance.dcs.writes import writes_of
from tests.support.host.polling import eventually

def read(dcs, is_current):
    (cluster,) = eventually(lambda: list(filter(is_current, [dcs.get_cluster()])), "the client sees the write")
    return cluster

for api in ("etcd", "etcd3"):
    common = {"scope": "pause", "ttl": 600, "loop_wait": 300, "retry_timeout": 120, api: {"hosts": [sys.argv[1]]}}
    one, other = (get_dcs({**common, "name": name}) for name in ("one", "other"))
    assert one.initialize(sysid="1") and one.set_config_value('{"pause": true}')
    paused = read(one, lambda cluster: cluster.config and cluster.initialize)
    assert other.set_config_value("{}")
    assert not writes_of(one, {}).identify(paused, "2")
    assert writes_of(one, {}).identify(read(one, lambda cluster: not cluster.config.data), "2")
    one.write_status({"optime": 900, "slots": {"feed": 3}})
    assert writes_of(one, {}).set_position(7)
    assert read(other, lambda cluster: cluster.status.last_lsn == 7).status.slots == {"feed": 3}
    assert one.initialize(create_new=False, sysid="3"), "Patroni's own write has no condition"
"""
OWN_BOOTSTRAP = """
common = {"scope": "new", "ttl": 600, "loop_wait": 300, "retry_timeout": 120, "etcd3": {"hosts": [sys.argv[1]]}}
one, other = (writes_of(get_dcs({**common, "name": name}), {}) for name in ("one", "other"))
assert one.begin_bootstrap() and not other.begin_bootstrap()
assert other.own_bootstrap() is None
version = one.own_bootstrap()
one.release_bootstrap(version)
assert other.begin_bootstrap()
one.release_bootstrap(version)
assert other.own_bootstrap() is not None, "a repeated release leaves the key of another member"
"""


def test_a_write_misses_neither_the_end_of_the_pause_nor_another_bootstrap() -> None:
    with etcd_server(v2=True) as etcd:
        command = [sys.executable, "-c", END_OF_THE_PAUSE + OWN_BOOTSTRAP, etcd.host]
        done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stderr
