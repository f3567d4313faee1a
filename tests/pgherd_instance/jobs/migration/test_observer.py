"""The verdicts of a rehearsal, compared with what real clients experience."""

from __future__ import annotations

import contextlib

import msgspec
import psycopg
import pytest

from pgdiagnosis.migration.advice import COMMIT_SOONER
from pgdiagnosis.migration.measurements import Measurements, Record
from pgdiagnosis.migration.verdicts import Verdict, judge_statements
from pgherd_instance.jobs.migration.observed_login import ObservedLogin
from pgjobs import Request
from pgjobs.migration import READ, STOP, MigrationSettings, role_of
from tests.pgherd_instance.jobs.migration.databases import server_of

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("migration-observer")]
USER = role_of("rehearsal")
NEVER = 10_000
"""A limit that no statement reaches, however busy the machine is."""
CLIENTS = (
    *(f"SELECT * FROM {table}" for table in ("customers", "orders", "events", "spare", "names", "totals")),
    *(f"INSERT INTO {table} VALUES (1, 1)" for table in ("events", "spare")),
    *(f"INSERT INTO {table} DEFAULT VALUES" for table in ("customers", "orders")),
    *(f"DELETE FROM {table}" for table in ("customers", "orders", "events", "spare")),
)
ON_TABLES = """\
ALTER TABLE orders ADD x int
ALTER TABLE orders ALTER n TYPE bigint
ALTER TABLE orders RENAME n TO m
ALTER TABLE orders ALTER n SET STATISTICS 500
ALTER TABLE orders SET (fillfactor = 90)
ALTER TABLE orders VALIDATE CONSTRAINT positive
ALTER TABLE spare ADD FOREIGN KEY (id) REFERENCES customers NOT VALID
ALTER TABLE events ATTACH PARTITION spare FOR VALUES IN (2)
ALTER TABLE events DETACH PARTITION events_1
CREATE TABLE events_3 PARTITION OF events FOR VALUES IN (3)
CREATE TABLE fresh (id int PRIMARY KEY)
CREATE TABLE fresh (customer int REFERENCES customers)
CREATE TABLE fresh AS SELECT * FROM orders
CREATE INDEX ON orders (total)
DROP INDEX orders_n
ALTER INDEX orders_n RENAME TO other
REINDEX INDEX orders_n
CLUSTER orders USING orders_n
TRUNCATE spare
LOCK orders IN SHARE MODE
DROP TABLE spare
ALTER SEQUENCE orders_id_seq INCREMENT 2
ALTER DOMAIN amount ADD CHECK (VALUE > 0)
CREATE OR REPLACE VIEW names AS SELECT name FROM customers WHERE id > 1
REFRESH MATERIALIZED VIEW totals
REFRESH MATERIALIZED VIEW CONCURRENTLY totals
CREATE TRIGGER t BEFORE UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()
ALTER TABLE orders ENABLE ROW LEVEL SECURITY
COMMENT ON TABLE orders IS 'LOCK them'
GRANT SELECT ON orders TO PUBLIC
ANALYZE orders
DO $$ BEGIN EXECUTE 'ALTER TABLE ' || 'orders ADD y int'; END $$
SELECT empty_spare()""".splitlines()
ON_ROWS = """\
UPDATE orders SET n = n + 1
DELETE FROM customers WHERE id = 1
SELECT * FROM orders FOR UPDATE
INSERT INTO orders (customer) VALUES (3)
INSERT INTO spare VALUES (5, 5)
INSERT INTO customers VALUES (1, 'x') ON CONFLICT (id) DO UPDATE SET name = 'y'
SELECT rename_all()
SELECT count(*) FROM orders""".splitlines()


