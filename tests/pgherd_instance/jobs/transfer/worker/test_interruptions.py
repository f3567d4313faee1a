"""No row is lost or doubled when the worker is killed, or when the target fails over to a replica that lags."""

from __future__ import annotations

import contextlib
import os
import pickle
import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from tests.pgherd_instance.jobs.transfer.servers import LOGICAL, Move, Shop, cluster, new_shop, run, traces
from tests.support.host.addresses import free_port
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, _postmaster, binaries, unprivileged

pytestmark = pytest.mark.long

WORKER = """
import pickle, sys
from pgherd_instance.jobs.transfer.worker.loop import Worker
worker = Worker(pickle.load(sys.stdin.buffer), lambda report: print(report.phase, flush=True))
print("start", flush=True)
while True:
    print(worker.round().phase, flush=True)
"""


def killed_until(move: Move, goal: str, after: str, patience: float = 0.05, **changes: object) -> int:
    """Kill workers a random time after they report ``after``, until one reaches the goal. Return the kills."""
    for kills in range(18):
        command = [sys.executable, "-c", WORKER]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as worker:
            assert worker.stdin is not None
            assert worker.stdout is not None
            pickle.dump(move.transfer(**changes), worker.stdin)
            worker.stdin.close()
            phase = next(word for line in worker.stdout if (word := line.decode().strip()) in (after, goal))
            time.sleep(random.uniform(patience / 2, patience))
            os.killpg(worker.pid, signal.SIGKILL)
            if goal in (phase, *worker.stdout.read().decode().split()):
                return kills
        patience *= 1.5
    raise AssertionError(f"no worker reached {goal}")


@pytest.mark.parametrize("ending", ["confirm", "back"])
def test_the_worker_is_killed_in_every_phase(service: Server, local: Server, directory: Path, ending: str) -> None:
    if ending == "back" and service.major < 16:
        pytest.skip("only a superuser can subscribe in a plain server before 16")
    shop, other = new_shop(service), new_shop(service)
    move = Move.of(local, service, directory, shop, other, way_back=ending == "back")
    with Shop(shop, service, local) as client, Shop(other, service, local) as second:
        assert killed_until(move, "ready", "start")
        run(service, shop, "ALTER TABLE orders ADD remark text DEFAULT 'none'", "app")
        assert killed_until(move, "ready", "copy")
        assert killed_until(move, "switched", "switch", stage="switch")
        client.progress()
        assert killed_until(move, "done", "start", stage=ending)
        client.progress()
        second.progress()
    serving = local if ending == "confirm" else service
    client.assert_complete(serving)
    assert run(serving, shop, "SELECT DISTINCT remark FROM orders") == [("none",)]
    second.assert_complete(serving)
    assert traces(serving, shop) == traces(serving, other) == []


def test_the_worker_is_killed_while_it_switches_several_databases_at_a_time(
    service: Server, local: Server, directory: Path
) -> None:
    shops = [new_shop(service) for _ in range(5)]
    move = Move.of(local, service, directory, *shops)
    move.reach("ready")
    with Shop(shops[0], service, local) as first, Shop(shops[-1], service, local) as last:
        assert killed_until(move, "switched", "switch", patience=0.3, stage="switch")
        first.progress()
        last.progress()
    move.reach("done", stage="confirm")
    first.assert_complete(local)
    last.assert_complete(local)
    assert [traces(local, shop) for shop in shops] == [[]] * len(shops)


@contextlib.contextmanager
def lagging_replica(primary: Server, directory: Path) -> Iterator[Server]:
    """Run a replica that receives nothing after its base backup."""
    programs, folder = binaries(primary.major) / "bin", directory / "replica"
    folder.mkdir()
    folder.chmod(0o777)
    place = ["-h", primary.host, "-p", str(primary.port), "-U", "postgres", "-D", str(folder / "data")]
    environment = {"PGPASSWORD": SUPERUSER_PASSWORD.reveal()}
    command = [str(programs / "pg_basebackup"), *place, "--checkpoint=fast", "--no-sync"]
    subprocess.run(command, env=environment, check=True, cwd=folder, **unprivileged())  # type: ignore[call-overload]
    (folder / "data/standby.signal").touch()
    replica = replace(primary, port=free_port(primary.host), log=folder / "log")
    with _postmaster(replica, folder / "data", LOGICAL):
        yield replica


@pytest.mark.parametrize("moment", ["following", "stuck", "switched"])
def test_a_failover_of_the_target_loses_nothing(service: Server, directory: Path, moment: str) -> None:
    """The source has forgotten the rows that only the previous primary received.

    If it missed a DELETE, a later INSERT cannot be applied. If it missed the switch, the source has to serve again.
    """
    shop = new_shop(service, "CREATE TABLE names (id int PRIMARY KEY); INSERT INTO names VALUES (1)")
    with contextlib.ExitStack() as stack:
        with cluster() as primary, Shop(shop, service) as before:
            move = Move.of(primary, service, directory, shop)
            move.reach("ready")
            replica = stack.enter_context(lagging_replica(primary, directory))
            before.progress()
            run(service, shop, "DELETE FROM names")
            if moment == "switched":
                move.reach("switched", stage="switch")
            position = run(service, shop, "SELECT pg_current_wal_lsn()::text")[0][0]
            waiting = (
                f"SELECT 1 FROM pg_replication_slots WHERE database = '{shop}' AND confirmed_flush_lsn < '{position}'"
            )
            eventually(lambda: not run(service, shop, waiting), "the source has a confirmation of these rows")
        if moment == "stuck":
            run(service, shop, "INSERT INTO names VALUES (1)")
        assert len(run(replica, shop, "TABLE orders")) < len(before.acknowledged)
        run(replica, "postgres", "SELECT pg_promote()")
        move.local = replica
        with Shop(shop, service, replica, first=10**6) as after:
            move.reach("switched", stage="switch")
            after.progress()
        after.acknowledged |= before.acknowledged
        after.assert_complete(replica)
        assert run(replica, shop, "TABLE names") == ([(1,)] if moment == "stuck" else [])
        move.reach("done", stage="confirm")
