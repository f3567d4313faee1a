"""No publication of an import, an export, a logical upgrade or a way back makes the publisher reject writes."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
from psycopg import sql
from psycopg.conninfo import make_conninfo

from pgherd_instance.jobs.logical_upgrade import obstacles, publisher
from pgherd_instance.jobs.transfer.differences import store
from pgherd_instance.jobs.transfer.rows import publisher_guard, replication
from pgherd_instance.jobs.transfer.servers import sides, tables
from pgherd_instance.replication import publishable
from pgherd_instance.system.errors import InstanceError
from tests.pgherd_instance.jobs.transfer.servers import Move, cluster, connect, managed, new_shop, run, traces
from tests.support.host.polling import eventually
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server

pytestmark = pytest.mark.system

GENERATED = "g int GENERATED ALWAYS AS (n + 1) STORED"
FULL = "ALTER TABLE {t} REPLICA IDENTITY FULL"
BY_INDEX = "CREATE UNIQUE INDEX {t}_i ON {t} (n); ALTER TABLE {t} REPLICA IDENTITY USING INDEX {t}_i"
PARTITION = "PARTITION BY LIST (n); CREATE TABLE {t} PARTITION OF {t}_all DEFAULT"
REFUSED = {
    "bare": "CREATE TABLE {t} (n int)",
    "deferred": "CREATE TABLE {t} (n int PRIMARY KEY DEFERRABLE)",
    "generated_key": f"CREATE TABLE {{t}} (n int, {GENERATED} PRIMARY KEY)",
    "nothing": "CREATE TABLE {t} (n int PRIMARY KEY); ALTER TABLE {t} REPLICA IDENTITY NOTHING",
    "dropped_index": f"CREATE TABLE {{t}} (n int PRIMARY KEY); {BY_INDEX}; DROP INDEX {{t}}_i",
    "full_generated": f"CREATE TABLE {{t}} (n int PRIMARY KEY, {GENERATED}); {FULL}",
    "full_json": f"CREATE TABLE {{t}} (n int, j json); {FULL}",
    "full_domain": f"CREATE DOMAIN doc AS json; CREATE TABLE {{t}} (n int, j doc[]); {FULL}",
    "full_composite": f"CREATE TYPE place AS (at point); CREATE TABLE {{t}} (n int, p place); {FULL}",
    "full_deferred": f"CREATE TABLE {{t}} (n int PRIMARY KEY DEFERRABLE, j json); {FULL}",
    "deferred_part": f"CREATE TABLE {{t}}_all (n int PRIMARY KEY DEFERRABLE) {PARTITION}",
    "full_parent": f"CREATE TABLE {{t}}_all (n int) {PARTITION}; ALTER TABLE {{t}}_all REPLICA IDENTITY FULL",
}
ACCEPTED = {
    "keyed": f"CREATE TABLE {{t}} (n int PRIMARY KEY, j json, {GENERATED})",
    "included": f"CREATE TABLE {{t}} (n int, {GENERATED}, PRIMARY KEY (n) INCLUDE (g))",
    "indexed": f"CREATE TABLE {{t}} (n int NOT NULL); {BY_INDEX}",
    "full_plain": f"CREATE DOMAIN word AS text NOT NULL DEFAULT ''; CREATE TABLE {{t}} (n int, w word); {FULL}",
    "full_keyed": f"CREATE TABLE {{t}} (n int PRIMARY KEY, j json); {FULL}",
    "part": f"CREATE TABLE {{t}}_all (n int PRIMARY KEY) {PARTITION}",
}
MIGRATIONS = {
    "drop key": "ALTER TABLE keyed DROP CONSTRAINT keyed_pkey; UPDATE keyed SET n = 2",
    "drop index": "DROP INDEX indexed_i; DELETE FROM indexed",
    "generated column": f"ALTER TABLE full_plain ADD {GENERATED}; UPDATE full_plain SET n = 2",
    "through the parent": "ALTER TABLE part_all DROP CONSTRAINT part_all_pkey; UPDATE part_all SET n = 2",
    "new table": "CREATE TABLE later AS SELECT 1 AS n; UPDATE later SET n = 2",
}


def creating(*kinds: dict[str, str]) -> str:
    each = (f"{text}; INSERT INTO {{t}} (n) VALUES (1);".format(t=name) for one in kinds for name, text in one.items())
    return "".join(each)


@pytest.fixture(scope="module")
def primary() -> Iterator[Server]:
    with cluster() as server:
        yield server


@pytest.fixture
def conninfo(primary: Server) -> Iterator[str]:
    """The database ``shop`` exists, and is empty."""
    password = SUPERUSER_PASSWORD.reveal()
    reached = make_conninfo(host=primary.host, port=primary.port, user="postgres", password=password)
    run(primary, "postgres", "CREATE DATABASE shop OWNER app")
    yield reached
    publisher.withdraw(reached)
    run(primary, "postgres", "DROP DATABASE shop (FORCE)")


@contextlib.contextmanager
def publishing(conninfo: str) -> Iterator[sides.Database]:
    """Publish as a transfer does."""
    libpq = {key: str(value) for key, value in psycopg.conninfo.conninfo_to_dict(conninfo).items()}
    server = sides.Server(libpq, f"pgherd_transfer_{secrets.token_hex(4)}", Path())
    with sides.Database(server, "shop").with_new_session() as source:
        source.create_state()
        replication.publish(sides.Link(source, source))
        for table in tables.replicated(source):
            replication.add(source, table)
        yield source


def write_to_all(server: Server, database: str = "shop") -> None:
    run(server, database, "".join(f"UPDATE {name} SET n = n + 1;" for name in (*REFUSED, *ACCEPTED)), "app")


def test_a_transfer_and_an_upgrade_refuse_the_same_tables(primary: Server, conninfo: str) -> None:
    run(primary, "shop", creating(REFUSED, ACCEPTED), "app")
    found = [obstacle.problem for obstacle in obstacles.find(conninfo, 18)]
    assert sorted(problem.split()[2] for problem in found) == sorted(f"public.{name}" for name in REFUSED)
    assert traces(primary, "shop") == []
    with publishing(conninfo) as source:
        assert replication.published(source) == {f"public.{name}" for name in ACCEPTED}
        write_to_all(primary)


@pytest.mark.parametrize("holds", [True, False], ids=["forward", "way back"])
def test_an_upgrade_does_not_publish_a_table_that_appeared_after_its_check(
    primary: Server, conninfo: str, holds: bool
) -> None:
    run(primary, "shop", creating(REFUSED, ACCEPTED), "app")
    with pytest.raises(InstanceError, match=r"public\.bare of database shop .* To fix: "):
        publisher.publish(conninfo, holds=holds)
    assert traces(primary, "shop") == []
    write_to_all(primary)


def test_a_table_that_changed_after_it_was_read_is_not_published(primary: Server, conninfo: str) -> None:
    with publishing(conninfo) as source:
        run(primary, "shop", creating(ACCEPTED), "app")
        (table,) = (one for one in tables.replicated(source) if one.name == "public.keyed")
        run(primary, "shop", "ALTER TABLE keyed DROP CONSTRAINT keyed_pkey", "app")
        with pytest.raises(InstanceError, match=r"public\.keyed"):
            replication.add(source, table)
        run(primary, "shop", "DELETE FROM keyed", "app")


def test_the_trial_fires_no_trigger_and_ignores_what_other_publications_break(primary: Server, conninfo: str) -> None:
    """A sequence shows a call even after a rollback."""
    counted = """
    CREATE SEQUENCE calls; CREATE FUNCTION count_call() RETURNS trigger LANGUAGE plpgsql AS
      $$BEGIN PERFORM nextval('public.calls'); RETURN NULL; END$$;
    CREATE TRIGGER counted BEFORE UPDATE OR DELETE ON keyed EXECUTE FUNCTION count_call();
    CREATE PUBLICATION theirs FOR TABLE full_keyed (n)"""
    run(primary, "shop", creating(ACCEPTED) + counted, "app")
    assert list(obstacles.find(conninfo, 18)) == []
    with publishing(conninfo) as source:
        assert len(replication.published(source)) == len(ACCEPTED)
    assert run(primary, "shop", "SELECT is_called, (SELECT count(*) FROM keyed) FROM calls") == [(False, 1)]


@pytest.mark.parametrize("migration", MIGRATIONS)
def test_a_migration_runs_while_a_transfer_publishes(primary: Server, conninfo: str, migration: str) -> None:
    run(primary, "shop", creating(ACCEPTED), "app")
    with publishing(conninfo) as source:
        run(primary, "shop", MIGRATIONS[migration], "app")
        assert replication.published(source) == {table.name for table in tables.replicated(source)}
        replication.unpublish(source)
    assert run(primary, "shop", "TABLE pg_event_trigger") == []


def test_postgresql_decides_what_the_catalog_does_not_predict(primary: Server, conninfo: str) -> None:
    run(primary, "shop", creating(ACCEPTED), "app")
    filtered = sql.SQL("CREATE PUBLICATION filtered FOR TABLE public.keyed WHERE (j IS NULL)").format()
    with publisher.connected(conninfo, "shop") as server, server.transaction(force_rollback=True):
        ((oid,),) = server.execute("SELECT 'public.keyed'::regclass::oid").fetchall()
        assert publishable.problems(server) == []
        (problem,) = publishable.attempt(server, filtered, [oid])
    assert problem.reason.startswith("would reject writes if it were published (cannot ")


@pytest.mark.parametrize("migration", MIGRATIONS)
def test_a_migration_runs_after_an_upgrade_and_ends_its_way_back(
    primary: Server, conninfo: str, migration: str
) -> None:
    run(primary, "shop", creating(ACCEPTED), "app")
    publisher.publish(conninfo, holds=False)
    run(primary, "shop", "CREATE INDEX plain ON keyed (g); DROP INDEX plain; CREATE TEMP TABLE mine ()", "app")
    publisher.require_complete(conninfo)
    run(primary, "shop", MIGRATIONS[migration], "app")
    with pytest.raises(InstanceError, match="by app in database shop"):
        publisher.require_complete(conninfo)
    run(primary, "shop", "TRUNCATE pgherd_upgrade.changes")  # as a crash does
    with pytest.raises(InstanceError, match="database shop"):
        publisher.require_complete(conninfo)


def test_the_guard_withdraws_a_table_if_no_event_trigger_does(primary: Server, conninfo: str) -> None:
    run(primary, "shop", creating(ACCEPTED), "app")
    with publishing(conninfo) as source, connect(primary, "shop") as session:
        session.execute("SET session_replication_role = replica")
        session.execute(f"ALTER TABLE full_plain ADD {GENERATED}; DROP INDEX indexed_i".encode())
        replication.replace_slot(sides.Link(source, source))
        guard = publisher_guard.PublisherGuard(2**30)
        try:
            guard.watch([source])
            broken = {"public.full_plain", "public.indexed"}
            eventually(lambda: broken.isdisjoint(replication.published(source)), "the guard withdraws the tables")
        finally:
            guard.stop()
            replication.slots(source).drop()
        session.execute("UPDATE full_plain SET n = 2; DELETE FROM indexed")


@pytest.mark.long
def test_every_kind_of_table_moves_and_returns(local: Server, directory: Path) -> None:
    with managed(18) as service:
        shop = new_shop(service, creating(REFUSED, ACCEPTED))
        move = Move.of(local, service, directory, shop, way_back=True)
        move.reach("ready")
        # No statement can create a replica identity whose index is gone.
        (identity,) = [one for one in store.read(move.transfer()).differences if one.needs_acceptance]
        assert identity.object == "table public.dropped_index"
        write_to_all(service, shop)
        move.reach("switched", stage="switch", accepted=(identity.id,))
        write_to_all(local, shop)
        move.reach("done", stage="back")
        for name in (*REFUSED, *ACCEPTED):
            assert run(service, shop, f"SELECT n FROM {name}") == [(3,)], name
        assert traces(service, shop) == []
