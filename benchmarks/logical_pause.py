"""Write pause of a logical upgrade: idle, and under steady writes with a checkpoint of a minute.

    .venv/bin/python benchmarks/logical_pause.py [RUNS]

The cluster has one member. Its checkpointer is stopped for a minute when the switch begins, so later checkpoints have
the disk's own speed. The client stops when a pooler would hold it. The pause ends with a commit on the new version.
"""

from __future__ import annotations

import contextlib
import shutil
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.pgherd_instance import api_server
from tests.pgherd_instance.jobs.logical_upgrade.slow_switches import prepared, reaches, slow_checkpoint
from tests.pgherd_instance.jobs.upgrade.upgrades import TARGET, upgrade
from tests.pgherd_instance.pods import PATIENCE, Pod, Pods, running
from tests.support.host.scratch import scratch_folder

CHECKPOINT = 60.0
ROWS, INTERVAL = 50, 0.01
TABLE = "CREATE TABLE written (id text PRIMARY KEY DEFAULT gen_random_uuid(), filler text DEFAULT repeat('x', 100))"
INSERT = "INSERT INTO written SELECT FROM generate_series(1, %s::int)"


def connect(pod: Pod) -> psycopg.Connection:
    password = pod.variables["PGPASSWORD_SUPERUSER"]
    return psycopg.connect(host=pod.address, user="postgres", password=password, connect_timeout=2, autocommit=True)


def write(pod: Pod, held: threading.Event) -> int:
    """Return the number of committed rows."""
    rows, due = 0, time.monotonic()
    with connect(pod) as server:
        while not held.wait((due := due + INTERVAL) - time.monotonic()):
            rows += server.execute(INSERT, (ROWS,)).rowcount
    return rows


def commit_on_the_new_version(pod: Pod) -> None:
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        with contextlib.suppress(psycopg.Error), connect(pod) as server:
            if server.info.server_version // 10000 == TARGET:
                server.execute("INSERT INTO counted DEFAULT VALUES")
                return
        time.sleep(0.05)
    raise SystemExit(pod.log())


def measure(pods: Pods, *, is_busy: bool) -> str:
    pod, held = prepared(pods, "pause", TABLE), threading.Event()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write, pod, held) if is_busy else None
        try:
            with slow_checkpoint(pod):
                upgrade(pod, 1, "--go")
                reaches(pods, pod, "run")
                time.sleep(CHECKPOINT if is_busy else 0)
            reaches(pods, pod, "stop")
        finally:
            held.set()
        began = time.monotonic()
    pod.run("touch", str(pod.data.with_name("upgrade") / "held"))
    commit_on_the_new_version(pod)
    pause, rows = time.monotonic() - began, writer.result() if writer else 0
    found = pod.sql("SELECT count(*) FROM written")
    return f"{'busy' if is_busy else 'idle'}: {pause:.2f} s, {found} of {rows} rows"


def main() -> None:
    folder = scratch_folder("pgi-api-")
    folder.chmod(0o755)
    with api_server.localkube(folder) as api:
        for is_busy in (False, True) * int(sys.argv[1] if sys.argv[1:] else 2):
            with running(api) as pods:
                print(measure(pods, is_busy=is_busy), flush=True)
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
