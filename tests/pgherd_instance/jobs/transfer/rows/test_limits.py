"""The limits that keep the source usable: its retained WAL, and the rate at which it is read."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from pgherd_instance.jobs.transfer.follow import follower
from pgherd_instance.jobs.transfer.rows.publisher_guard import PublisherGuard
from tests.pgherd_instance.jobs.transfer.servers import Move, connect, managed, new_shop, run, traces
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.long

MIB = 2**20
LARGE = """
CREATE TABLE {0} (id int PRIMARY KEY, filler text);
INSERT INTO {0} SELECT n, repeat('x', 1000) FROM generate_series(1, 4200) n;"""
"""A table of 4 MiB."""
COPIES = "SELECT relid::regclass::text FROM pg_stat_progress_copy WHERE bytes_processed > 0"


@pytest.mark.parametrize("direction", ["import", "export"])
def test_the_copy_and_the_comparison_keep_to_the_rate(local: Server, directory: Path, direction: str) -> None:
    """Only lower bounds of the time are checked, which hold on any machine."""
    with managed(18) as service:
        source, target = (service, local) if direction == "import" else (local, service)
        shop = new_shop(source, LARGE.format("one") + LARGE.format("two"))
        move = Move.of(local, service, directory, shop, direction=direction, max_rate=MIB // 2)
        began = time.monotonic()
        move.reach("ready")
        assert time.monotonic() - began > 16 + 8
        assert run(target, shop, "SELECT tgname FROM pg_trigger WHERE tgname ~ '_rate$'") == []
        move.reach("cancelled", stage="end")


def test_a_slow_copy_holds_back_others_and_then_pauses_alone(
    service: Server, local: Server, directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(follower, "BATCH", MIB)
    shop = new_shop(service, "".join(LARGE.format(name) for name in ("one", "two", "three")))
    run(service, shop, "CREATE TABLE noise (filler text)", "app")
    move = Move.of(local, service, directory, shop, max_rate=10_000, max_retained_wal=64 * MIB)
    move.until("copied 2 of 5 tables")
    eventually(lambda: move.until("copied") and len(run(local, shop, COPIES)) == 2, "two tables are being copied")
    files = run(
        local, shop, "SELECT oid, (SELECT max(xmin::text) FROM accounts) FROM pg_class WHERE relname = 'orders'"
    )

    def write(megabytes: int) -> None:
        """Write WAL in portions, so that the main slot releases it in between."""
        query = f"SELECT 1 FROM pg_replication_slots WHERE database = '{shop}' AND slot_name !~ '_sync_'"
        query += f" AND pg_current_wal_lsn() - restart_lsn > {4 * MIB}"
        released = "CHECKPOINT; TRUNCATE noise; UPDATE accounts SET balance = 0 WHERE id = 0"
        for _ in range(megabytes // 20):
            run(service, shop, "INSERT INTO noise SELECT repeat('x', 1000) FROM generate_series(1, 20000)")
            eventually(lambda: not run(service, shop, released) and not run(service, shop, query), "the slot advances")

    write(40)
    move.until("further tables and indexes wait")
    write(40)
    assert "2 of 5 tables are complete and keep following" in move.reach("paused")
    assert len(run(service, shop, f"SELECT 1 FROM pg_replication_slots WHERE database = '{shop}'")) == 1
    move.reach("ready", max_rate=0, max_retained_wal=2**30)
    assert run(local, shop, "SELECT count(*) FROM (TABLE one UNION ALL TABLE two UNION ALL TABLE three) t") == [
        (12600,)
    ]
    assert files == run(
        local, shop, "SELECT oid, (SELECT max(xmin::text) FROM accounts) FROM pg_class WHERE relname = 'orders'"
    )
    move.reach("cancelled", stage="end")


def test_the_wal_limit_frees_the_source_and_a_cancel_leaves_nothing(
    service: Server, local: Server, directory: Path
) -> None:
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop)
    move.reach("ready")
    with connect(local, shop) as blocker, blocker.transaction():
        blocker.execute("LOCK TABLE accounts")
        run(service, shop, "INSERT INTO accounts SELECT n, 0 FROM generate_series(100, 30000) n", "app")
        guard = PublisherGuard(2**20)
        guard.watch([link.source for link in move.transfer().links()])
        eventually(lambda: not run(service, shop, "TABLE pg_replication_slots"), "the slot is dropped")
        guard.stop()
    assert "raise --max-retained-wal" in move.reach("paused", max_retained_wal=2**20)
    move.reach("ready", max_retained_wal=2**30)
    assert run(local, shop, "SELECT count(*) FROM accounts") == [(29951,)]

    move.reach("cancelled", stage="end")
    assert traces(service, shop) == []
    assert run(local, "postgres", f"SELECT 1 FROM pg_database WHERE datname = '{shop}'") == []