def rehearsed(shop, max_wait, *messages):
    """Run the messages in one session. The answers pass through JSON, as they do on their way to the command line."""

    def ask(kind, form):
        return msgspec.json.decode(msgspec.json.encode(observing.answer(Request(kind=kind))), type=form)

    with contextlib.ExitStack() as stack:
        observing = ObservedLogin(server_of(shop), USER, MigrationSettings(database="shop"), stack)
        with shop.connect("tool", user=USER) as session:
            for message in messages:
                with contextlib.suppress(psycopg.Error):
                    session.execute(*((message.encode(),) if isinstance(message, str) else message), prepare=False)
        measured, records = ask(STOP, Measurements), []
        while batch := ask(READ, list[Record]):
            records += batch
    return judge_statements(records, measured, max_wait)


def blocks_a_client(shop, statement):
    """Run the statement, keep its transaction open, and let clients try. A lock that they meet never ends."""
    with shop.connect() as migration, shop.connect() as client:
        migration.execute(f"BEGIN; {statement}".encode())
        try:
            for one in CLIENTS:
                client.execute(f"BEGIN; SET LOCAL lock_timeout = 1; {one}; ROLLBACK".encode())
        except psycopg.errors.LockNotAvailable:
            return True
        finally:
            migration.execute("ROLLBACK")
    return False


def test_a_statement_is_harmless_exactly_if_no_client_waits_for_its_table_locks(shop):
    messages = [one for statement in ON_TABLES for one in ("BEGIN", statement, "ROLLBACK")]
    found = [one for one in rehearsed(shop, NEVER, *messages) if one.statement not in ("BEGIN", "ROLLBACK")]
    assert [one.error for one in found] == [""] * len(ON_TABLES)
    judged = {statement: one.verdict is not Verdict.HARMLESS for statement, one in zip(ON_TABLES, found, strict=True)}
    assert judged == {statement: blocks_a_client(shop, statement) for statement in ON_TABLES}


def test_a_lock_that_only_a_sample_could_show_is_never_harmless(shop):
    shop.sql("""
        CREATE TABLE chores AS SELECT 'LOCK TABLE orders' AS code;
        CREATE FUNCTION "do chore"() RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE (TABLE chores); RETURN 1; END';
        CREATE FUNCTION tidy() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM "do chore"(); RETURN NEW; END';
        CREATE TRIGGER tidy AFTER INSERT ON events_1 FOR EACH ROW EXECUTE FUNCTION tidy();
        CREATE VIEW innocent AS SELECT "do chore"();
        CREATE TABLE notes (done int DEFAULT "do chore"())""")
    statements = [
        "DO $$ BEGIN EXECUTE (SELECT code FROM chores); END $$",
        'SELECT "do chore"()',
        "INSERT INTO events VALUES (2, 1)",
        "TABLE innocent",
        "INSERT INTO notes DEFAULT VALUES",
    ]
    assert all(blocks_a_client(shop, statement) for statement in statements)
    found = rehearsed(shop, NEVER, *statements)
    assert [one.statement for one in found if one.error or one.verdict is Verdict.HARMLESS] == []
    plain = rehearsed(shop, NEVER, "TABLE events", "INSERT INTO spare VALUES (3, 3)", "DO $$ BEGIN PERFORM 1; END $$")
    assert {one.verdict for one in plain} == {Verdict.HARMLESS}


def test_a_lock_on_a_sequence_blocks_inserts_into_its_tables(shop):
    shop.sql("CREATE TABLE items (id int GENERATED ALWAYS AS IDENTITY)")
    found = rehearsed(shop, NEVER, "ALTER SEQUENCE orders_id_seq RESTART 900", "ALTER SEQUENCE items_id_seq RESTART")
    blocked = [[lock.table for lock in one.locks if lock.blocks == "inserts"] for one in found]
    assert blocked == [["app.orders"], ["app.items"]]


def test_rows_that_stay_locked_stall_exactly_if_a_client_waits_for_them(shop):
    messages = [one for statement in ON_ROWS for one in ("BEGIN", statement, "SELECT pg_sleep(0.5)", "ROLLBACK")]
    found = [
        one for one in rehearsed(shop, 0.2, *messages) if not one.statement.startswith(("BEGIN", "ROLL", "SELECT pg_"))
    ]
    judged = {statement: one.verdict is Verdict.STALLS for statement, one in zip(ON_ROWS, found, strict=True)}
    assert judged == {statement: blocks_a_client(shop, statement) for statement in ON_ROWS}


