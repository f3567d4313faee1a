"""The cost of an import: by tables, by databases, and against ``pg_dump`` with ``pg_restore``.

    .venv/bin/python benchmarks/transfer.py tables 2000 20000
    .venv/bin/python benchmarks/transfer.py databases 200 [--method dump] [--way-back]
    .venv/bin/python benchmarks/transfer.py copy 5000

The pod's worker runs in this process, between two servers of the tests. The source's user is no superuser. CPU is that
of both servers, the worker and its programs. Connections are counted in the servers' logs, so none is missed.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgherd_instance.jobs.transfer.report import Report
from pgherd_instance.jobs.transfer.worker.loop import Worker
from pgjobs import Phase
from tests.pgherd_instance.jobs.transfer import load
from tests.pgherd_instance.jobs.transfer.servers import Move, cluster, managed, run
from tests.support.host.scratch import scratch_folder
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, binaries

MAJOR = 18
SETTINGS = {"shared_buffers": "256MB", "max_locks_per_transaction": "1024", "wal_retrieve_retry_interval": "5s"}
LARGE = """
CREATE TABLE t{0} (id bigint, account int, at timestamptz, token text, note text);
INSERT INTO t{0} SELECT n, n % 100003, now() + n * interval '1 s', md5(n::text), repeat(md5((-n)::text), 13)
FROM generate_series(1, {1}) n;
ALTER TABLE t{0} ADD PRIMARY KEY (id); CREATE INDEX ON t{0} (account)"""
LARGE_TABLES, ROWS_IN_MEGABYTE = 4, 1953


class CopiedError(Exception):
    """Ends the worker when the comparison begins."""


@contextlib.contextmanager
def servers(databases: int = 1) -> Iterator[tuple[Server, Server, Path]]:
    """Yield the source, the target and a folder."""
    settings, folder = SETTINGS | load.for_databases(databases), scratch_folder("pgherd-transfer-")
    folder.chmod(0o755)
    settings |= {"max_logical_replication_workers": "5", "max_active_replication_origins": str(databases + 4)}
    try:
        with managed(MAJOR, **settings) as source, cluster(MAJOR, **settings) as target:
            yield source, target, folder
    finally:
        shutil.rmtree(folder)


def processor_seconds(*running: Server) -> float:
    """Return the CPU seconds of this process, its ended programs, and the servers with all their processes."""
    ticks = 0
    for server in running:
        postmaster = (server.log.parent / "data/postmaster.pid").read_text().split()[0]
        for pid in (postmaster, *Path(f"/proc/{postmaster}/task/{postmaster}/children").read_text().split()):
            with contextlib.suppress(OSError):
                ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]))
    return sum(os.times()[:4]) + ticks / os.sysconf("SC_CLK_TCK")


def work(move: Move, stage: str, goal: Phase, say: Callable[[Report], None] = lambda _: None) -> str:
    """Run a worker as the pod does, with its pauses, and return the message of the goal."""

    def goes_on(report: Report) -> bool:
        move.reports.append(report)
        if report.phase in (Phase.BLOCKED, Phase.REFUSED, Phase.PAUSED):
            raise SystemExit(report.message)
        return report.phase != goal

    Worker(move.transfer(stage=stage), say).run(goes_on)
    return move.reports[-1].message


def by_tables(counts: list[int]) -> None:
    costs = []
    for count in counts:
        with servers() as (source, target, folder):
            name = load.with_tables(source, "many", count)
            run(source, name, "VACUUM ANALYZE")
            blocks, cpu, began = load.blocks_read(source, name), processor_seconds(source, target), time.monotonic()
            since = source.log.stat().st_size
            message = work(Move.of(target, source, folder, name), "switch", Phase.SWITCHED)
            costs.append((processor_seconds(source, target) - cpu, load.blocks_read(source, name) - blocks))
            logins = load.connections(source, since)[1]
            figures = f"{costs[-1][0]:.1f} s of CPU, {costs[-1][1]:,} blocks and {logins} logins at the source"
            print(f"{count} tables: {figures}, {time.monotonic() - began:.0f} s; {message}", flush=True)
    ratios = f"{costs[-1][0] / costs[0][0]:.1f} times the CPU and {costs[-1][1] / costs[0][1]:.1f} times the reads"
    print(f"{counts[-1] / counts[0]:.0f} times the tables cost {ratios}")


def by_databases(count: int, method: str, *, way_back: bool = False) -> None:
    with servers(count) as (source, target, folder):
        for number in range(count):
            load.with_tables(source, f"tenant_{number}", 2)
        starts = [server.log.stat().st_size for server in (source, target)]
        cpu, began = processor_seconds(source, target), time.monotonic()
        move = Move.of(target, source, folder, method=method, way_back=way_back)
        message = work(move, "switch", Phase.SWITCHED)
        print(f"{count} databases, after {time.monotonic() - began:.0f} s: {message}", flush=True)
        work(move, "confirm", Phase.DONE)
        print(f"in all: {processor_seconds(source, target) - cpu:.0f} s of CPU, {time.monotonic() - began:.0f} s")
        for name, server, since in zip(("source", "target"), (source, target), starts, strict=True):
            print("{}: at most {} connections, {} logins".format(name, *load.connections(server, since)))


def against_dump(megabytes: int) -> None:
    """The copy ends when all rows, indexes and statistics exist. A restore has no comparison either."""

    def say(report: Report) -> None:
        if report.phase == Phase.COMPARE:
            raise CopiedError

    def dump_and_restore() -> None:
        run(target, "postgres", "CREATE DATABASE restored")
        program(source, "pg_dump", "-j2", "-Fd", "-f", str(folder / "dump"), "large")
        program(target, "pg_restore", "-j2", "-d", "restored", str(folder / "dump"))

    def copy() -> None:
        with contextlib.suppress(CopiedError):
            work(Move.of(target, source, folder, "large"), "follow", Phase.READY, say)

    with servers() as (source, target, folder):
        run(source, "postgres", "CREATE DATABASE large OWNER app")
        for number in range(LARGE_TABLES):
            run(source, "large", LARGE.format(number, megabytes * ROWS_IN_MEGABYTE // LARGE_TABLES), "app")
        run(source, "large", "VACUUM ANALYZE")
        print(run(source, "large", "SELECT pg_size_pretty(pg_database_size('large'))")[0][0], "with indexes")
        for name, step in (("pg_dump -j 2 and pg_restore -j 2", dump_and_restore), ("import", copy)):
            run(target, "postgres", "DROP DATABASE IF EXISTS restored")
            cpu, began = processor_seconds(source, target), time.monotonic()
            step()
            figures = f"{time.monotonic() - began:.1f} s, {processor_seconds(source, target) - cpu:.1f} s of CPU"
            print(f"{name}: {figures}, load average {os.getloadavg()[0]:.0f}", flush=True)


def program(server: Server, name: str, *arguments: str) -> None:
    command = [str(binaries(MAJOR) / "bin" / name), "-h", server.host, "-p", str(server.port), "-U", "postgres"]
    subprocess.run([*command, *arguments], env={"PGPASSWORD": SUPERUSER_PASSWORD.reveal()}, check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("goal", choices=("tables", "databases", "copy"))
    parser.add_argument("sizes", type=int, nargs="+", help="numbers of tables or databases, or megabytes")
    parser.add_argument("--method", choices=("logical", "dump"), default="logical", help="for the goal databases")
    parser.add_argument("--way-back", action="store_true", help="for the goal databases")
    options = parser.parse_args()
    if options.goal == "tables":
        by_tables(options.sizes)
    for size in options.sizes if options.goal == "databases" else ():
        by_databases(size, options.method, way_back=options.way_back)
    for size in options.sizes if options.goal == "copy" else ():
        against_dump(size)


if __name__ == "__main__":
    main()
