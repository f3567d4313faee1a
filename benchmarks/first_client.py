"""A database of ten times its memory: the reads of its backup, and the time until a client commits after its loss.

    .venv/bin/python benchmarks/first_client.py [recovery] [timelines] [--segments 40] [--megabytes 2560]

Needs root, cgroups version 1, and pgBackRest 2.55 or newer, on the PATH or in ``PGBACKREST``.

One member on localkube has 256Mi including its page cache, and a table with random text keys. Its disk reads 125 MB/s,
and each request to its S3 store takes 30 ms more.

* Reads: the bytes that the pod reads from the disk during ``pgherd backup``, which verifies each page.
* Recovery: the cluster is deleted, and its manifest is applied again. The time ends when a role of the manifest commits
  through the Service. pgBackRest restores its own backup of the same server, and a plain PostgreSQL replays the same
  WAL, within the same limits. It has bundles and ``archive-async``, and no operator, pod or Patroni to start.
* Timelines: ``pgherd backups`` for a small cluster, before and after 299 promotions. Each time is a median of five.
  A backup of the first timeline remains, so each history file is read.
"""

from __future__ import annotations

import argparse
import os
import random
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path

import psycopg
from archive_tools import OURS, Place, Tool, pgbackrest, run
from recovery import BEST, PEER, SERVER, show, timed

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgarchive.archive import open_archive
from pgarchive.names import is_segment
from pgarchive.ownership.heartbeat import SILENT_AFTER
from tests.pgarchive.databases import Database, place
from tests.support.host import control_groups
from tests.support.host.polling import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import ApiRefusal
from tests.support.platform.slow_site import LATENCY, MEMORY, SlowSite, grow, slow_site, wait_archived
from tests.support.servers.postgresql_server import binaries
from tests.system.e2e.commands import command, done

MAJOR, DISK_RATE, TIMELINES = 18, 125_000_000, 300
UPDATE = "UPDATE orders SET amount = amount + 1 WHERE key = ANY (ARRAY(SELECT md5(n::text) FROM unnest(%s::int[]) n))"
FOR_A_FULL_RESTORE = {"repo1-block": "n", "process-max": 4, "archive-check": "n"}
STEP = re.compile(r"starting Patroni|progress: [^:]*$|recovery is complete|initialized a new cluster")
COMMIT = "CREATE TABLE first_client AS SELECT 1"


def create(site: SlowSite, name: str) -> Cluster:
    return Cluster(site.place.api, name).create(numberOfInstances=1, patroni={"loop_wait": 1}, **site.spec(retain=1))


def backed_up(cluster: Cluster) -> Cluster:
    cluster.wait_settled(members=1)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
    return cluster


def data_of(site: SlowSite, cluster: Cluster) -> Path:
    return site.place.volume(f"{cluster.name}-0") / "pgroot/data"


def measure_reads(site: SlowSite, cluster: Cluster) -> None:
    size, before = int(cluster.ask("SELECT sum(pg_database_size(oid)) FROM pg_database")), site.bytes_read()
    command(site.place, "backup", cluster.name)
    print(
        f"the backup of {size >> 20} MiB has read {(site.bytes_read() - before) / size:.2f} times as much", flush=True
    )


def update_at_random(cluster: Cluster, rows: int, segments: int) -> None:
    chance, start = random.Random(1), cluster.ask("SELECT pg_current_wal_lsn()")
    with cluster.connect() as session:
        while session.execute("SELECT pg_current_wal_lsn() - %s < %s", [start, segments << 24]).fetchone()[0]:
            session.execute(UPDATE, [chance.choices(range(rows), k=1000)])
        session.execute("CREATE TABLE last AS SELECT 1")
    wait_archived(cluster)


def give_wal(peer: Tool, archive: Mapping[str, str], first: str, folder: Path) -> None:
    """Copy the archived WAL to the peer, because a member has only pgherd's ``archive_command``."""
    wal = open_archive(archive).wal
    for name in (one for one in wal.names(first[:-1]) if is_segment(one) and one >= first):
        wal.fetch(name, folder / name)
        run(["sh", "-c", peer.archive.replace("%p", f"--no-archive-async {folder / name}")])
        (folder / name).unlink()


def recover_peer(peer: Tool, copy: Database, settings: Mapping[str, str]) -> None:
    began = time.monotonic()
    copy.data.mkdir(mode=0o700)
    run([word for word in peer.restore(copy.data) if word != "--type=immediate"])
    run(["chown", "-R", os.getuid(), copy.data])
    print(f"    {PEER} has restored the files in {time.monotonic() - began:.1f} s", flush=True)
    (copy.data / "postgresql.conf").write_text("")
    copy.start(**{**SERVER, **settings})
    copy.recovered()
    with copy.connect() as session:
        session.execute(f"{COMMIT} FROM last")


