"""The primary's slots and subscriptions, read from a real server and compared with the manifest."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import replace
from typing import Any

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.observe.replication import observe_replication
from pgherd.plan.slots import slot_conditions
from pgherd.plan.status.isolation import isolation_conditions
from pgherd.postgres.connection import Connection, connect
from pgherd_instance.postgres import remote_access, sessions
from pgherd_instance.replication import subscriptions
from tests.pgherd.plan.worlds import LEADER, REPLICA, make_cluster
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("replication")]

FEED = {"type": "logical", "database": "postgres", "plugin": "pgoutput"}
HOLDS = {"slots": {"current": ["feed"]}}
LOGICAL = {"postgresql": {"parameters": {"wal_level": "logical"}}}
CREATE = "SELECT pg_create_logical_replication_slot(%s, 'pgoutput', %s)"


@pytest.fixture(scope="module")
def logical() -> Iterator[Server]:
    with running_server(18, {"wal_level": "logical", "max_replication_slots": "4"}) as server:
        yield server


@pytest.fixture
async def client(logical: Server) -> AsyncIterator[Connection]:
    async with connect(logical.address()) as connection:
        yield connection
        await connection.execute(
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT temporary"
        )


async def read(server: Server, **around: Any) -> Observed:
    cluster = make_cluster([LEADER.but(tags=HOLDS), REPLICA.but(tags=HOLDS)], **around)
    found = await observe_replication(cluster.observed, cluster.context, server.address())
    return replace(cluster.observed, replication=found)


async def condition(server: Server, slot: Mapping[str, str], **around: Any) -> tuple[bool | None, str, str]:
    (found,) = slot_conditions(await read(server, spec={"patroni": {"slots": {"feed": slot}}}, **around), 0)
    return found.status, found.reason, found.message


async def test_a_logical_slot_needs_the_wal_level() -> None:
    with running_server(14) as server:
        status, reason, message = await condition(server, FEED)
    assert (status, reason) == (False, "SlotMissing")
    assert message.startswith("spec.patroni.slots.feed has no slot: logical decoding requires wal_level")
    assert "To fix: set spec.postgresql.parameters.wal_level to logical" in message


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"database": "shop"}, "database shop does not exist. To fix: add it to spec.databases"),
        ({"database": "template0"}, "database template0 accepts no connections"),
        ({"plugin": "wal3json"}, '"wal3json"'),
        ({"plugin": "hstore"}, "output plugin"),
        ({"type": "logic"}, "spec.patroni.slots.feed.type: is unknown"),
    ],
)
async def test_a_missing_prerequisite_is_named(logical: Server, change: Mapping[str, str], words: str) -> None:
    status, _, message = await condition(logical, {**FEED, **change})
    assert status is False
    assert words in message


@pytest.mark.parametrize("slot", [FEED, {"type": "physical"}])
async def test_all_slots_are_in_use(logical: Server, client: Connection, slot: Mapping[str, str]) -> None:
    async with connect(logical.address()) as other:
        await other.execute("SELECT pg_create_physical_replication_slot('s' || n) FROM generate_series(1, 4) n")
    assert "raise spec.postgresql.parameters.max_replication_slots" in (await condition(logical, slot))[2]


async def test_a_slot_is_awaited_until_it_exists(logical: Server, client: Connection) -> None:
    """The trial does not wait for open transactions."""
    async with client.transaction():
        await client.execute("SELECT txid_current()")
        assert (await condition(logical, FEED))[:2] == (None, "SlotPending")
    assert "use_slots is off" in (await condition(logical, FEED, dynamic={"postgresql": {"use_slots": False}}))[2]
    await client.execute(CREATE, ("feed", False))
    assert await condition(logical, FEED) == (True, "SlotsExist", "")
    lost = await condition(logical, FEED, dynamic={"lost_slots": {"feed": "noon", "removed": "dawn"}})
    assert lost[:2] == (False, "SlotLost")
    assert lost[2].endswith("--set lost_slots.feed=null")
    assert "another database or plugin" in (await condition(logical, {**FEED, "plugin": "test_decoding"}))[2]


async def test_a_stream_needs_its_custom_resource_definition(logical: Server) -> None:
    stream = {"applicationId": "app", "database": "postgres", "tables": {"outbox": {"eventType": "a"}}}
    (found,) = slot_conditions(await read(logical, spec={"streams": [stream]}, was={}), 0)
    assert found.status is False
    assert found.message.startswith("spec.streams[0] has no slot and no publication: the CRD FabricEventStream")


async def test_the_slot_of_a_client_is_named(logical: Server, client: Connection) -> None:
    assert slot_conditions(await read(logical, dynamic=LOGICAL), 0) == ()
    for name, temporary in (("debezium", False), ("brief", True), ("pgherd_upgrade_5", False)):
        await client.execute(CREATE, (name, temporary))
    (found,) = slot_conditions(await read(logical, dynamic=LOGICAL), 0)
    assert (found.status, found.reason) == (True, "SlotUndeclared")
    assert found.message.startswith("a failover loses the logical replication slot debezium. To")
    assert "spec.patroni.slots" in found.message


async def test_a_cluster_without_logical_slots_gets_no_login(logical: Server) -> None:
    assert (await read(logical)).replication is NOT_ASKED


async def test_a_disabled_subscription_is_listed_until_it_is_enabled(logical: Server, client: Connection) -> None:
    for name in ("orders", "own"):
        options = f"connect = false, slot_name = {name}_slot"
        await client.execute(f"CREATE SUBSCRIPTION {name} CONNECTION 'host=/none' PUBLICATION p WITH ({options})")
        if name == "orders":
            login = make_conninfo(host=logical.host, port=logical.port, dbname="postgres", user="postgres")
            subscriptions.disable(login, password=SUPERUSER_PASSWORD.reveal())
    (found,) = isolation_conditions(await read(logical, dynamic=LOGICAL), {})
    assert (found.status, found.reason) == (True, "TurnedOff")
    assert "no slot: orders in database postgres (the source uses the slot orders_slot). To start" in found.message

    await client.execute("ALTER SUBSCRIPTION orders SET (slot_name = 'new')")
    await client.execute("ALTER SUBSCRIPTION orders ENABLE")
    status = {"conditions": [{"type": "Isolated"}]}
    observed = await read(logical, status=status)
    assert observed.replication is not NOT_ASKED
    assert isolation_conditions(observed, status) == ()


def with_remote_access(server: Server) -> str:
    """Give the database shop four ways to the table orders in production. Return the superuser's login."""
    password = SUPERUSER_PASSWORD.reveal()
    login = make_conninfo(host=server.host, port=server.port, user="postgres", password=password)
    with sessions.connect(login, "postgres") as session:
        for name in ("production", "shop"):
            session.execute(f"CREATE DATABASE {name}")
    with sessions.connect(login, "production") as session:
        session.execute("CREATE TABLE orders AS SELECT 1 AS id")
    with sessions.connect(login, "shop") as session:
        session.execute(f"""
            CREATE SCHEMA "Far"; CREATE EXTENSION postgres_fdw SCHEMA "Far"; CREATE EXTENSION dblink;
            CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw
                OPTIONS (host '{server.host}', port '{server.port}', dbname 'production');
            CREATE USER MAPPING FOR PUBLIC SERVER far OPTIONS (user 'postgres', password $${password}$$);
            CREATE FOREIGN TABLE orders (id int) SERVER far;
            CREATE VIEW linked AS SELECT * FROM dblink('far', 'TABLE orders') AS (id int);
            CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql
                AS $$BEGIN PERFORM public.dblink_exec('far', 'INSERT INTO orders VALUES (2)'); END$$;
            CREATE EVENT TRIGGER audit ON ddl_command_start WHEN TAG IN ('CREATE FUNCTION') EXECUTE FUNCTION audit();
            ALTER EVENT TRIGGER audit ENABLE ALWAYS""")
    return login


