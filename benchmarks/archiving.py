"""Backups, restores and WAL archiving, compared with pgBackRest and barman-cloud.

    .venv/bin/python benchmarks/archiving.py [--store folder|s3] [--megabytes 450] [--segments 32] [--rounds 3]

It needs pgbackrest and barman-cloud-backup on the PATH. All tools use lz4 and two processes, or four for WAL. S3 is a
local SeaweedFS.

One PostgreSQL holds pgbench's tables. In each round, every tool starts with an empty archive and runs the same steps.
The order of the tools rotates between rounds. A step is one command that a user or PostgreSQL would run.

The output has the median times, and the median of each round's ratio to pgarchive. A ratio above 1 is slower than
pgarchive. CPU covers the command and its children, and its sessions in the server, which make the increments of
pgarchive. It is omitted for WAL, which pgarchive sends from a long-running process.
"""

from __future__ import annotations

import argparse
import itertools
import os
import resource
import shutil
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import psutil
from archive_tools import OURS, PROCESSES, Place, Start, Tool, run, tools
from psycopg import sql

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgarchive.archive import open_archive
from pgarchive.archiver.service import patient
from tests.pgarchive.databases import Database, place
from tests.support.servers.postgresql_server import using_current
from tests.support.stores.object_stores import Servers

MAJOR = 17
"""Debian's current build, because the pinned ones are too old for incremental backups."""
MEGABYTES_OF_A_SCALE = 15
CHANGES = 4000
"""Transactions of pgbench between the full backup and the increment."""
PATIENCE = 300
WAL = ("one segment", "backlog")
STEPS = ("full", "restore of the full backup", "increment", "restore with the increment", *WAL)


@dataclass(frozen=True)
class Cost:
    seconds: float
    cpu: float


@dataclass
class Results:
    """The cost of each step, by tool and round."""

    database: Database
    costs: dict[str, dict[str, list[Cost]]] = field(default_factory=lambda: defaultdict(lambda: defaultdict(list)))

    @contextmanager
    def measured(self, step: str, tool: str) -> Iterator[None]:
        clock, cpu = time.monotonic(), _cpu(self.database)
        yield
        self.costs[step][tool].append(Cost(time.monotonic() - clock, _cpu(self.database) - cpu))

    def show(self) -> None:
        for step in STEPS:
            print(f"\n{step}")
            ours = self.costs[step][OURS]
            for tool, costs in self.costs[step].items():
                seconds = statistics.median(cost.seconds for cost in costs)
                pairs = list(zip(costs, ours, strict=True))
                times = [theirs.seconds / mine.seconds for theirs, mine in pairs]
                spread = f"({min(times):.2f} to {max(times):.2f})"
                line = f"  {tool:38} {seconds:7.3f} s   {statistics.median(times):5.2f} {spread}"
                if step not in WAL:
                    line += f"   CPU {statistics.median(cost.cpu for cost in costs):5.2f} s"
                    line += f" {statistics.median(theirs.cpu / mine.cpu for theirs, mine in pairs):5.2f}"
                print(line)


