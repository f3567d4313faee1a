"""Point-in-time recovery and the repair of a copy, compared with pgBackRest and with local files.

    .venv/bin/python benchmarks/recovery.py [--megabytes 5000] [--segments 300] [--latency 30]
    .venv/bin/python benchmarks/recovery.py --estimates 1x2000 1x20000 200x10

Needs pgBackRest 2.55 or newer, on the PATH or in ``PGBACKREST``. It gets eight processes; two were slower.

One PostgreSQL holds pgbench's tables. Each tool backs it up to one S3 store, and archives the WAL of later updates.

* Repair: 5% of a restored copy's pages are overwritten, scattered at random. pgBackRest runs a delta restore from the
  store, and pgherd compares the copy with the running server.
* Recovery: the time from an empty directory to a writable server with all WAL, through a delaying proxy.
  "Local files" copies an uncompressed backup and each WAL file with ``cp``.
* Estimates: the duration of pgherd's recovery against its prediction, for DATABASESxTABLES and 10 WAL files.
"""

from __future__ import annotations

import argparse
import os
import random
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg
from archive_tools import OURS, Place, Tool, ours, pgbackrest, run
from archiving import MAJOR, Bench, Results, wait_for_bucket

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgarchive import recovery, target_search
from pgarchive.archive import open_archive, read_contents
from pgarchive.archiver.recovery import fetching
from pgarchive.choose import Impossible, Target
from pgarchive.increment import PAGE
from pgarchive.restore import changed_pages, restore
from pgarchive.system.processors import usable_cores
from pgherd_instance.jobs.restore.restore_in_place import STARTS
from tests.pgarchive.databases import Database, place
from tests.support.stores.object_stores import Servers
from tests.support.stores.slow_store import DelayingProxy

PEER = "pgBackRest"
BEST = {
    "repo1-bundle": "y",
    "repo1-block": "y",
    "archive-async": "y",
    "archive-get-queue-max": "256MiB",
    "process-max": 8,
}
CHANGED = 0.05
SERVER = {"archive_mode": "off", "shared_buffers": "256MB", "max_wal_size": "4GB", "hot_standby": "off", "fsync": "on"}
SERVER["recovery_init_sync_method"] = "syncfs"
UPDATE = "UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid >= %s AND aid < %s"
ROWS_AT_ONCE = 20_000


def timed(name: str, work: Callable[[], object], times: dict[str, float]) -> None:
    os.sync()
    began = time.monotonic()
    work()
    times[name] = time.monotonic() - began


def show(title: str, times: Mapping[str, float]) -> None:
    print(title)
    for name, seconds in times.items():
        print(f"  {name:12} {seconds:7.1f} s   {seconds / times[OURS]:5.2f}", flush=True)


