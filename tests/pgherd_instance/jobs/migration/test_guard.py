"""The guard frees real clients that wait. Each blocker lasts until the test ends, so no test depends on a duration."""

from __future__ import annotations

import contextlib

import psycopg
import pytest

from pgherd_instance.jobs.migration import login
from pgherd_instance.jobs.migration.guarded_login import GuardedLogin
from pgherd_instance.system.errors import InstanceError
from pgjobs.migration import MigrationSettings, role_of
from tests.pgherd_instance.jobs.migration.databases import in_background, server_of
from tests.support.host.addresses import free_port
from tests.support.host.polling import eventually

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("migration-guard")]
USER, PATIENCE = role_of("test"), 120
ALTER, READ, FOREVER = "ALTER TABLE orders ADD x int", "SELECT count(*) FROM orders", "SELECT pg_sleep(600)"
IGNORES_CANCELS = "BEGIN PERFORM pg_sleep(9); EXCEPTION WHEN query_canceled THEN END"


def guarded(shop, **settings):
    return GuardedLogin(
        server_of(shop), USER, MigrationSettings(**{"database": "shop", "max_wait": 0.2, **settings}), shop.stack
    )


def tool(shop):
    return shop.connect("tool", user=USER)


def until(shop, application, condition, **where):
    query = f"SELECT count(*) FROM pg_stat_activity WHERE application_name = '{application}' AND {condition}"
    eventually(lambda: shop.sql(query, user="postgres", **where), f"{application}: {condition}")


def report(shop, **where):
    connection = shop.connect("report", **where)
    connection.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {READ}")
    return connection


def settled(guarding):
    guarding.settle()
    return eventually(lambda: not (status := guarding.status()).is_settling and status, "it has settled")


def test_a_queued_statement_is_cancelled_and_its_blocker_awaited(shop):
    guarding, blocker = guarded(shop), report(shop)
    migration = in_background(tool(shop), "BEGIN", "ALTER TABLE orders ADD x text DEFAULT 'private'")
    until(shop, "tool", "wait_event_type = 'Lock'")
    assert shop.sql(READ) == 200
    assert isinstance(migration.result(PATIENCE), psycopg.errors.QueryCanceled)
    (stall,) = guarding.status().stalls
    assert (stall.statement, stall.table, stall.clients) == ("ALTER TABLE orders ADD x text DEFAULT $1", "orders", 1)
    assert stall.blocker == guarding.status().obstacle == f"a transaction of report (pid {blocker.info.backend_pid})"
    blocker.execute("COMMIT")
    eventually(lambda: not guarding.status().obstacle, "the way is free")


@pytest.mark.parametrize(
    ("statements", "client"),
    [
        (["BEGIN", ALTER, FOREVER], READ),
        (["BEGIN", ALTER, "SAVEPOINT s", FOREVER], READ),
        (["BEGIN", ALTER], READ),
        (["BEGIN", "UPDATE orders SET n = n", FOREVER], "UPDATE orders SET n = 5 WHERE id = 5"),
        ([f"DO 'BEGIN {ALTER}; LOOP {IGNORES_CANCELS}; END LOOP; END'"], READ),
    ],
    ids=["slow", "savepoint", "idle", "rows", "ignores-cancels"],
)  # fmt: skip
def test_a_held_lock_is_released(shop, statements, client):
    guarding = guarded(shop)
    in_background(tool(shop), *statements)
    until(
        shop,
        "tool",
        f"state <> 'active' AND query = '{ALTER}'" if statements[-1] == ALTER else "wait_event = 'PgSleep'",
    )
    shop.sql(client)
    (stall,) = guarding.status().stalls
    assert (stall.blocker, stall.is_idle) == ("", statements[-1] == ALTER)
    assert shop.sql("SELECT count(*) FROM pg_attribute WHERE attname = 'x'") == 0


def test_a_wait_below_the_limit_is_recorded(shop):
    guarding, migration = guarded(shop, max_wait=600), tool(shop)
    migration.execute(f"BEGIN; {ALTER}")
    assert guarding.status().waited == 0
    in_background(shop.connect("client"), READ)
    eventually(lambda: guarding.status().waited, "the client has waited")
    migration.execute("COMMIT")
    assert not guarding.status().stalls


def test_removing_a_role_that_is_gone_logs_no_error(shop):
    def log():
        return shop.sql("SELECT pg_read_file(pg_current_logfile('csvlog'))", user="postgres")

    gone = role_of("gone")
    assert login.remove(server_of(shop), gone) == []
    shop.sql("DO $$ BEGIN RAISE LOG 'after the removal'; END $$")
    eventually(lambda: "after the removal" in log(), "the log is written")
    assert f'{gone}"" does not exist' not in log()


