"""The pause of a switch visits each database a fixed number of times, and still moves the last change of each."""

from __future__ import annotations

import os
import re
import shutil
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

import pytest

from pgherd_instance.jobs.transfer.decision import Decision
from pgherd_instance.jobs.transfer.follow.follower import Follower
from pgherd_instance.jobs.transfer.rows import replication, subscription_limit
from pgherd_instance.jobs.transfer.servers import fence
from pgherd_instance.jobs.transfer.servers.sides import Link
from pgherd_instance.jobs.transfer.switch import handover
from pgherd_instance.system.errors import InstanceError
from tests.pgherd_instance.jobs.transfer import load
from tests.pgherd_instance.jobs.transfer.servers import Move, cluster, connect, managed, run
from tests.support.host.scratch import scratch_folder
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.system

DATABASES = 8
SETTINGS = {**load.for_databases(DATABASES), "log_statement": "ddl", "log_line_prefix": "%m "}
TIME = len("2026-01-01 00:00:00.000")
OTHER_LOGINS = 6
"""For the decision, and for the subscriptions that give way."""
WAITING = "SELECT datname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE NOT subenabled ORDER BY 1"
CLOSED = "SELECT 1 FROM pg_db_role_setting WHERE 'default_transaction_read_only=on' = ANY (setconfig)"
COMMIT_WHEN_CLOSED = """
DO $$BEGIN
  WHILE NOT EXISTS (SELECT FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase
                    WHERE datname = current_database()) LOOP
    PERFORM pg_sleep(0.01);
  END LOOP;
END $$; COMMIT"""


@pytest.fixture(scope="module")
def service() -> Iterator[Server]:
    with managed(int(os.environ.get("SOURCE_MAJOR", "17")), wal_writer_delay="10s", **SETTINGS) as server:
        yield server


@pytest.fixture(scope="module")
def local() -> Iterator[Server]:
    with cluster(max_logical_replication_workers="5", max_active_replication_origins="20", **SETTINGS) as server:
        yield server


@pytest.fixture(scope="module")
def move(service: Server, local: Server) -> Iterator[Move]:
    """An import that is ready. The last test switches it."""
    folder = scratch_folder("pgherd-transfer-")
    folder.chmod(0o755)
    move = Move.of(local, service, folder, *(load.with_tables(service, f"tenant_{n}", 1) for n in range(DATABASES)))
    move.reach("ready")
    yield move
    shutil.rmtree(folder)


@pytest.fixture
def followers(move: Move) -> Iterator[list[Follower]]:
    transfer = move.transfer()
    links = transfer.links()
    yield [Follower(transfer, link, lambda _: None) for link in links]
    for link in links:
        link.close()


def test_a_waiting_database_needs_a_turn_only_for_a_change(move: Move, followers: list[Follower]) -> None:
    waiting = run(move.local, "postgres", WAITING)[0][0]
    (link,) = (one.link for one in followers if one.link.target.name == waiting)
    run(move.remote, waiting, "CREATE TEMP TABLE mine (id int)", "app")
    assert replication.has_nothing_to_deliver(link)

    # The WAL writer sleeps, so this commit is visible, but no decoder can read it yet.
    run(move.remote, waiting, "SET synchronous_commit = off; INSERT INTO t0 VALUES (3, 'unflushed')", "app")
    assert not replication.has_nothing_to_deliver(link)
    assert not replication.has_nothing_to_deliver(link), "reading the slot consumes nothing"
    assert replication.catches_up(link, handover.CATCHES_UP_WITHIN)
    assert run(move.local, waiting, "SELECT word FROM t0 WHERE id = 3") == [("unflushed",)]


def test_an_opened_fence_refuses_the_switch_and_opens_all(move: Move, followers: list[Follower]) -> None:
    def meddle(links: Sequence[Link]) -> None:
        run(move.remote, "postgres", "ALTER DATABASE tenant_2 SET work_mem = '8MB'")  # this one stays closed
        run(move.remote, "postgres", "ALTER DATABASE tenant_2 RESET work_mem")
        fence.open_(links[5].source)
        fence.close(links[5].source)

    with pytest.raises(InstanceError, match=r"database tenant_5 .* was opened for writes in between"):
        handover.forward(move.transfer(), followers, meddle)
    assert run(move.remote, "postgres", CLOSED) == []


def test_the_pause_has_a_fixed_number_of_logins_for_each_database(move: Move, followers: list[Follower]) -> None:
    """One database commits after its fence has closed, so it alone needs a turn."""
    service, local = move.remote, move.local
    links = [one.link for one in followers]
    fence.install(links[3].source)
    logs: list[str] = []
    with connect(service, "tenant_3", "app") as client, ThreadPoolExecutor(1) as pool:
        client.execute("BEGIN; INSERT INTO t0 VALUES (4, 'last')")
        committing = pool.submit(client.execute, COMMIT_WHEN_CLOSED)
        since = len(service.log.read_text())
        handover.forward(move.transfer(), followers, lambda _: None)
        handover.settle(links, Decision.SWITCHED, lambda: logs.extend(one.log.read_text() for one in (service, local)))
        committing.result()
    assert run(local, "tenant_3", "SELECT word FROM t0 WHERE id = 4") == [("last",)]

    at_source = logs[0][logs[0].index("SET default_transaction_read_only = on", since) :]
    began = min(line[:TIME] for line in at_source.splitlines() if line[:1].isdigit())
    at_target = "\n".join(line for line in logs[1].splitlines() if line[:1].isdigit() and line[:TIME] >= began)
    for log in (at_source, at_target):
        logins = Counter(re.findall(r"LOG:  connection authorized: user=\w+ database=(tenant_\d)", log))
        assert DATABASES < logins.total() <= 2 * DATABASES + OTHER_LOGINS, logins
    assert 1 <= at_source.count("replication connection authorized") <= subscription_limit.MAX_ENABLED + 1