def overwrite_pages(data: Path) -> None:
    chance = random.Random(1)
    for file in sorted((data / "base").glob("*/*")):
        with file.open("r+b") as opened:
            for page in range(file.stat().st_size // PAGE):
                if chance.random() < CHANGED:
                    os.pwrite(opened.fileno(), b"changed!", page * PAGE + 100)


def repair(database: Database, peer: Tool, copy: Database) -> None:
    times: dict[str, float] = {}
    sent: list[int] = []
    copy.data.mkdir(mode=0o700)
    run(peer.restore(copy.data))
    overwrite_pages(copy.data)
    timed(PEER, lambda: run([*peer.restore(copy.data), "--delta"]), times)
    overwrite_pages(copy.data)
    timed(OURS, lambda: sent.append(changed_pages.copy(database.conninfo, copy.data, usable_cores())), times)
    size = sum(file.stat().st_size for file in (copy.data / "base").glob("*/*"))
    show(f"repair; pgherd transferred {sent[0] / size:.1%} of {size >> 20} MiB, including WAL", times)
    shutil.rmtree(copy.data)


def write_wal(database: Database, segments: int) -> object:
    """Update rows until that much WAL is archived. Return the rows of the table that is created last."""
    with database.connect() as session:
        ((rows, start),) = session.execute("SELECT max(aid), pg_current_wal_lsn() FROM pgbench_accounts").fetchall()
        chance, written = random.Random(1), "SELECT pg_current_wal_lsn() - %s < %s"
        while session.execute(written, [start, segments << 24]).fetchone() == (True,):
            session.execute(UPDATE, [first := chance.randrange(rows), first + ROWS_AT_ONCE])
        session.execute("CREATE TABLE last AS SELECT 1")
        session.execute("SELECT pg_switch_wal()")
        while any((database.data / "pg_wal/archive_status").glob("*.ready")):
            time.sleep(0.1)
        return session.execute("TABLE last").fetchall()


def become_writable(copy: Database, expected: object) -> None:
    began = time.monotonic()
    copy.start(**SERVER)
    copy.recovered()
    print(f"    the server took {time.monotonic() - began:.1f} s", flush=True)
    with copy.connect() as session:
        assert session.execute("TABLE last").fetchall() == expected


def recover_ours(variables: Mapping[str, str], copy: Database, expected: object) -> None:
    archive = open_archive(variables)
    found = target_search.find(archive, read_contents(archive), Target())
    assert not isinstance(found, Impossible), found
    print(f"    the estimate is {found[0].seconds + STARTS:.1f} s", flush=True)
    restore.restore(archive, found[0].chain, copy.data, restore.Options())
    with fetching(variables, copy.data) as command:
        recovery.write(copy.data, recovery.settings(*found, command))
        become_writable(copy, expected)


def recover_peer(peer: Tool, copy: Database, expected: object) -> None:
    copy.data.mkdir(mode=0o700)
    run([word for word in peer.restore(copy.data) if word != "--type=immediate"])
    become_writable(copy, expected)


def recover_local(local: Path, copy: Database, expected: object) -> None:
    subprocess.run(["cp", "-a", "--reflink=never", local / "base", copy.data], check=True)
    recovery.write(copy.data, {"restore_command": f"cp {local}/%f %p"})
    become_writable(copy, expected)


@contextmanager
def archives(database: Database, latency: float) -> Iterator[tuple[Mapping[str, str], Tool, Path]]:
    """Yield our variables, the peer and the local folder. Each has a backup, and gets the later WAL."""
    program = os.environ.get("PGBACKREST") or "pgbackrest"
    with Servers() as servers, ExitStack() as stack:
        wait_for_bucket(servers)
        proxy = DelayingProxy(servers.variables("s3-tls", "first")["AWS_ENDPOINT"])
        places = []
        for name in ("ours", "peer", "local"):
            (folder := database.folder / name).mkdir()
            places.append(Place(database, folder, {**servers.variables("s3-tls", name), "AWS_ENDPOINT": proxy.address}))
        own, local = stack.enter_context(ours(places[0])), places[2].folder
        peer = stack.enter_context(pgbackrest(program, BEST, places[1]))
        commands = f"({own.archive}) && ({peer.archive}) && cp %p {shlex.quote(str(local))}/%f"
        Bench(database, Results(database)).archive_with(commands)
        for tool in (own, peer):
            run(tool.full, tool.variables)
        database.program("pg_basebackup", "-D", local / "base", "-d", database.conninfo, "-c", "fast", "-X", "none")
        proxy.seconds.value = latency
        yield places[0].store, peer, local


def compare_estimate(case: str, latency: float) -> None:
    databases, tables = map(int, case.split("x"))
    with place(MAJOR) as database, place(MAJOR) as copy, Servers() as servers, ExitStack() as stack:
        stack.callback(lambda: [server.stop("immediate") for server in (database, copy)])
        (bench := Bench(database, Results(database))).fill(50)
        for name in (f"d{number}" for number in range(databases)):
            with database.connect() as server:
                server.execute(f"CREATE DATABASE {name} STRATEGY file_copy")
            with psycopg.connect(database.conninfo, dbname=name, autocommit=True) as session:
                for number in range(tables):
                    session.execute(f"CREATE TABLE t{number} (id int PRIMARY KEY, word text)")
        wait_for_bucket(servers)
        proxy = DelayingProxy(servers.variables("s3-tls", "first")["AWS_ENDPOINT"])
        proxy.seconds.value = latency
        variables = {**servers.variables("s3-tls", "ours"), "AWS_ENDPOINT": proxy.address}
        (folder := database.folder / "ours").mkdir()
        own = stack.enter_context(ours(Place(database, folder, variables)))
        bench.archive_with(own.archive)
        run(own.full, own.variables)
        expected, times = write_wal(database, 10), dict[str, float]()
        database.stop("immediate")
        timed(OURS, lambda: recover_ours(variables, copy, expected), times)
        show(f"recovery of {case}", times)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=5000)
    parser.add_argument("--segments", type=int, default=300)
    parser.add_argument("--latency", type=int, default=30, help="milliseconds for each request to the store")
    parser.add_argument("--estimates", nargs="+", default=[], metavar="DATABASESxTABLES")
    options = parser.parse_args()
    for case in options.estimates:
        compare_estimate(case, options.latency / 1000)
    if options.estimates:
        return
    with place(MAJOR) as database, place(MAJOR) as copy, ExitStack() as stack:
        stack.callback(lambda: [server.stop("immediate") for server in (database, copy)])
        Bench(database, Results(database)).fill(options.megabytes)
        variables, peer, local = stack.enter_context(archives(database, options.latency / 1000))
        repair(database, peer, copy)
        expected, times = write_wal(database, options.segments), dict[str, float]()
        database.stop("immediate")
        shutil.rmtree(database.data)
        for name, recover in (
            ("local files", lambda: recover_local(local, copy, expected)),
            (OURS, lambda: recover_ours(variables, copy, expected)),
            (PEER, lambda: recover_peer(peer, copy, expected)),
        ):
            timed(name, recover, times)
            copy.stop("immediate")
            shutil.rmtree(copy.data)
        show(f"recovery with {options.segments} WAL files; load {os.getloadavg()[0]:.0f}", times)


if __name__ == "__main__":
    main()