def recover_ours(site: SlowSite, name: str) -> None:
    cluster = create(site, name)

    def commits() -> bool:
        with cluster.connect(user="zalando") as session:
            return bool(session.execute(f"{COMMIT} FROM last"))

    eventually(commits, "the application commits", 3600, ignored=(psycopg.Error, ApiRefusal))


def within_limits(site: SlowSite, work: Callable[[], None]) -> None:
    for group in (site.memory, site.disk):
        control_groups.move([os.getpid()], group)
    work()
    for group in (site.memory, site.disk):
        control_groups.move([os.getpid()], group.parent)


def measure_recovery(site: SlowSite, size: int, segments: int) -> None:
    cluster = backed_up(create(site, "grown"))
    rows = grow(cluster, size)
    with cluster.connect() as session:
        session.execute("VACUUM ANALYZE orders")
    wait_archived(cluster)
    settings = {name: cluster.ask(f"SHOW {name}") for name in ("shared_buffers", "max_wal_size")}
    with place(MAJOR) as copy, ExitStack() as stack:
        stack.callback(copy.stop, "immediate")
        server = {
            "pg1-path": cluster.ask("SHOW data_directory"),
            "pg1-socket-path": cluster.ask("SHOW unix_socket_directories"),
        }
        store = {**site.servers.variables("s3-tls", "peer"), "AWS_ENDPOINT": site.line.address}
        program, options = os.environ.get("PGBACKREST") or "pgbackrest", {**BEST, **FOR_A_FULL_RESTORE}
        peer = stack.enter_context(pgbackrest(program, options, Place(copy, copy.folder, store, server)))
        first, archive = cluster.ask("SELECT pg_walfile_name(pg_current_wal_lsn() + 1)"), site.archive_of(cluster)
        run(peer.full)
        site.slow_down(pods=1, disk_rate=DISK_RATE)
        measure_reads(site, cluster)
        update_at_random(cluster, rows, segments)
        give_wal(peer, archive, first, copy.folder)
        command(site.place, "delete", cluster.name)
        eventually(lambda: not cluster.children("persistentvolumeclaims"), "its volume is gone")
        is_silent_at, times = time.monotonic() + SILENT_AFTER, dict[str, float]()
        timed(PEER, lambda: within_limits(site, lambda: recover_peer(peer, copy, settings)), times)
    time.sleep(max(0, is_silent_at - time.monotonic()))
    timed(OURS, lambda: recover_ours(site, cluster.name), times)
    log = site.place.api.stream(f"{cluster.core}/pods/{cluster.name}-0/log")
    print(*(line for line in log.splitlines() if STEP.search(line)), sep="\n")
    show(f"recovery with {segments} WAL files; load {os.getloadavg()[0]:.0f}", times)


def promote(data: Path, times: int) -> None:
    """Let the stopped server end a recovery this often. Only the history files remain, as after a long time."""
    owner, wal = data.stat(), data / "pg_wal"
    settings = ("config_file=/dev/null", "restore_command=false", "fsync=off", "hot_standby=off", "archive_mode=on")
    single = [binaries(MAJOR) / "bin/postgres", "--single", "-D", data, *(f"--{one}" for one in settings), "postgres"]
    for _ in range(times):
        (data / "recovery.signal").touch()
        subprocess.run(
            single, user=owner.st_uid, group=owner.st_gid, cwd=data, input=b"", capture_output=True, check=True
        )
        for partial in wal.rglob("*.partial*"):
            partial.unlink()


def seconds_of_listing(site: SlowSite, cluster: Cluster) -> float:
    command(site.place, "backup", cluster.name)
    site.line.seconds.value, times = LATENCY, dict[str, float]()
    for number in range(5):
        timed(str(number), lambda: done(site.place, "backups", cluster.name), times)
    site.line.seconds.value = 0
    return statistics.median(times.values())


def measure_timelines(site: SlowSite) -> None:
    cluster = backed_up(create(site, "old"))
    young = seconds_of_listing(site, cluster)
    command(site.place, "hibernate", cluster.name)
    eventually(lambda: not cluster.pods(), "it has stopped")
    promote(data_of(site, cluster), TIMELINES - 2)
    command(site.place, "wake", cluster.name)
    cluster.wait_settled(members=1)
    wait_archived(cluster)
    old = seconds_of_listing(site, cluster)
    histories = sum(name.endswith(".history") for name in open_archive(site.archive_of(cluster)).wal.names(""))
    print(f"pgherd backups: {young:.2f} s, and {old:.2f} s with {histories} history files; {old / young:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", default=["recovery", "timelines"])
    parser.add_argument("--segments", type=int, default=40)
    parser.add_argument("--megabytes", type=int, default=10 * MEMORY >> 20)
    options = parser.parse_args()
    os.umask(0o022)  # importing Patroni has restricted it
    parts = {
        "recovery": lambda site: measure_recovery(site, options.megabytes << 20, options.segments),
        "timelines": measure_timelines,
    }
    for part in options.parts:
        with slow_site() as site:
            parts[part](site)


if __name__ == "__main__":
    main()
