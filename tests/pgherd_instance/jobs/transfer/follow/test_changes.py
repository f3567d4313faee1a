"""DDL at the source copies at most the tables that it affects again."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from pgherd_instance.jobs.transfer.schema import definitions
from pgherd_instance.jobs.transfer.servers import sides
from tests.pgherd_instance.jobs.transfer.servers import Move, Shop, connect, managed, new_shop, run
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.long

BEFORE = """
CREATE TYPE mood AS ENUM ('sad');
CREATE TEXT SEARCH DICTIONARY words (TEMPLATE = simple);
CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE TABLE still (id int PRIMARY KEY, n int DEFAULT one()); INSERT INTO still VALUES (1);
CREATE INDEX of_still ON still (n); COMMENT ON TABLE still IS 'old'; GRANT SELECT, DELETE ON still TO master;
CREATE TABLE things (id serial PRIMARY KEY, feels mood, last int); INSERT INTO things VALUES (0, 'sad', 7);
CREATE TABLE links (id int PRIMARY KEY REFERENCES things); INSERT INTO links VALUES (0);
CREATE VIEW seen AS SELECT id, feels FROM things GROUP BY id; GRANT SELECT ON seen TO master;
CREATE TABLE parts (n int PRIMARY KEY, old int) PARTITION BY LIST (n); CREATE INDEX ON parts (n DESC);
CREATE TABLE parts_1 PARTITION OF parts FOR VALUES IN (1, 3); CREATE TABLE parts_2 PARTITION OF parts FOR VALUES IN (2);
INSERT INTO parts VALUES (1), (2);
"""
THINGS, PARTS = {"things"}, {"parts_1", "parts_2"}
CHANGES = {
    "new objects": (
        "CREATE TABLE parts_4 PARTITION OF parts FOR VALUES IN (4); INSERT INTO parts VALUES (4);"
        "CREATE TABLE later (n int PRIMARY KEY); INSERT INTO later VALUES (1)",
        set(),
    ),
    "no table": (
        "CREATE OR REPLACE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 2'; DROP INDEX of_still;"
        "COMMENT ON TABLE still IS NULL; REVOKE DELETE ON still FROM master; ALTER VIEW seen RENAME TO unseen",
        set(),
    ),
    "dictionary": ("ALTER TEXT SEARCH DICTIONARY words (STOPWORDS = english)", set()),
    "add column": ("ALTER TABLE things ADD m int DEFAULT 2; INSERT INTO things (m) VALUES (3)", THINGS),
    "rename column": (
        "INSERT INTO things (last) VALUES (1); ALTER TABLE things RENAME last TO other; UPDATE things SET other = 2",
        THINGS,
    ),
    "same column again": ("ALTER TABLE things DROP last, ADD last int", THINGS),
    "enum": ("ALTER TYPE mood ADD VALUE 'glad'; COMMIT; UPDATE things SET feels = 'glad'", THINGS),
    "rename table": (
        "UPDATE things SET last = 1; ALTER TABLE things RENAME TO items; UPDATE items SET last = 2",
        set(),
    ),
    "drop key": ("ALTER TABLE links DROP CONSTRAINT links_pkey; INSERT INTO links VALUES (0)", {"links"}),
    "drop partition": ("UPDATE parts_2 SET old = 1; DROP TABLE parts_2", set()),
    "detach partition": ("ALTER TABLE parts DETACH PARTITION parts_2", {"parts_2"}),
    "partitioned": (
        "UPDATE parts SET old = 1; ALTER TABLE parts DROP old, ADD new int; INSERT INTO parts VALUES (3, 3)",
        PARTS,
    ),
}
TABLES = "SELECT relname FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace"


@pytest.fixture(scope="module")
def service() -> Iterator[Server]:
    """The same version as the target, so that both print their definitions alike."""
    with managed(18) as server:
        yield server


def content(server: Server, database: str, query: str = "SELECT t::text FROM {} t ORDER BY 1") -> dict[str, object]:
    with connect(server, database) as session:
        names = [name for (name,) in session.execute(TABLES).fetchall()]
        return {name: session.execute(query.format(name).encode()).fetchall() for name in names}


def defined(server: sides.Server, database: str) -> dict[str, str]:
    with sides.Database(server, database).with_new_session() as it:
        return {entry.key: entry.statement for entry in definitions.dump(it)}


@pytest.mark.parametrize("change", CHANGES)
def test_only_the_affected_tables_are_copied_again(
    service: Server, local: Server, directory: Path, change: str
) -> None:
    statements, affected = CHANGES[change]
    move = Move.of(local, service, directory, shop := new_shop(service, BEFORE))
    move.reach("ready")
    first = "SELECT tableoid, min(xmin::text) FROM {} GROUP BY 1"
    before = content(local, shop, first)
    # The subscription stops, so that changes from before and after the DDL are on their way.
    ((name,),) = run(local, shop, f"SELECT subname FROM pg_subscription WHERE subname ~ '{move.request.id}'")
    run(local, shop, f"BEGIN READ WRITE; ALTER SUBSCRIPTION {name} DISABLE; END")
    run(service, shop, statements, "app")
    move.reach("switched", stage="switch")
    after, transfer = content(local, shop, first), move.transfer()
    assert {table for table in before.keys() & after.keys() if before[table] != after[table]} == affected
    assert content(local, shop) == content(service, shop)
    assert defined(transfer.target, shop) == defined(transfer.source, shop)
    move.reach("done", stage="confirm")


def test_a_table_changes_while_clients_write_to_it(service: Server, local: Server, directory: Path) -> None:
    shop, other = new_shop(service), new_shop(service)
    move = Move.of(local, service, directory, shop, f"{other}=renamed_{other}")
    with Shop(shop, service, local) as client:
        move.reach("ready")
        run(service, shop, "ALTER TABLE orders ADD remark text DEFAULT 'none'", "app")
        run(service, other, "TRUNCATE orders, accounts; INSERT INTO accounts VALUES (99, 0)", "app")
        client.progress()
        move.reach("switched", stage="switch")
        client.progress()
    client.assert_complete(local)
    assert not [report for report in move.reports if "started again" in report.message]
    assert run(local, f"renamed_{other}", "SELECT id FROM accounts") == [(99,)]
    move.reach("done", stage="confirm")


def test_changes_that_cannot_be_skipped_copy_the_database_again(
    service: Server, local: Server, directory: Path
) -> None:
    """One change has a column that exists neither before nor afterwards."""
    move = Move.of(local, service, directory, shop := new_shop(service))
    move.reach("ready")
    passing = "ALTER TABLE accounts ADD a int; UPDATE accounts SET a = 1; ALTER TABLE accounts RENAME a TO b"
    run(service, shop, passing, "app")
    move.reach("switched", stage="switch")
    assert "started again, because TABLE accounts in schema public has changed" in str(move.reports)
    assert content(local, shop) == content(service, shop)
    move.reach("done", stage="confirm")


def test_a_truncate_that_is_not_replicated_copies_the_table_again(
    service: Server, local: Server, directory: Path
) -> None:
    """The publication behaves as in PostgreSQL 10."""
    move = Move.of(local, service, directory, shop := new_shop(service))
    move.reach("ready")
    run(service, shop, f"ALTER PUBLICATION {move.request.name} SET (publish = 'insert, update, delete')")
    run(service, shop, "TRUNCATE orders, accounts; INSERT INTO accounts VALUES (1, 5)", "app")
    move.reach("switched", stage="switch")
    assert content(local, shop) == content(service, shop)
    move.reach("done", stage="confirm")
