"""``docs/move-with-a-standby.md``, step by step, with an unmanaged PostgreSQL."""

from __future__ import annotations

from collections.abc import Callable

import psycopg
import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually
from tests.support.servers.postgresql_server import Server, running_server
from tests.system.e2e.commands import command
from tests.system.e2e.role_secrets import secret

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes")]

REPLICATION = "of-replication"


def fill(server: Server) -> None:
    address = server.address()
    with psycopg.connect(
        host=address.host, port=address.port, user="postgres", password=address.password.reveal(), autocommit=True
    ) as old:
        old.execute("CREATE TABLE customer AS SELECT generate_series(1, 1000) AS number")
        old.execute(f"CREATE ROLE standby REPLICATION LOGIN PASSWORD '{REPLICATION}'")


def test_a_server_becomes_a_cluster(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster()
    with running_server(18, {"listen_addresses": shared.own_address}) as server:
        fill(server)
        secret(cluster, "postgres", server.address().password.reveal())
        secret(cluster, "standby", REPLICATION)
        standby = {"standby_host": server.host, "standby_port": str(server.port)}
        cluster.create(numberOfInstances=1, standby=standby, users={}, databases={})
        cluster.wait_settled(members=1)
        eventually(lambda: cluster.ask("SELECT count(*) FROM customer") == 1000, "everything is copied")
    assert "accepts writes" in command(shared, "promote", cluster.name)
    with cluster.connect() as session:
        session.execute("INSERT INTO customer VALUES (1001)")
    cluster.change(numberOfInstances=2)
    cluster.wait_settled(members=2)
