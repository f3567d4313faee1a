"""The sampler on a real server: it finds locks and exhausted connections, and never stands in the server's way."""

from __future__ import annotations

import json
import time

import psycopg
import pytest
from prometheus_client.parser import text_string_to_metric_families

from pgdiagnosis.causes import Kind
from pgdiagnosis.frames import Work
from pgdiagnosis.indexes import proposal
from pgdiagnosis.sessions import tree
from pgherd_instance.sampler import metrics, slow
from pgherd_instance.sampler.server import Connection
from pgjobs.log_records import SAMPLER
from tests.pgherd_instance.sampler.plants import exhaust_connections
from tests.pgherd_instance.sampler.shops import Shop, running_shop
from tests.support.host.polling import eventually

pytestmark = pytest.mark.system

WAITING = "wait_event_type = 'Lock'"
SAMPLERS = f"SELECT count(*) FROM pg_stat_activity WHERE application_name = '{SAMPLER}'"


def test_lock_waits_are_charged_to_the_session_that_must_give_way(shop: Shop) -> None:
    holder = shop.connect("psql")
    holder.execute("BEGIN; UPDATE orders SET note = 'card 4111-1111'")
    writers = [shop.begin("webshop", "UPDATE orders SET note = 'card 4222-2222'", until=WAITING) for _ in range(3)]
    frame = shop.frame_with(lambda frame: frame.causes)
    (cause,) = frame.causes
    assert (cause.cause, cause.sessions) == (Kind.IDLE_TRANSACTION, 3)
    assert cause.fixes[0].code == f"pgherd terminate NAME {holder.info.backend_pid}"
    depths = [(depth, session.pid, size) for depth, session, size, _ in tree(frame.state.locks)]
    assert depths == [(0, holder.info.backend_pid, 1), (1, writers[0], 1), (2, writers[1], 2)]

    migration = shop.begin("migration", "ALTER TABLE orders ADD vat int", until=WAITING)
    for _ in range(5):
        shop.begin("webshop", "SELECT * FROM orders", until=WAITING)
    frame = shop.frame_with(lambda frame: frame.causes and frame.causes[0].cause == Kind.QUEUED_DDL)
    codes = [fix.code for fix in frame.causes[0].fixes]
    assert codes == [f"pgherd cancel NAME {migration}", "pgherd migrate NAME --dbname shop -- COMMAND"]

    now = time.time()
    assert slow.read(shop.store, now, 600, now).causes == frame.causes
    stored = (shop.store.recent / "recent.jsonl").read_text()
    assert "UPDATE orders SET note = $1" in stored
    assert "card" not in stored