@pytest.mark.parametrize("as_one_message", [False, True])
def test_a_quick_statement_stalls_if_a_slow_one_follows(shop, as_one_message):
    statements = [
        "BEGIN",
        "ALTER TABLE orders ADD x text DEFAULT 'a;b'",
        "SELECT pg_sleep(1)",
        "CREATE TABLE fresh ()",
        "COMMIT",
    ]
    found = rehearsed(shop, 0.4, *([";\n".join(statements)] if as_one_message else statements))
    _, alter, sleep, create, _ = found
    assert (alter.verdict, alter.statement) == (Verdict.STALLS, "ALTER TABLE orders ADD x text DEFAULT $1")
    assert [(lock.table, lock.blocks, lock.seconds >= 1) for lock in alter.locks] == [
        ("app.orders", "reads and writes", True)
    ]
    assert (sleep.verdict, sleep.seconds > 0.99, create.locks) == (Verdict.PROLONGS, True, ())
    assert alter.advice == COMMIT_SOONER or alter.seconds > 0.25


def test_rewrites_scans_rows_and_sizes_are_reported(shop):
    shop.sql("INSERT INTO spare SELECT g, 2 FROM generate_series(1, 200000) AS g")
    rewrite, scan, update, vacuum, build = rehearsed(
        shop,
        0.04,
        "ALTER TABLE spare ALTER id TYPE bigint",
        "ALTER TABLE spare ALTER id SET NOT NULL",
        ("UPDATE spare SET day = %s", [3]),
        "VACUUM FULL spare",
        "CREATE INDEX CONCURRENTLY ON spare (id)",
    )
    assert (rewrite.verdict, rewrite.rewrites, rewrite.scans) == (Verdict.STALLS, ("app.spare",), ())
    assert "a column of the new type" in rewrite.advice
    assert (scan.rewrites, scan.scans) == ((), ("app.spare",))
    assert ([lock.rows for lock in update.locks], "batches" in update.advice) == ([200001], True)
    assert min(update.wal, update.disk) > 2**20
    assert (vacuum.verdict, vacuum.rewrites) == (Verdict.STALLS, ("app.spare",))
    assert (build.verdict, build.scans) == (Verdict.HARMLESS, ("app.spare",))


def test_new_tables_and_those_of_tools_do_not_count_and_errors_are_shown(shop):
    shop.sql("CREATE TABLE alembic_version AS SELECT 1 AS number")
    statements = ["CREATE TABLE fresh (id int)", "ALTER TABLE fresh ADD x int", "UPDATE alembic_version SET number = 2"]
    found = rehearsed(shop, 0.1, "BEGIN", *statements, "SELECT pg_sleep(0.3)", "COMMIT", "ALTER TABEL orders")
    assert {one.verdict for one in found} == {Verdict.HARMLESS}
    assert [one.error for one in found if one.error] == ['syntax error at or near "TABEL"']


def test_the_clone_reaches_no_other_server(shop):
    login = f"host={shop.folder} port={shop.port} dbname=shop user=postgres"
    shop.sql(
        "SET search_path = app; CREATE EXTENSION dblink; CREATE EXTENSION postgres_fdw",
        f"CREATE SERVER away FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '{shop.folder}', port '{shop.port}')",
        "CREATE FOREIGN TABLE remote (id int) SERVER away; GRANT ALL ON remote TO shop",
        user="postgres",
    )
    found = rehearsed(shop, NEVER, "DELETE FROM remote", f"SELECT dblink_exec('{login}', 'DELETE FROM app.spare')")
    assert ["has no handler" in found[0].error, "dblink is disabled" in found[1].error] == [True, True]
