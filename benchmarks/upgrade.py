"""Duration of ``pg_upgrade`` and of the snapshot for replicas, by number of tables and size of the data.

This is the part of the write pause that depends on the data. Shutdown, Patroni's start and promotion do not. CPU
seconds are printed next to wall time, because they also hold on a busy machine. PostgreSQL refuses to run as root, so
run this as another user:

    python benchmarks/upgrade.py FOLDER_WITH_PROGRAMS 15 18

``FOLDER_WITH_PROGRAMS`` has one folder for each major version.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import psycopg
from psycopg import sql

from pgherd_instance.config.environment import Role
from pgherd_instance.generations import snapshot
from pgherd_instance.generations.journal import Journal, Phase
from pgherd_instance.postgres.pg_upgrade import pg_upgrade
from pgherd_instance.postgres.programs import InstanceLayout, run

PR_SET_CHILD_SUBREAPER = 36
CASES = ((10, 10), (10, 300), (10, 1200), (1000, 300), (5000, 300))
"""(tables, megabytes)."""


def measure(installed: Path, source: str, target: str, tables: int, megabytes: int) -> tuple[float, float, float]:
    """Return the wall and CPU seconds of pg_upgrade, and the seconds of the snapshot."""
    with tempfile.TemporaryDirectory(prefix="upg-") as folder:
        layout = InstanceLayout(Path(folder) / "data", installed, Role("postgres", ""))
        for major, data in ((source, layout.data), (target, layout.new)):
            sums = ["--no-data-checksums"] if int(major) >= 18 else []
            options = ["--username=postgres", "--auth=trust", "--no-sync", "--encoding=UTF8", "--locale=C", *sums]
            run(layout, [layout.program(major, "initdb"), "-D", str(data), *options], Path(folder)).check_returncode()
        control = [layout.program(source, "pg_ctl"), "-D", str(layout.data), "-w", "-l", f"{folder}/log"]
        start = f"-c listen_addresses='' -k {folder} -c fsync=off -c max_wal_size=8GB -c max_locks_per_transaction=9999"
        subprocess.run([*control, "-o", start, "start"], check=True, stdout=subprocess.DEVNULL)
        with psycopg.connect(host=folder, user="postgres", dbname="postgres", autocommit=True) as server:
            for number in range(tables):
                table = sql.Identifier(f"t{number}")
                server.execute(sql.SQL("CREATE TABLE {} (id int PRIMARY KEY, word text)").format(table))
            # A row of 1,000 bytes; seven fit into a page.
            fill = "INSERT INTO t0 SELECT n, repeat('x', 1000) FROM generate_series(1, %s) AS n"
            server.execute(fill, (megabytes * 900,))
        subprocess.run([*control, "stop"], check=True, stdout=subprocess.DEVNULL)
        os.sync()
        began, before = time.monotonic(), processors()
        done = pg_upgrade(layout, source, target)
        upgraded, after = time.monotonic(), processors()
        if done.returncode:
            raise SystemExit(done.stdout[-2000:])
        snapshot.write(layout, Journal(Phase.LINKED, source, target))
        return upgraded - began, after - before, time.monotonic() - upgraded


def processors() -> float:
    """Return the CPU seconds of all exited descendants, including orphaned servers."""
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def main() -> None:
    """Print one line for each case."""
    installed, source, target = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    print(f"{'tables':>7} {'MB':>6} {'pg_upgrade':>11} {'processors':>11} {'snapshot':>9} {'load':>6}")
    for tables, megabytes in CASES:
        upgrade, used, copy = measure(installed, source, target, tables, megabytes)
        load = os.getloadavg()[0]
        print(f"{tables:7} {megabytes:6} {upgrade:9.1f} s {used:9.1f} s {copy:7.1f} s {load:6.1f}", flush=True)


if __name__ == "__main__":
    main()
