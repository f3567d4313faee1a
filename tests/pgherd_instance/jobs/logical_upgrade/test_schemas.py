"""A switch finds each change of the schema without a trigger, and carries owners and refreshes."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from psycopg.conninfo import make_conninfo

from pgherd_instance.config.environment import Role
from pgherd_instance.jobs.logical_upgrade import publisher, schemas
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system.errors import InstanceError
from pgjobs.cutover import ANY_CHANGES, changes_id
from tests.pgherd_instance.jobs.transfer.servers import connect, run
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server

pytestmark = pytest.mark.system

OLD, NEW = 16, 18
SHOP = """
GRANT CREATE ON SCHEMA public TO ann; GRANT CREATE ON DATABASE shop TO ann; SET ROLE ann;
CREATE SCHEMA sales; CREATE TYPE pair AS (a int, b int); CREATE TYPE mood AS ENUM ('ok'); CREATE DOMAIN small AS int;
CREATE TABLE orders (id serial PRIMARY KEY, price int CHECK (price > 0), buyer text);
CREATE TABLE empty (id int PRIMARY KEY);
INSERT INTO orders (price) VALUES (1); CREATE INDEX by_price ON orders (price); CREATE SEQUENCE tickets;
CREATE POLICY own ON orders USING (buyer = current_user); GRANT SELECT ON orders TO eve;
GRANT UPDATE (price) ON orders TO eve;
CREATE VIEW cheap AS SELECT id FROM orders WHERE price < 5; CREATE STATISTICS both_ ON id, price FROM orders;
CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'; CREATE PROCEDURE idle() LANGUAGE sql AS '';
CREATE AGGREGATE counted (*) (sfunc = int8inc, stype = int8, initcond = 0);
CREATE OPERATOR === (leftarg = int, rightarg = int, function = int4eq); CREATE COLLATION plain FROM "C";
CREATE TEXT SEARCH CONFIGURATION words (COPY = english); CREATE PUBLICATION theirs;
CREATE MATERIALIZED VIEW total AS SELECT count(*), current_setting('timezone') AS zone FROM orders;
CREATE UNIQUE INDEX ON total (count); CREATE MATERIALIZED VIEW doubled AS SELECT 2 * count FROM total;
CREATE MATERIALIZED VIEW yesterday AS SELECT count(*) FROM orders;
RESET ROLE; CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit(); ALTER EVENT TRIGGER audit ENABLE ALWAYS
"""
CHANGES = {
    "ALTER TABLE orders ENABLE ROW LEVEL SECURITY": "table public.orders was changed",
    "ALTER POLICY own ON orders USING (true)": "policy own on public.orders was changed",
    "CREATE OR REPLACE VIEW cheap AS SELECT id FROM orders WHERE price < 6": "view public.cheap was changed",
    "CREATE OR REPLACE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 2'": "function public.one() was changed",
    "CREATE UNIQUE INDEX once ON orders (buyer)": "index public.once was created",
    "DROP INDEX by_price; CREATE INDEX by_price ON orders (id)": "index public.by_price was changed",
    "DROP TABLE empty; CREATE TABLE empty (id int PRIMARY KEY); ALTER TABLE empty OWNER TO ann": (
        "table public.empty was changed"
    ),
    "REVOKE UPDATE (price) ON orders FROM eve": "table column public.orders.price was changed",
    "GRANT USAGE ON SCHEMA sales TO eve": "schema sales was changed",
    "REVOKE EXECUTE ON FUNCTION pg_sleep(float8) FROM PUBLIC": (
        "function pg_catalog.pg_sleep(double precision) was changed"
    ),
    "ALTER SEQUENCE tickets OWNED BY orders.price": "sequence public.tickets was changed",
    "ALTER TYPE mood ADD VALUE 'sad'": "type public.mood was changed",
    "ALTER EVENT TRIGGER audit DISABLE": "event trigger audit was changed",
    "DROP PUBLICATION theirs": "publication theirs was dropped",
    "CREATE VIEW later AS SELECT 1 AS one; COMMENT ON VIEW later IS 'new'": "view public.later was created",
    "SELECT pg_create_logical_replication_slot('theirs', 'pgoutput')": "replication slot theirs was created",
}
NO_CHANGES = (
    "TRUNCATE empty",
    "VACUUM (FULL, ANALYZE) orders, yesterday",
    "CREATE TEMP TABLE mine (id serial PRIMARY KEY)",
    "SELECT nextval('tickets')",
    "CREATE ROLE unused; DROP ROLE unused",
)


@dataclass(frozen=True)
class Versions:
    """Both servers have the same database ``shop``. The old one is recorded."""

    old: Server
    new: Server
    switch: schemas.Switch

    def compare(self) -> dict[str, schemas.Comparison]:
        return self.switch.compare(conninfo(self.old), is_serving=True)

    def refresh(self, seconds: float = 60) -> list[str]:
        refreshed: list[str] = []
        self.switch.refresh_views(conninfo(self.new), self.compare(), seconds, refreshed.append)
        return [name.split()[2] for name in refreshed]


def conninfo(server: Server) -> str:
    return make_conninfo(host=server.host, port=server.port, user="postgres", password=SUPERUSER_PASSWORD.reveal())


@pytest.fixture(scope="module")
def servers() -> Iterator[tuple[Server, Server]]:
    settings = {"wal_level": "logical", "timezone": "Asia/Tokyo"}
    with running_server(OLD, settings) as old, running_server(NEW) as new:
        for server in (old, new):
            run(server, "postgres", "CREATE ROLE ann; CREATE ROLE bob; CREATE ROLE eve")
        yield old, new


@pytest.fixture
def versions(servers: tuple[Server, Server], tmp_path: Path) -> Iterator[Versions]:
    for server in servers:
        run(server, "postgres", "CREATE DATABASE shop")
        run(server, "shop", SHOP)
    layout = InstanceLayout(tmp_path / "data", tmp_path, Role("postgres", ""))
    schemas.Record(layout, str(OLD)).take(conninfo(servers[0]))
    yield Versions(*servers, schemas.Switch(layout, str(OLD), str(NEW)))
    publisher.withdraw(conninfo(servers[0]))
    for server in servers:
        run(server, "postgres", "DROP DATABASE shop (FORCE)")


def test_each_change_is_named_and_stops_an_upgrade(versions: Versions) -> None:
    record, source = schemas.Record(versions.switch.layout, str(OLD)), conninfo(versions.old)
    expected = set()
    for statement, sentence in CHANGES.items():
        run(versions.old, "shop", statement)
        expected.add(f"database shop: {sentence}")
        # This stores the fingerprint, so the next change is found only if it has another one.
        with pytest.raises(InstanceError, match="the schema has changed since the new version was copied"):
            versions.compare()
        state = record.state("shop")
        assert state is not None
        assert {f"database shop: {change}" for change in state.changes} == expected
    run(versions.old, "template1", "CREATE SCHEMA everywhere")
    found = schemas.changes(record.compare(source, is_serving=True))
    run(versions.old, "template1", "DROP SCHEMA everywhere")
    assert set(found) == {*expected, "database template1: schema everywhere was created"}


def test_ordinary_work_needs_no_second_comparison(versions: Versions) -> None:
    publisher.publish(conninfo(versions.old), holds=True)
    before = versions.compare()["shop"]
    with connect(versions.old, "shop") as client:
        for statement in NO_CHANGES:
            client.execute(statement.encode())
        after = versions.compare()["shop"]
        assert (after.state.fingerprint, after.refreshed) == (before.state.fingerprint, {})
        client.execute("REINDEX TABLE CONCURRENTLY orders")
        assert schemas.changes(versions.compare()) == []


def test_reassigned_objects_get_their_owner(versions: Versions) -> None:
    owned = "SELECT count(*) FROM pg_shdepend WHERE deptype = 'o' AND refobjid = '{}'::regrole"
    objects = run(versions.new, "shop", owned.format("ann"))
    for old, new in (("ann", "bob"), ("bob", "ann")):  # the second follows a switch that has failed
        run(versions.old, "shop", f"REASSIGN OWNED BY {old} TO {new}")
        found = versions.compare()
        assert not found["shop"].refreshed
        versions.switch.copy_owners(conninfo(versions.new), found)
        assert run(versions.new, "shop", owned.format(old)) == [(0,)]
        assert run(versions.new, "shop", owned.format(new)) == objects
    later = schemas.Record(versions.switch.layout, str(NEW)).compare(conninfo(versions.new), is_serving=True)["shop"]
    assert (later.state.changes, later.state.owners) == ([], {})


def test_each_refresh_is_repeated_once(versions: Versions) -> None:
    for count, how in ((2, ""), (3, "CONCURRENTLY")):
        for server in (versions.old, versions.new):
            run(server, "shop", "INSERT INTO orders (price) VALUES (1)")
        run(versions.old, "shop", f"REFRESH MATERIALIZED VIEW {how} total; REFRESH MATERIALIZED VIEW doubled")
        assert versions.refresh() == ["public.total", "public.doubled"]
        assert run(versions.new, "shop", "SELECT * FROM total, doubled, yesterday") == [
            (count, "Asia/Tokyo", 2 * count, 1)
        ]
        assert versions.refresh() == []

    run(versions.old, "shop", "REFRESH MATERIALIZED VIEW yesterday")
    with connect(versions.new, "shop") as other, other.transaction():
        other.execute("LOCK orders")
        with pytest.raises(InstanceError, match=r"public\.yesterday of database shop was not refreshed"):
            versions.refresh(0.5)
    run(versions.old, "shop", "REFRESH MATERIALIZED VIEW yesterday WITH NO DATA")
    assert versions.refresh() == ["public.yesterday"]
    assert run(versions.new, "shop", "SELECT relispopulated FROM pg_class WHERE relname = 'yesterday'") == [(False,)]


def test_a_rollback_undoes_only_what_was_accepted(versions: Versions) -> None:
    layout, source = versions.switch.layout, conninfo(versions.new)
    back = schemas.Switch(layout, str(NEW), str(OLD))
    with pytest.raises(InstanceError, match="the schema was not recorded"):
        back.compare(source, is_serving=True)
    schemas.Record(layout, str(NEW)).take(source)
    run(versions.new, "shop", "CREATE SEQUENCE first")
    schemas.accept(layout, changes_id(["database shop: sequence public.first was created"]))
    back.compare(source, is_serving=True)
    run(versions.new, "shop", "CREATE SEQUENCE second")
    with pytest.raises(InstanceError, match=r"not accepted: .*sequence public\.second was created"):
        back.compare(source, is_serving=False)
    schemas.accept(layout, ANY_CHANGES)
    back.compare(source, is_serving=False)
