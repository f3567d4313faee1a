"""The pooler of a plain manifest changes nothing that SQL means, and its idle clients delay no maintenance."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any

import psycopg
import pytest

from tests.support.kube.operation_objects import ask, begin, ended
from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.platforms import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-session-pooling")]

SCHEMA = """
CREATE TABLE orders (tenant text PRIMARY KEY); INSERT INTO orders VALUES ('alice');
ALTER TABLE orders ENABLE ROW LEVEL SECURITY; GRANT SELECT ON orders TO shop;
CREATE POLICY own ON orders USING (tenant = current_setting('app.tenant', true))
"""
POOL = 40


def login(cluster: Cluster, **more: Any) -> psycopg.Connection[Any]:
    credentials = {"user": "shop", "password": cluster.password("shop"), "dbname": "shop"}
    return psycopg.connect(host=cluster.service_address("-pooler"), autocommit=True, **credentials | more)


def orders(client: psycopg.Connection[Any]) -> int:
    return len(client.execute("SELECT * FROM orders").fetchall())


def alice(cluster: Cluster) -> psycopg.Connection[Any]:
    client = login(cluster)
    client.execute("SET app.tenant = 'alice'")
    assert orders(client) == 1
    return client


def test_sessions_are_their_clients_own(new_cluster: Callable[[], Cluster]) -> None:
    cluster, postgresql = new_cluster(), {"version": "17", "parameters": {"wal_level": "logical"}}
    cluster.api.call("POST", cluster.resources, plain(cluster.name, enableConnectionPooler=True, postgresql=postgresql))
    cluster.wait_settled(members=2)
    eventually(lambda: cluster.ask("SELECT 1", cluster.service_address("-pooler"), user="shop", database="shop"), "up")
    with cluster.connect(database="shop") as client:
        client.execute(SCHEMA)

    with contextlib.ExitStack() as application:
        pool = [application.enter_context(alice(cluster)) for _ in range(POOL)]
        assert [orders(client) for client in pool] == [1] * POOL
    for _ in range(5):
        with login(cluster) as client:
            assert orders(client) == 0
    with pytest.raises(psycopg.OperationalError, match="unsupported startup parameter"):
        login(cluster, options="-c default_transaction_read_only=on")
    with pytest.raises(psycopg.OperationalError, match="no such user"):
        login(cluster, user="mistyped")

    def switch_over() -> None:
        assert ask(cluster, "Switchover", "planned")["phase"] == "Succeeded"

    def upgrade() -> None:
        begin(cluster, "Upgrade", "follows", to="18", strategy="logical")
        cluster.change(postgresql={**postgresql, "version": "18"})
        assert ended(cluster, "follows")["phase"] == "Succeeded"

    def replace_poolers() -> None:
        previous = {name for name in cluster.children("pods") if "-pooler-" in name}
        cluster.change(connectionPooler={"podLabels": {"tier": "pooler"}})
        eventually(lambda: previous.isdisjoint(cluster.children("pods")), "the pods end before their grace period")

    for maintain in (switch_over, upgrade, replace_poolers):
        with alice(cluster) as idle:
            maintain()
            with pytest.raises(psycopg.OperationalError):
                orders(idle)
        alice(cluster).close()
        cluster.wait_settled(members=2)
