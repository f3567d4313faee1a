"""Routine work on a plain cluster keeps the logical slots that clients have created."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from psycopg.conninfo import make_conninfo

from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.platforms import Platform, eventually
from tests.support.servers.postgresql_server import running_server
from tests.system.e2e.commands import command
from tests.system.inventory.servers import of_server

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes"), pytest.mark.xdist_group("e2e")]

CONSUME = """
SELECT array_agg(substring(data FROM 'content:(.*)')) FROM pg_logical_slot_get_changes('own', NULL, NULL)
WHERE data ~ '^message.* prefix: test,'
"""


def test_a_restart_and_a_switchover_keep_the_slots(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    """With three members, the candidate's restart makes the other replica synchronous."""
    cluster = new_cluster()
    server = {"version": "18", "parameters": {"wal_level": "logical"}}
    shared.api.call("POST", cluster.resources, plain(cluster.name, numberOfInstances=3, postgresql=server))
    cluster.wait_settled(members=3)
    cluster.ask("SELECT pg_create_logical_replication_slot('own', 'test_decoding')::text")
    with cluster.connect() as session:
        session.execute("CREATE TABLE orders (action text); CREATE PUBLICATION feed FOR TABLE orders")
    with running_server(18) as other, of_server(other).connect() as subscriber:
        login = make_conninfo(host=cluster.service_address(), user="postgres", password=cluster.password("postgres"))
        subscriber.execute("CREATE TABLE public.orders (action text)")
        subscriber.execute(f"CREATE SUBSCRIPTION feed CONNECTION $${login}$$ PUBLICATION feed WITH (copy_data = false)")
        for action in ("restart", "switchover"):
            primary = cluster.primary()
            cluster.ask(
                f"INSERT INTO orders VALUES ('{action}') RETURNING pg_logical_emit_message(true, 'test', action)"
            )
            command(shared, action, cluster.name)
            cluster.wait_settled(members=3)
            assert action == "restart" or cluster.primary() != primary
            assert eventually(lambda: cluster.ask(CONSUME), "the slot delivers") == [action]
        cluster.ask("INSERT INTO orders VALUES ('last') RETURNING action")
        received = "SELECT array_agg(action ORDER BY action) FROM public.orders"
        expected = (["last", "restart", "switchover"],)
        eventually(lambda: subscriber.execute(received).fetchone() == expected, "each row arrives once")
    eventually(lambda: "a failover loses" in cluster.condition("ReplicationSlots").get("message", ""), "the note")
    assert cluster.condition("ReplicationSlots")["status"] == "True"