def test_texts_can_be_withheld(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PGHERD_STATEMENT_TEXTS", "false")
    shop.sql("SET log_min_duration_statement = 0", "SELECT note FROM orders", user="postgres")
    with pytest.raises(psycopg.errors.DivisionByZero):
        shop.sql("SELECT id / 0 FROM orders")
    shop.connect("psql").execute("BEGIN; UPDATE orders SET note = ''")
    shop.begin("webshop", "UPDATE orders SET note = ''", until=WAITING)
    frame = shop.frame_with(lambda frame: frame.causes and b"by zero" in shop.output.getvalue())
    assert frame.causes[0].cause == Kind.IDLE_TRANSACTION
    assert frame.causes[0].evidence[0].startswith("waiting: (")
    assert b"ms  statement: [withheld]" in shop.output.getvalue()
    assert b"orders" not in shop.output.getvalue() + (shop.store.recent / "recent.jsonl").read_bytes()


def test_the_fix_for_a_full_server_ends_idle_sessions_without_an_application_name(shop: Shop) -> None:
    """A pooler's connections have none, so they are counted under their role."""
    shop.connect_sampler()
    with pytest.raises(psycopg.OperationalError, match="remaining connection slots"):
        [shop.connect("") for _ in range(100)]
    (cause,) = shop.frame_with(lambda frame: frame.causes).causes
    administrator = shop.connect(user="postgres")
    # The fix spares sessions that were active in the last five seconds. At that boundary, it would end too few.
    recent = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'shop' AND state_change > now() - interval '5 s'"
    eventually(lambda: not administrator.execute(recent).fetchone()[0], "all sessions have been idle for long")
    assert administrator.execute(cause.fixes[0].code.encode()).fetchone()[0]
    eventually(shop.connect, "a client can log in", ignored=(psycopg.OperationalError,))


def test_a_full_server_is_still_sampled_and_keeps_its_last_connection(shop: Shop) -> None:
    shop.connect_sampler()
    exhaust_connections(shop)
    (cause,) = shop.frame_with(lambda frame: frame.causes).causes
    assert (cause.cause, cause.title) == (Kind.NO_CONNECTIONS, "no connections are left; worker has the most")
    exhaust_connections(shop)
    shop.frame_with(lambda frame: frame.counters["refused"])

    administrator = shop.connect(user="postgres")
    clients = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'"
    while administrator.execute(clients).fetchone()[0] < 29:
        shop.connect(user="postgres")
    assert not Connection(shop.data, shop.login).is_open()


def test_it_delays_neither_a_drop_nor_a_smart_shutdown_and_notices_the_restart(shop: Shop) -> None:
    shop.connect_sampler()
    eventually(lambda: shop.sql(SAMPLERS) == 1)
    assert shop.sql(f"{SAMPLERS} AND (backend_xmin IS NOT NULL OR datname <> 'postgres')", user="postgres") == 0
    shop.sql("DROP DATABASE shop", user="postgres", dbname="postgres")

    shop.control("stop", "--mode=smart", "--no-wait")
    shop.frame_with(lambda _: not (shop.data / "postmaster.pid").exists())
    shop.frame()
    assert metrics.exposition(shop.recorder.snapshot) == b"pg_up 0.0\n"
    shop.control("start")
    assert [change.what for change in shop.frame_with(lambda frame: frame.changes).changes] == ["PostgreSQL started"]


@pytest.mark.parametrize("major", [14, *(pytest.param(one, marks=pytest.mark.long) for one in range(15, 20))])
def test_statements_plans_changes_and_metrics(major: int) -> None:
    with running_shop(major) as shop:
        shop.sql("CREATE TABLE orders AS SELECT i AS id, md5(i::text) AS note FROM generate_series(1, 20000) AS i")
        # PostgreSQL 19 refuses line breaks in the names of databases.
        odd = 'a "b"\\\nc' if major < 19 else 'a "b"\\c'
        shop.sql("ANALYZE orders", 'CREATE DATABASE "{}"'.format(odd.replace('"', '""')), user="postgres")
        shop.connect_sampler()

        def examined() -> list[Work]:
            shop.sql(*["SELECT * FROM orders WHERE note = 'secret' AND id < 9999"] * 30)
            works = shop.frame(1, 0.5).statements.values()
            return [work for work in works if "FROM orders" in work.text and work.plan and work.plan.outline]

        (work,) = eventually(examined)
        assert (work.text, work.calls) == ("SELECT * FROM orders WHERE note = $1 AND id < $2", 30)
        assert (proposal(work.plan).table.name, proposal(work.plan).keys) == ("orders", "note, id")
        assert work.blocks > 30 * 100

        shop.sql("CREATE INDEX ON orders (note)", application="deploy")
        (ddl,) = shop.frame_with(lambda frame: frame.changes).changes
        assert (ddl.what, ddl.by) == ("CREATE INDEX ON orders (note)", "role shop, application deploy, from [local]")
        shop.configure("work_mem", "64kB")
        (setting,) = shop.frame_with(lambda frame: frame.changes).changes
        assert setting.what == "work_mem changed from 4MB to 64kB"

        families = text_string_to_metric_families(metrics.exposition(shop.recorder.snapshot).decode())
        samples = [sample for family in families for sample in family.samples]
        values = {sample.name: sample.value for sample in samples if sample.labels.get("datname") in (None, "shop")}
        assert (values["pg_up"], values["pg_settings_max_connections"]) == (1, 30)
        assert (values["pg_settings_work_mem_bytes"], values["pg_settings_statement_timeout_seconds"]) == (65536, 0)
        assert values["pgherd_sessions_memory_bytes"] > 2**20
        assert values["pgherd_sessions_cpu_cores"] > 0
        assert values["pg_database_size_bytes"] > 2**20
        assert {"pg_stat_database_xact_commit", "pg_stat_bgwriter_checkpoints_req_total", "pg_locks_count"} <= {*values}
        assert values["pg_wal_size_bytes"] == values["pg_wal_segments"] * 2**24
        assert values["pg_stat_bgwriter_stats_reset_total"] > 0
        assert (values["pg_database_connection_limit"], values["pg_replication_lag"]) == (-1, 0)
        assert odd in {sample.labels.get("datname") for sample in samples}
        assert len({(sample.name, json.dumps(sample.labels)) for sample in samples}) == len(samples)
