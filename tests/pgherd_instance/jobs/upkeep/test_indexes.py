"""Data that Spilo wrote with its old locales meets today's sort order."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import cast

import psycopg
import pytest

from pgherd.act.access import run_access_step
from pgherd.act.tenants import run_tenant_step
from pgherd.errors import DatabaseError
from pgherd.facts.databases.ownership import TenantRecord
from pgherd.facts.key import Key
from pgherd.kube.client import Kube
from pgherd.plan.databases.access_steps import OpenDatabase
from pgherd.plan.tenants.steps import OpenPrivately
from pgherd.postgres.connection import connect
from pgherd.postgres.needs import read_needs
from pgherd_instance.jobs.copy import restored_data
from pgherd_instance.jobs.upkeep.repair import Repair
from pgherd_instance.postgres import closed_databases, gate, order_record, sessions, statistics
from tests.pgherd_instance.queries import conninfo, rows
from tests.support.host.polling import eventually
from tests.support.servers.postgresql_server import Server
from tests.support.servers.spilo import CODES, MISSED_CODES, REPEATED_CODES, promoted_copy, running_spilo

pytestmark = pytest.mark.system

SCHEMA = """
CREATE EXTENSION pg_trgm;
CREATE INDEX "100% json" ON codes (((('"' || code || '"')::jsonb)));
CREATE INDEX arrays ON codes USING gin ((ARRAY[code]));
CREATE INDEX trigrams ON codes USING gin (code gin_trgm_ops);
CREATE INDEX digits ON codes (left(code, 2));
CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'no DDL'; END$$;
CREATE EVENT TRIGGER frozen ON ddl_command_start WHEN TAG IN ('CREATE FUNCTION') EXECUTE FUNCTION refuse();
ALTER EVENT TRIGGER frozen ENABLE ALWAYS;
"""
REBUILT = "SELECT relname FROM pg_class WHERE relkind = 'i' AND oid >= 16384 AND relfilenode > 'refuse'::regproc"
INVALID = "SELECT 1 FROM pg_index WHERE NOT indisvalid"


@pytest.fixture(scope="module", params=[15, *(pytest.param(major, marks=pytest.mark.long) for major in (12, 14, 18))])
def spilo(request: pytest.FixtureRequest) -> Iterator[Server]:
    with running_spilo(request.param, old_locales=True) as server:
        rows(server, f"{CODES}; {SCHEMA}", "shop")
        yield server


@pytest.fixture
def moved(spilo: Server) -> Iterator[Server]:
    with promoted_copy(spilo) as server:
        yield server


def repaired(server: Server) -> Repair:
    repair = Repair(conninfo(server), is_foreign=True)
    repair.b_trees()
    repair.finish()
    return repair


def test_a_restore_rebuilds_only_what_is_out_of_order(moved: Server, tmp_path: Path) -> None:
    assert rows(moved, MISSED_CODES, "shop") != [(0,)]
    rows(moved, "ALTER DATABASE shop SET default_transaction_read_only = on")
    restored_data.prepare(conninfo(moved), tmp_path / "data", replaces_source=True)
    assert rows(moved, MISSED_CODES, "shop") == [(0,)]
    assert sorted(rows(moved, REBUILT, "shop")) == [("100% json",), ("codes_pkey",)]
    assert not gate.is_closed(tmp_path / "data")
    assert repaired(moved).rebuilt == 1
    assert ("arrays",) in rows(moved, REBUILT, "shop")


def test_a_restore_in_the_same_order_only_records_it(spilo: Server, tmp_path: Path) -> None:
    with promoted_copy(spilo, old_locales=True) as server:
        assert {order.is_recorded for order in asyncio.run(read_needs(server.address())).orders} == {False}
        restored_data.prepare(conninfo(server), tmp_path / "data")
        assert {order.is_recorded for order in asyncio.run(read_needs(server.address())).orders} == {True}
        assert not Repair(conninfo(server), is_foreign=True).at_risk
        assert repaired(server).succeeded
        assert rows(server, REBUILT, "shop") == []
        with promoted_copy(server) as unchecked_image:
            at_risk = Repair(conninfo(unchecked_image), is_foreign=False).at_risk
    assert at_risk == {"shop": ["index public.codes_pkey: not checked"]}


@pytest.mark.parametrize("replaces_source", [True, False], ids=["recovery", "clone"])
def test_a_copy_with_a_matching_record_leaves_the_check_to_the_primary(moved, tmp_path, replaces_source):
    """The record is wrong here, so the rebuilt indexes show when the check runs."""
    with sessions.connect(conninfo(moved)) as server:
        order_record.begin(server)
        restored_data.prepare(conninfo(moved), tmp_path / "data", replaces_source=replaces_source)
        assert not gate.is_closed(tmp_path / "data")
        assert rows(moved, REBUILT, "shop") == []
        assert repaired(moved).rebuilt == 3
        assert rows(moved, MISSED_CODES, "shop") == [(0,)]

        restored_data.prepare(conninfo(moved), tmp_path / "data", replaces_source=True)
        assert repaired(moved).rebuilt == 0
        assert order_record.UNCHECKED not in str(order_record.read(server.execute))


def test_the_clone_of_a_rehearsal_is_checked_before_its_clients(moved, tmp_path, monkeypatch):
    with sessions.connect(conninfo(moved)) as server:
        order_record.begin(server)
    monkeypatch.setenv("PGHERD_CHECK_INDEXES_FIRST", "true")
    restored_data.prepare(conninfo(moved), tmp_path / "data")
    assert rows(moved, MISSED_CODES, "shop") == [(0,)]


OTHER_LIBRARIES = order_record.Record("glibc 2.27, ICU 153.80", {}, is_complete=True)
CLOSE = "ALTER DATABASE shop ALLOW_CONNECTIONS false CONNECTION LIMIT 7"
ADMISSION = "SELECT datallowconn, datconnlimit FROM pg_database WHERE datname = 'shop'"


def with_other_libraries(server: Server) -> None:
    with sessions.connect(conninfo(server)) as session:
        order_record.write(session, OTHER_LIBRARIES)


def open_shop(server: Server) -> None:
    async def run() -> None:
        async with connect(server.address()) as connection:
            await run_access_step(connection, OpenDatabase(reason="the manifest names it again", database="shop"))

    asyncio.run(run())


def test_other_libraries_prove_no_collation_that_the_record_lacks(moved: Server) -> None:
    with_other_libraries(moved)
    assert Repair(conninfo(moved), is_foreign=False).at_risk == {"shop": ["index public.codes_pkey: not checked"]}


@pytest.mark.parametrize(
    "interruption",
    ["during the login", *(pytest.param(one, marks=pytest.mark.long) for one in ("none", "before the visit"))],
)
def test_a_closed_database_is_checked_before_it_opens(moved: Server, interruption: str) -> None:
    with_other_libraries(moved)
    rows(moved, CLOSE)
    repair = Repair(conninfo(moved), is_foreign=False)
    assert not repair.at_risk
    repair.b_trees()
    if interruption == "during the login":
        with sessions.connect(conninfo(moved)) as server, pytest.raises(psycopg.OperationalError):
            closed_databases.enter(server, closed_databases.closed(server)[0], lambda: server.close() or server)
        assert rows(moved, ADMISSION) == [(True, 0)]
    with pytest.raises(DatabaseError, match="shop stays closed until the primary has checked"):
        open_shop(moved)
    if interruption == "none":
        repair.finish()
    else:
        assert repaired(moved).succeeded
    assert rows(moved, ADMISSION) == [(False, 7)]
    open_shop(moved)
    assert rows(moved, MISSED_CODES, "shop") == [(0,)]
    assert repaired(moved).rebuilt == 0


@pytest.mark.long
async def test_a_released_tenant_gets_its_database_back_only_after_the_check(moved: Server) -> None:
    record, step = TenantRecord(Key("wiki", "main"), "shop", "wiki"), OpenPrivately(("wiki",), 7)
    rows(moved, f"CREATE ROLE wiki; COMMENT ON ROLE wiki IS '{record.comment}'; ALTER DATABASE shop OWNER TO wiki")
    with_other_libraries(moved)
    rows(moved, CLOSE)
    repair, no_kubernetes = Repair(conninfo(moved), is_foreign=False), cast(Kube, None)
    repair.b_trees()
    async with connect(moved.address()) as connection:
        with pytest.raises(DatabaseError, match="shop stays closed"):
            await run_tenant_step(no_kubernetes, connection, record, step)
        repair.finish()
        await run_tenant_step(no_kubernetes, connection, record, step)
    assert rows(moved, MISSED_CODES, "shop") == [(0,)]


@pytest.mark.long
def test_a_closed_database_that_cannot_be_checked_opens_after_the_printed_fix(moved: Server) -> None:
    with_other_libraries(moved)
    rows(moved, f"ALTER DATABASE shop SET session_preload_libraries = 'absent'; {CLOSE}")
    assert "absent" in repaired(moved).unchecked["shop"][0]
    assert rows(moved, ADMISSION) == [(False, 7)]
    with pytest.raises(DatabaseError, match=r"remove it and run /scripts/repair_indexes\.sh"):
        open_shop(moved)
    rows(moved, "ALTER DATABASE shop RESET session_preload_libraries")
    assert repaired(moved).succeeded
    open_shop(moved)
    assert rows(moved, MISSED_CODES, "shop") == [(0,)]


def test_duplicates_stop_no_restore_but_make_their_table_refuse_new_rows(moved: Server, tmp_path: Path) -> None:
    rows(moved, REPEATED_CODES, "shop")
    restored_data.prepare(conninfo(moved), tmp_path / "data")
    assert not gate.is_closed(tmp_path / "data")
    problem = "index public.codes_pkey: its table has duplicates, so it refuses new rows"
    for _ in ("after the restore", "after the primary's attempt"):
        with pytest.raises(psycopg.errors.CheckViolation, match="pgherd_unique_index_out_of_order"):
            rows(moved, f"SET session_replication_role = replica; {REPEATED_CODES}", "shop")
        assert repaired(moved).misordered == {"shop": [problem]}
    assert rows(moved, INVALID, "shop") == []
    first = 'SELECT DISTINCT ON (code COLLATE "C") ctid FROM codes'
    rows(moved, f"DELETE FROM codes WHERE ctid NOT IN ({first})", "shop")
    assert repaired(moved).succeeded
    rows(moved, REPEATED_CODES, "shop")
    assert rows(moved, MISSED_CODES, "shop") == [(0,)]


def test_a_rebuild_waits_for_analyze_and_is_repeated_after_a_conflict(spilo: Server) -> None:
    waits = "SELECT 1 FROM pg_stat_activity WHERE query ~ '^SELECT pg_catalog.pg_try_advisory_lock' OFFSET 1"
    cancel = (
        "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query ~ '^REINDEX' AND wait_event = 'virtualxid'"
    )
    with promoted_copy(spilo, old_locales=True) as server, ThreadPoolExecutor() as pool:
        with sessions.connect(conninfo(server, "shop")) as writer:
            writer.execute("BEGIN; INSERT INTO codes VALUES ('new')")
            with sessions.exclusively(conninfo(server), statistics.LOCK):
                repair = pool.submit(repaired, server)
                eventually(lambda: rows(server, waits), "the repair waits for the statistics")
                assert rows(server, INVALID, "shop") == []
            eventually(lambda: rows(server, cancel), "the rebuild is canceled")
            assert rows(server, INVALID, "shop")
        assert (repair.result().succeeded, repair.result().rebuilt) == (True, 1)
        assert rows(server, INVALID, "shop") == []


PARTITIONS = """
CREATE ROLE keeper; GRANT ALL ON SCHEMA public TO keeper; GRANT ALL ON codes TO keeper; SET ROLE keeper;
CREATE TABLE parts (code text PRIMARY KEY) PARTITION BY RANGE (code);
CREATE TABLE low PARTITION OF parts FOR VALUES FROM (MINVALUE) TO ('3030');
CREATE TABLE high PARTITION OF parts DEFAULT;
INSERT INTO parts SELECT code FROM codes;
CREATE FUNCTION initial(text) RETURNS text IMMUTABLE LANGUAGE plpgsql
    AS $$BEGIN ASSERT current_user = 'keeper'; RETURN left($1, 1); END$$;