def test_waits_that_the_migration_does_not_cause_are_left_alone(shop):
    guarding, migration, holder = guarded(shop), tool(shop), shop.connect("holder")
    migration.execute("BEGIN; ALTER TABLE spare ADD x int; SELECT pg_advisory_lock(7)")
    holder.execute("BEGIN; UPDATE orders SET n = 1 WHERE id = 1")
    for statement in ("UPDATE orders SET n = 2 WHERE id = 1", "SELECT pg_advisory_lock(7)"):
        with pytest.raises(psycopg.errors.LockNotAvailable):
            shop.sql("SET lock_timeout = '600ms'", statement)
    migration.execute("COMMIT")
    assert not guarding.status().stalls


def test_a_concurrent_build_waits_for_a_report_while_clients_work(shop):
    guarding, blocker = guarded(shop), report(shop)
    migration = in_background(tool(shop), "CREATE INDEX CONCURRENTLY ON orders (total)")
    until(shop, "tool", "wait_event = 'virtualxid' AND query_start < now() - interval '0.5 s'")
    shop.sql("UPDATE orders SET n = 1 WHERE id = 1")
    blocker.execute("COMMIT")
    assert (migration.result(PATIENCE), guarding.status().stalls) == (None, ())


def test_a_wait_without_clients_ends_at_the_timeout(shop):
    guarding, _ = guarded(shop, timeout=0.3), report(shop)
    assert isinstance(in_background(tool(shop), ALTER).result(PATIENCE), psycopg.errors.QueryCanceled)
    assert "time ran out while the migration waited for a transaction of report" in str(guarding.status().stalls[0])


def test_only_the_invalid_indexes_of_the_migration_are_dropped(shop):
    build = "CREATE UNIQUE INDEX CONCURRENTLY {} ON orders (customer)"
    assert in_background(shop.connect(), build.format("older")).result(PATIENCE)
    guarding = guarded(shop)
    assert in_background(tool(shop), build.format("own")).result(PATIENCE)
    assert settled(guarding).notes == ("dropped the invalid index app.own",)
    assert shop.sql("SELECT array_agg(indexrelid::regclass::text) FROM pg_index WHERE NOT indisvalid") == ["older"]


def test_the_tool_acts_as_the_owner_and_leaves_no_role(shop):
    shop.sql("GRANT CREATE ON SCHEMA app TO PUBLIC")
    with contextlib.ExitStack() as stack:
        GuardedLogin(server_of(shop), USER, MigrationSettings(database="shop"), stack)
        session = tool(shop)
        assert session.execute("SHOW search_path").fetchone() == ('app, "with, comma"',)
        session.execute("CREATE TABLE first (); SET ROLE NONE; CREATE TABLE second ()")
        running = in_background(session, FOREVER)
    assert isinstance(running.result(PATIENCE), psycopg.OperationalError)
    owners = "SELECT array_agg(tableowner::text) FROM pg_tables WHERE tablename IN ('first', 'second')"
    assert shop.sql(owners) == ["shop", "shop"]
    assert shop.sql("SELECT count(*) FROM pg_roles WHERE rolname LIKE 'pgherd%'") == 0
    assert login.remove(server_of(shop), USER) == []


def test_an_abandoned_role_is_removed_and_a_missing_one_is_named(shop):
    shop.sql(f"CREATE ROLE {role_of('lost')} LOGIN IN ROLE shop", user="postgres")
    with pytest.raises(InstanceError, match="the role missing does not exist"):
        guarded(shop, role="missing")
    assert shop.sql("SELECT count(*) FROM pg_roles WHERE rolname LIKE 'pgherd%'") == 0


def test_a_migration_as_the_superuser_enters_a_closed_database(shop):
    shop.sql("REVOKE CONNECT ON DATABASE shop FROM PUBLIC", user="postgres")
    with contextlib.ExitStack() as stack:
        stack.callback(shop.sql, "GRANT CONNECT ON DATABASE shop TO PUBLIC", user="postgres")
        GuardedLogin(server_of(shop), USER, MigrationSettings(database="shop", role="postgres"), stack)
        assert tool(shop).execute("SELECT current_user").fetchone() == ("postgres",)
    assert shop.sql("SELECT count(*) FROM pg_roles WHERE rolname LIKE 'pgherd%'") == 0


