"""The query behind the console's page shows each table, and its load on the source is bounded."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from pgherd_instance.jobs.transfer.progress import query
from pgherd_instance.jobs.transfer.progress.query import Readings
from pgherd_instance.system.errors import InstanceError
from pgjobs.transfer_progress import PAGE_SIZE, Progress, Selection, TableState
from tests.pgherd_instance.jobs.transfer.servers import Move, connect, new_shop, run
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import Server

MORE = """
CREATE UNLOGGED TABLE cache (id int PRIMARY KEY);
DO $$BEGIN FOR n IN 1..26 LOOP EXECUTE format('CREATE TABLE %I (id int PRIMARY KEY)', 'Part ' || n); END LOOP; END$$
"""


def shown(move: Move, *, is_switched: bool = False, **selection: object) -> Progress:
    return query.read(move.transfer(), Selection(**selection), is_switched=is_switched)


@pytest.mark.long
def test_tables_and_lag_from_the_start_to_the_switch(service: Server, local: Server, directory: Path) -> None:
    large, small = new_shop(service, MORE), new_shop(service)
    move = Move.of(local, service, directory, large, f"{small}=renamed", way_back=True)
    assert shown(move).databases == []

    move.reach("ready")
    first = shown(move, database=large)
    assert {(one.source, one.target, one.phase) for one in first.databases} == {
        (large, large, "ready"),
        (small, "renamed", "ready"),
    }
    assert all(one.lag is not None for one in first.databases)
    assert (first.remote, first.unread) == (f"{service.host}:{service.port}", [])
    assert first.tables is not None
    assert first.tables.counts == {TableState.EQUAL: 28, TableState.IN_SWITCH: 2}
    assert len(first.tables.rows) == PAGE_SIZE
    assert [row.note for row in first.tables.rows if row.name == "public.cache"] == ["it is unlogged"]

    last, found = shown(move, database=large, page=99).tables, shown(move, database=large, search="PART 2").tables
    assert last is not None
    assert found is not None
    assert (last.page, len(last.rows), found.found) == (2, 30 - PAGE_SIZE, 8)

    with connect(local, large) as session:
        session.execute("SET default_transaction_read_only = off")
        session.execute(f"ALTER SUBSCRIPTION {subscription(local, large)} DISABLE".encode())
    run(service, large, "INSERT INTO orders (number) SELECT generate_series(1, 5000)")
    eventually(lambda: max(one.lag or 0 for one in shown(move).databases) > 500_000, "the lag is shown")

    move.reach("switched", stage="switch")
    switched = shown(move, is_switched=True)
    assert (switched.tables, [one.lag is not None for one in switched.databases]) == (None, [True, True])
    move.reach("done", stage="confirm")


def subscription(server: Server, database: str) -> str:
    query = "SELECT subname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid AND datname = current_database()"
    return str(run(server, database, query)[0][0])


def test_callers_share_a_reading_and_a_slow_one_is_kept_longer(tmp_path: Path) -> None:
    assert Readings("kept", float, seconds=3600, factor=0).get(tmp_path, "a", lambda: 1.0).value == 1
    assert Readings("kept", float, seconds=3600, factor=0).get(tmp_path, "a", lambda: 2.0).value == 1
    assert Readings("kept", float, seconds=3600, factor=0).get(tmp_path, "b", lambda: 3.0).value == 3
    for factor, is_reused in ((0, False), (1e12, True)):
        readings = Readings(f"by-{is_reused}", int, seconds=0, factor=factor)
        first, second = (readings.get(tmp_path, "a", time.monotonic_ns).value for _ in range(2))
        assert (first == second) == is_reused


def test_a_failure_is_reported_and_not_retried_at_once(tmp_path: Path) -> None:
    def fail() -> int:
        raise InstanceError("the server is down")

    readings = Readings("failing", int, seconds=3600, factor=0)
    for read in (fail, lambda: 1):
        reading = readings.get(tmp_path, "a", read)
        assert (reading.value, reading.problem) == (None, "the server is down")
