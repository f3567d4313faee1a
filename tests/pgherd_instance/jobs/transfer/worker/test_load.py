"""The load on the source is linear in its tables, almost none when idle, and has a bound for its connections."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgherd_instance.jobs.transfer.check import preflight
from pgherd_instance.jobs.transfer.rows.publisher_guard import PublisherGuard
from pgherd_instance.jobs.transfer.schema.definitions import Definitions
from pgherd_instance.jobs.transfer.worker.loop import Worker
from tests.pgherd_instance.jobs.transfer import load
from tests.pgherd_instance.jobs.transfer.servers import Move, Shop, cluster, connect, managed, new_shop, run, traces
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.system

DATABASES = 8
ROUNDS = 10
WAITING = """
SELECT datname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE subname ~ '{}' AND NOT subenabled
"""


@pytest.fixture(scope="module")
def service() -> Iterator[Server]:
    with managed(17, autovacuum="off", max_logical_replication_workers="5", **load.for_databases(DATABASES)) as server:
        yield server


@pytest.fixture(scope="module")
def local() -> Iterator[Server]:
    settings = {"max_logical_replication_workers": "5", "max_active_replication_origins": "20"}
    with cluster(**settings, **load.for_databases(DATABASES)) as server:
        yield server


def test_only_a_change_of_the_definitions_causes_a_dump(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service, "CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM accounts")
    (link,) = Move.of(local, service, directory, shop).transfer().links()
    with contextlib.closing(link), connect(service, shop, "app") as client:
        known = Definitions()
        first = known.of(link.source)
        client.execute("CREATE TEMP TABLE mine (id serial PRIMARY KEY, word text DEFAULT '' CHECK (word <> 'x'))")
        client.execute("TRUNCATE audit; REFRESH MATERIALIZED VIEW total; ANALYZE")
        link.source.keep_state_in_catalog()
        assert known.of(link.source) is first
        for change in ("ALTER TABLE audit SET (toast.autovacuum_enabled = off)", "GRANT SELECT ON audit TO master"):
            before = known.of(link.source)
            client.execute(change.encode())
            assert known.of(link.source) != before


def test_the_check_counts_connections_and_tables(service: Server, local: Server, directory: Path) -> None:
    move = Move.of(local, service, directory, load.with_tables(service, "counted", 100), method="dump")
    with contextlib.ExitStack() as stack:
        run(service, "postgres", "ALTER ROLE master CONNECTION LIMIT 6")
        stack.callback(run, service, "postgres", "ALTER ROLE master CONNECTION LIMIT -1")
        result = preflight.run(move.transfer())
    assert [obstacle.partition("To fix: ")[2] for obstacle in result.obstacles] == [
        "ALTER ROLE master CONNECTION LIMIT 7"
    ]
    assert any("in 100 tables take about 4 s" in note for note in result.notes), result.notes


@pytest.mark.long
def test_a_source_without_free_connections_is_an_obstacle(local: Server, directory: Path) -> None:
    with managed(17, max_connections="12") as service:
        move = Move.of(local, service, directory, new_shop(service))
        assert preflight.run(move.transfer()).obstacles == []
        with connect(service), connect(service), connect(service):
            (obstacle,) = preflight.run(move.transfer()).obstacles
        assert "has 6 of 12 connections free" in obstacle
        assert "max_connections to 13" in obstacle


@pytest.mark.long
def test_reads_and_logins_are_linear_in_the_tables(service: Server, local: Server, directory: Path) -> None:
    costs = []
    for count in (60, 300):
        name = load.with_tables(service, f"tables_{count}", count)
        move, blocks, since = Move.of(local, service, directory, name), load.blocks_read(service, name), size(service)
        move.reach("switched", stage="switch")
        costs.append((load.blocks_read(service, name) - blocks, load.connections(service, since)[1]))
        assert run(local, name, f"SELECT count(*) FROM t{count - 1}") == [(2,)]
        move.reach("done", stage="confirm")
    assert costs[1][0] < 5 * costs[0][0], costs
    assert costs[1][1] < costs[0][1] + 40, costs


@pytest.mark.long
def test_an_idle_import_reads_almost_nothing_and_notices_changes(
    service: Server, local: Server, directory: Path
) -> None:
    name = load.with_tables(service, "idle", 30)
    move = Move.of(local, service, directory, name)
    with contextlib.closing(Worker(move.transfer(), move.reports.append)) as worker:
        eventually(lambda: worker.round().phase == "ready", "the import is ready")

        def blocks() -> int:
            """The worker's session reports its reads with its next transaction, at most once a second."""
            query = f"SELECT blks_hit + blks_read FROM pg_stat_database WHERE datname = '{name}'"
            return int(run(service, "postgres", query)[0][0])

        def is_quiet() -> bool:
            before, rounds = blocks(), 0
            while rounds < ROUNDS or blocks() == before:
                assert worker.round().phase == "ready"
                rounds += 1
            return blocks() - before < 300 * rounds

        eventually(is_quiet, "a round reads few blocks")
        run(service, name, "ALTER TABLE t7 ADD later int DEFAULT 3", "app")
        eventually(lambda: worker.round() and "(1, 'one', 3)" in str(run(local, name, "TABLE t7")), "t7 has the column")
    move.reach("cancelled", stage="end")


@pytest.mark.long
@pytest.mark.parametrize("method", ["logical", "dump"])
def test_many_databases_share_ten_connections(service: Server, local: Server, directory: Path, method: str) -> None:
    """The clients add one connection each, on either side."""
    shops = [new_shop(service) for _ in range(DATABASES)]
    move = Move.of(local, service, directory, *shops, method=method, way_back=method == "logical")
    starts = [(server, size(server)) for server in (service, local)]
    with Shop(shops[0], service, local) as first, Shop(shops[-1], service, local) as last:
        move.reach("switched", stage="switch")
        first.progress()
        last.progress()
        move.reach("done", stage="back" if method == "logical" else "confirm")
    assert [load.connections(server, since)[0] - 2 <= 10 for server, since in starts] == [True, True]
    serving = service if method == "logical" else local
    for client in (first, last):
        client.assert_complete(serving)
    assert traces(serving, shops[-1]) == []


@pytest.mark.long
def test_a_lagging_database_gets_a_turn_while_the_worker_is_busy(
    service: Server, local: Server, directory: Path
) -> None:
    move = Move.of(local, service, directory, *(load.with_tables(service, f"turn_{n}", 1) for n in range(4)))
    move.reach("ready")
    ((waiting,),) = run(local, "postgres", WAITING.format(move.request.name))
    run(service, waiting, "INSERT INTO t0 SELECT n, repeat('x', 1000) FROM generate_series(3, 12000) n", "app")
    links, guard = move.transfer().links(), PublisherGuard(80 * 2**20)
    try:
        guard.watch([link.source for link in links], [link.target for link in links])
        eventually(lambda: run(local, waiting, "SELECT count(*) FROM t0") == [(12000,)], "the rows arrive")
    finally:
        guard.stop()
    assert len(run(local, "postgres", WAITING.format(move.request.name))) == 1
    move.reach("cancelled", stage="end")


def size(server: Server) -> int:
    return server.log.stat().st_size