def test_a_guard_that_loses_its_connection_ends_the_migration(shop):
    guarding = guarded(shop)
    migration = in_background(tool(shop), "BEGIN", ALTER, FOREVER)
    until(shop, "tool", "wait_event = 'PgSleep'")
    own = "application_name LIKE 'pgherd guard%'"
    shop.sql(f"SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE {own}", user="postgres")
    assert isinstance(migration.result(PATIENCE), psycopg.OperationalError)
    with pytest.raises(InstanceError, match="the guard has stopped"):
        eventually(lambda: guarding.status() is None, "it fails")


@pytest.fixture(scope="module")
def standby(server):
    data, port = server.folder / "replica", str(free_port("127.0.0.1"))
    server.run(
        "pg_basebackup", "-R", "-N", "-c", "fast", "-D", data, "-h", server.folder, "-p", server.port, "-U", "postgres"
    )
    options = f"-p {port} -c max_standby_streaming_delay=30min -c logging_collector=off"
    server.run("pg_ctl", "-D", data, "-l", server.folder / "replica.log", "-o", options, "-t", PATIENCE, "start")
    yield {"port": port}
    server.run("pg_ctl", "-D", data, "-m", "immediate", "stop")


@pytest.fixture
def replica(shop, standby):
    """The keywords of a replica that has the new schema, and waits long for its queries."""
    replayed(shop, standby)
    return standby


def replayed(shop, replica):
    position = shop.sql("SELECT pg_current_wal_flush_lsn()::text", user="postgres")
    eventually(lambda: shop.sql(f"SELECT pg_last_wal_replay_lsn() >= '{position}'", **replica), "it is replayed")


def guarded_with(shop, replica):
    guarding = guarded(shop)
    guarding.replicas.follow({"second": f"{shop.folder} {replica['port']}"})
    eventually(lambda: not guarding.status().obstacle, "the replica is watched")
    return guarding


def mirrored(shop):
    guard = "pid IN (SELECT pid FROM pg_stat_activity WHERE application_name LIKE 'pgherd guard%')"
    return shop.sql(
        f"SELECT count(*) FROM pg_locks WHERE relation = 'app.orders'::regclass AND {guard}", user="postgres"
    )


def test_a_migration_waits_for_a_report_on_a_replica_only_if_it_needs_its_table(shop, replica):
    guarding, blocker = guarded_with(shop, replica), report(shop, **replica)
    eventually(lambda: mirrored(shop), "the primary has the report's lock")
    tool(shop).execute("ALTER TABLE spare ADD x int")
    migration = in_background(tool(shop), ALTER)
    until(shop, "tool", "wait_event_type = 'Lock'")
    assert shop.sql(READ, **replica) == shop.sql(READ) == 200
    assert isinstance(migration.result(PATIENCE), psycopg.errors.QueryCanceled)
    assert guarding.status().obstacle == f"a transaction of report on second (pid {blocker.info.backend_pid})"
    blocker.execute("COMMIT")
    eventually(lambda: not guarding.status().obstacle, "the way is free")
    tool(shop).execute(ALTER)


def test_a_lock_that_only_readers_of_a_replica_wait_for_is_released(shop, replica):
    guarding = guarded_with(shop, replica)
    migration = in_background(tool(shop), "BEGIN", ALTER, FOREVER)
    locked = "SELECT count(*) FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND relation = 'app.orders'::regclass"
    eventually(lambda: shop.sql("SELECT pg_switch_wal()", user="postgres") and shop.sql(locked, **replica), "the lock")
    assert shop.sql(READ, **replica) == 200
    assert isinstance(migration.result(PATIENCE), psycopg.Error)
    assert [(stall.replica, stall.table) for stall in guarding.status().stalls] == [("second", "orders")]


def test_the_mirror_gives_way_to_other_clients_and_a_query_that_escapes_it_is_ended(shop, replica):
    guarding, blocker = guarded_with(shop, replica), report(shop, **replica)
    eventually(lambda: mirrored(shop), "the primary has the report's lock")
    shop.sql(ALTER)
    until(shop, "", "backend_type = 'startup' AND wait_event_type = 'Lock'", **replica)
    assert shop.sql(READ, **replica) == 200
    ended = f"ended a query on second (pid {blocker.info.backend_pid})"
    eventually(lambda: any(ended in note for note in guarding.status().notes), "the guard says so")


def test_a_replica_that_cannot_be_watched_is_reported(shop):
    guarding = guarded(shop)
    guarding.replicas.follow({"second": f"{shop.folder} 1"})
    (note,) = eventually(lambda: guarding.status().notes, "the guard says so")
    assert note.startswith("readers on second are not protected: ")