def _cpu(database: Database) -> float:
    """Return the CPU seconds of all commands and server processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    server = psutil.Process(int((database.data / "postmaster.pid").read_text().split()[0])).cpu_times()
    return usage.ru_utime + usage.ru_stime + server.children_user + server.children_system


class Bench:
    """A running server with data, and the steps."""

    def __init__(self, database: Database, results: Results) -> None:
        self.database = database
        self._results = results
        self._status = database.data / "pg_wal" / "archive_status"

    def fill(self, megabytes: int) -> None:
        made = self.database.program("initdb", "-D", self.database.data, "-U", "postgres", "--auth=trust", "--no-sync")
        assert made.returncode == 0, made.stderr
        self.database.start(archive_mode="on", max_wal_size="8GB", summarize_wal="on", shared_buffers="128MB")
        self._pgbench("-i", "-q", "-s", max(1, megabytes // MEGABYTES_OF_A_SCALE))

    def _pgbench(self, *options: object) -> None:
        done = self.database.program("pgbench", "-h", self.database.folder, "-U", "postgres", *options, "postgres")
        assert done.returncode == 0, done.stderr

    def archive_with(self, command: str) -> None:
        """Discard all WAL so far, and archive later WAL with this command."""
        with self.database.connect() as connection:
            for setting in ("/bin/true", command):
                connection.execute(sql.SQL("ALTER SYSTEM SET archive_command = {}").format(setting))
                connection.execute("SELECT pg_reload_conf()")
                if setting != command:
                    connection.execute("CHECKPOINT")
                    connection.execute("SELECT pg_switch_wal()")
                    deadline = time.monotonic() + PATIENCE
                    while any(self._status.glob("*.ready")):
                        assert time.monotonic() < deadline, "WAL is not archived"
                        time.sleep(0.05)

    def back_up(self, step: str, running: Mapping[str, Tool], target: Path) -> None:
        """Take a backup with each tool, then restore it with each."""
        commands = {name: tool.full if step == "full" else tool.increment for name, tool in running.items()}
        able = {name: (running[name], command) for name, command in commands.items() if command}
        for name, (tool, command) in able.items():
            self.archive_with(tool.archive)
            with self._results.measured(step, name):
                run(command, tool.variables)
        restore = "restore of the full backup" if step == "full" else "restore with the increment"
        for name, (tool, _) in able.items():
            target.mkdir(mode=0o700)
            with self._results.measured(restore, name):
                run(tool.restore(target), tool.variables)
            assert (target / "global" / "pg_control").exists()
            shutil.rmtree(target)

    def change(self) -> None:
        self._pgbench("-n", "-c", 2, "-t", CHANGES // 2)

    def noise(self, segments: int) -> list[str]:
        """Write WAL that compresses badly and is not archived; returns the names of whole segments."""
        self.archive_with("/bin/false")
        with self.database.connect() as connection:
            connection.execute("CREATE EXTENSION pgcrypto")
            connection.execute("CREATE TABLE noise (content bytea)")
            connection.execute("ALTER TABLE noise ALTER content SET STORAGE EXTERNAL")
            while len(names := sorted(file.stem for file in self._status.glob("*.ready"))) < segments:
                connection.execute("INSERT INTO noise SELECT gen_random_bytes(1000) FROM generate_series(1, 12000)")
        return names[:segments]

    def archive(self, name: str, tool: Tool, segments: Sequence[str]) -> None:
        """Archive like PostgreSQL: the first segment alone, then all others as a backlog."""
        shutil.rmtree(self._status)
        self._status.mkdir()
        for step, waiting in zip(WAL, (segments[:1], segments[1:]), strict=True):
            for segment in waiting:
                (self._status / f"{segment}.ready").touch()
            with self._results.measured(step, name):
                for segment in waiting:
                    command = tool.archive.replace("%p", f"pg_wal/{segment}").replace("%f", segment)
                    subprocess.run(command, shell=True, check=True, cwd=self.database.data, capture_output=True)
                    (self._status / f"{segment}.ready").unlink()


@contextmanager
def started(starts: Mapping[str, Start], database: Database, servers: Servers | None) -> Iterator[dict[str, Tool]]:
    """Set up every tool with an empty archive."""
    folder = database.folder / "tools"
    with ExitStack() as stack:
        running = {}
        for number, (name, start) in enumerate(starts.items()):
            own = folder / str(number)
            own.mkdir(parents=True)
            store = servers.variables("s3-tls", f"{time.time_ns()}") if servers else {}
            running[name] = stack.enter_context(start(Place(database, own, store)))
        yield running
    shutil.rmtree(folder)


def wait_for_bucket(servers: Servers) -> None:
    """Wait for the bucket, because the store answers before it has created it."""
    store = open_archive(servers.variables("s3-tls", "first")).store
    patient(lambda: store.write("first", [b"content"]), PATIENCE)


def rotated(starts: Mapping[str, Start], rounds: int) -> Iterator[dict[str, Start]]:
    """Return the tools in a different order for each round."""
    names = list(starts)
    for first in itertools.islice(itertools.cycle(range(len(names))), rounds):
        yield {name: starts[name] for name in names[first:] + names[:first]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--store", choices=("folder", "s3"), default="folder")
    parser.add_argument("--megabytes", type=int, default=450)
    parser.add_argument("--segments", type=int, default=32)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    starts = tools(remote=options.store == "s3")
    with using_current(MAJOR), place(MAJOR) as database, ExitStack() as stack:
        servers = stack.enter_context(Servers()) if options.store == "s3" else None
        if servers:
            wait_for_bucket(servers)
        results = Results(database)
        bench = Bench(database, results)
        bench.fill(options.megabytes)
        stack.callback(database.stop, "immediate")
        for order in rotated(starts, options.rounds):
            with started(order, database, servers) as running:
                bench.back_up("full", running, database.folder / "restored")
                bench.change()
                bench.back_up("increment", running, database.folder / "restored")
        segments = bench.noise(options.segments + 1)
        for order in rotated(starts, options.rounds):
            with started(order, database, servers) as running:
                for name, tool in running.items():
                    bench.archive(name, tool, segments)
    print(f"{options.megabytes} MB, {options.segments} segments, {options.rounds} rounds, {options.store}")
    print(f"{PROCESSES} processes each, {os.cpu_count()} processors, load {os.getloadavg()[0]:.0f}")
    results.show()


if __name__ == "__main__":
    main()