CREATE TABLE sound (code text) PARTITION BY RANGE (code COLLATE "C");
CREATE TABLE capitals PARTITION OF sound FOR VALUES FROM ('%') TO ('a') PARTITION BY RANGE (initial(code));
CREATE TABLE early PARTITION OF capitals FOR VALUES FROM ('A') TO ('M');
INSERT INTO sound VALUES ('B');
"""
MOVE_ROWS = """
CREATE TEMP TABLE saved AS TABLE parts; TRUNCATE parts;
ALTER TABLE low DROP CONSTRAINT pgherd_unique_index_out_of_order;
ALTER TABLE high DROP CONSTRAINT pgherd_unique_index_out_of_order;
INSERT INTO parts TABLE saved;
"""


def test_rows_in_the_wrong_partition_make_their_table_refuse_new_rows(spilo: Server, tmp_path: Path) -> None:
    repeat = "INSERT INTO parts TABLE parts ON CONFLICT DO NOTHING RETURNING code"
    with promoted_copy(spilo, old_locales=True) as source:
        rows(source, f"ALTER EVENT TRIGGER frozen DISABLE; {PARTITIONS}", "shop")
        rows(source, "ALTER EVENT TRIGGER frozen ENABLE ALWAYS", "shop")
        with promoted_copy(source) as moved:
            restored_data.prepare(conninfo(moved), tmp_path / "data")
            for _ in ("after the restore", "after the primary's attempt"):
                with pytest.raises(psycopg.errors.CheckViolation, match="pgherd_unique_index_out_of_order"):
                    rows(moved, repeat, "shop")
                repair = repaired(moved)
                problem = "table public.parts: it has rows in the wrong partitions, so it refuses new rows"
                assert (repair.misordered, repair.unchecked) == ({"shop": [problem]}, {})
            rows(moved, MOVE_ROWS, "shop")
            assert repaired(moved).succeeded
            assert rows(moved, repeat, "shop") == []


def test_partitions_that_cannot_be_read_make_their_table_refuse_new_rows(moved: Server, tmp_path: Path) -> None:
    rows(moved, f"ALTER EVENT TRIGGER frozen DISABLE; {PARTITIONS}", "shop")
    rows(moved, "ALTER TABLE low ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY", "shop")
    restored_data.prepare(conninfo(moved), tmp_path / "data")
    assert not gate.is_closed(tmp_path / "data")
    assert "row-level security" in repaired(moved).unchecked["shop"][0]
    with pytest.raises(psycopg.errors.CheckViolation, match="pgherd_unique_index_out_of_order"):
        rows(moved, "INSERT INTO parts VALUES ('new')", "shop")
    rows(moved, "ALTER TABLE low NO FORCE ROW LEVEL SECURITY", "shop")
    assert repaired(moved).succeeded
    rows(moved, "INSERT INTO parts VALUES ('new')", "shop")
