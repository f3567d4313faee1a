"""``fastFailover`` promotes a replica that was streaming, and otherwise waits for the primary."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import ON_KUBERNETES, Platform, eventually, platform
from tests.support.servers.etcd_server import etcd_server

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(ON_KUBERNETES, reason="staying_dead stops the kubelet, which must report the death"),
    pytest.mark.xdist_group("e2e-fast-failover"),
]

LONG_LOCK = {"ttl": 3600, "loop_wait": 1, "retry_timeout": 10, "synchronous_mode": False}
"""The lock outlasts the test, so only the operator can cause a failover."""


@pytest.fixture(params=["kubernetes", pytest.param("etcd", marks=pytest.mark.long)])
def place(request: pytest.FixtureRequest) -> Iterator[Platform]:
    with platform() as made, contextlib.ExitStack() as servers:
        made.operator.start()
        if request.param == "etcd":
            etcd = servers.enter_context(etcd_server(made.own_address))
            made.configure(etcd_host=etcd.host)
        yield made


def streams(cluster: Cluster, replica: str) -> bool:
    members = (cluster.patroni(replica) or {}).get("members", ())
    return any((member["name"], member["state"]) == (replica, "streaming") for member in members)


def test_two_primaries_die_in_a_row(place: Platform) -> None:
    """The first one returns before the second, and has none of its commits."""
    cluster = Cluster(place.api, "acid-fast").create(numberOfInstances=2, fastFailover=True, patroni=LONG_LOCK)
    cluster.wait_settled(members=2)
    first, (second,) = cluster.primary(), cluster.replicas()
    eventually(lambda: streams(cluster, second), f"{second} streams")

    with place.staying_dead(second):
        with place.staying_dead(first):
            place.kill_pod(first)
            eventually(lambda: cluster.writable(second), "the streaming replica is promoted")
            with cluster.connect(cluster.pods()[second]["status"]["podIP"]) as session:
                session.execute("CREATE TABLE orders AS SELECT generate_series(1, 899)")
            place.kill_pod(second)
        eventually(lambda: (cluster.patroni(first, "patroni") or {}).get("state") == "running", f"{first} runs again")

    eventually(lambda: cluster.writable(first) or cluster.writable(second), "there is a primary")
    assert cluster.ask("SELECT count(*) FROM orders") == 899
    eventually(lambda: cluster.condition("Degraded")["status"] == "False", "the status reports two healthy members")
    assert cluster.ask("SELECT count(*) FROM pg_stat_replication") == 1