@pytest.mark.parametrize("major", [12, 18])
async def test_remote_access_is_off_until_the_printed_statements_run(major: int) -> None:
    status = {"conditions": [{"type": "Isolated"}]}
    with running_server(major) as server:
        login = with_remote_access(server)
        with sessions.connect(login, "postgres") as session:
            session.execute("ALTER DATABASE shop ALLOW_CONNECTIONS false")
            remote_access.disable(login)
            remote_access.disable(login)  # as in a copy of the copy
            assert "shop" not in sessions.databases(session)
            closed = isolation_conditions(await read(server, status=status), status)
            session.execute("ALTER DATABASE shop ALLOW_CONNECTIONS true")
        (found,) = isolation_conditions(await read(server, status=status), status)
        assert closed == (found,)
        assert found.message.startswith("disabled in database shop: foreign tables of postgres_fdw, dblink. To")
        with sessions.connect(login, "shop") as session:
            for statement in ("DELETE FROM orders", "TABLE linked", "SELECT dblink_connect_u('far')"):
                with pytest.raises(psycopg.Error, match=r"has no handler|dblink is disabled"):
                    session.execute(statement)
            session.execute(found.message.partition("as a superuser: ")[2])
            assert session.execute("TABLE orders UNION ALL TABLE linked").fetchall() == [(1,), (1,)]
        assert isolation_conditions(await read(server, status=status), status) == ()


async def test_an_unused_physical_slot_is_named_without_an_alarm(logical: Server, client: Connection) -> None:
    await client.execute(
        "SELECT pg_create_physical_replication_slot(n, true) FROM unnest('{old,acid_demo_1}'::name[]) n"
    )
    for _ in range(5):
        await client.execute("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()")
    (found,) = slot_conditions(await read(logical, dynamic=LOGICAL), 0)
    assert (found.status, found.reason) == (True, "SlotUnused")
    assert found.message == "the physical slot old keeps WAL that no consumer is reading; see pgherd advise acid-demo"
