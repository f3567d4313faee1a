"""Bucket requests, CPU time and memory of the archivers of an idle primary and its replica.

    .venv/bin/python benchmarks/idle_archiver.py [SRC ...] [--minutes 10] [--increments 0 6]

Each SRC is the ``src`` directory of a checkout. Each case has its own servers and its own proxy in front of S3, which
counts the requests. All cases run at once. Increments are empty stand-ins, because the archiver only lists them.
"""

from __future__ import annotations

import argparse
import os
import sys
import time
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from uuid import uuid4

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgarchive import inventory
from pgarchive.archive import open_archive
from pgarchive.backup import backup
from pgarchive.names import SEGMENT_SIZE, BackupName, Segment
from tests.pgarchive.databases import Database, place, source
from tests.pgarchive.servers import MAJOR, Pod
from tests.support.stores.object_stores import Servers
from tests.support.stores.scripted_store import ScriptedStore, scripted_store

DOLLARS_A_MILLION = {"PUT": 5.0, "POST": 5.0, "LIST": 5.0, "GET": 0.4, "HEAD": 0.4, "DELETE": 0.0}
"""Prices of S3 Standard."""
MINUTES_A_MONTH = 30 * 24 * 60
REST = 70
"""Seconds before the measurement."""


@dataclass(frozen=True)
class Cluster:
    proxy: ScriptedStore
    archivers: list[int]


def start_cluster(stack: ExitStack, servers: Servers, increments: int) -> Cluster:
    direct = servers.variables("s3", f"{uuid4().hex}/wal/{MAJOR}")
    proxy = stack.enter_context(scripted_store(direct["AWS_ENDPOINT"]))
    variables = proxy.in_front_of(direct)

    def start(database: Database) -> int:
        pod = Pod(database, {**variables, "PGARCHIVE_CLUSTER": "prod/shop", "PGARCHIVE_DATA": str(database.data)})
        archiver = stack.enter_context(pod.archiver())
        database.start(**pod.settings)
        stack.callback(database.stop, "immediate")
        return archiver.pid

    primary, replica = stack.enter_context(source(MAJOR)).database, stack.enter_context(place(MAJOR))
    of_primary = start(primary)
    replica.program("pg_basebackup", "-d", primary.conninfo, "-D", replica.data, "-RNc", "fast").check_returncode()
    of_replica = start(replica)
    take_backups(primary, variables, increments)
    return Cluster(proxy, [of_primary, of_replica])


def take_backups(primary: Database, variables: dict[str, str], increments: int) -> None:
    archive = open_archive(variables)
    store = archive.store
    full = BackupName.parse(backup.back_up(archive, primary.data, primary.conninfo, backup.Policy(0)).name)
    later = [BackupName(full.start, str(Segment(1, number))) for number in range(increments)]
    for name in later:
        store.write(name.sentinel, [b""])
        store.write(f"{name.directory}/part", [b""])
    chain = inventory.digests_of_backups(store, [str(name) for name in (full, *later)])
    sentinels = inventory.digest_of_sentinels(store)
    inventory.write(primary.data, inventory.Inventory(str(store), sentinels, chain, SEGMENT_SIZE))


def cpu_seconds(pid: int) -> float:
    user, system = Path(f"/proc/{pid}/stat").read_text().split()[13:15]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def anonymous_mib(pid: int) -> float:
    return int(Path(f"/proc/{pid}/status").read_text().partition("RssAnon:")[2].split()[0]) / 1024


def report(cluster: Cluster, cpu_before: dict[int, float], minutes: float) -> None:
    kinds = Counter("LIST" if "prefix" in call.query else call.method for call in cluster.proxy.calls)
    dollars = sum(DOLLARS_A_MILLION[kind] * count for kind, count in kinds.items()) / 1e6
    print(f"  {dict(sorted(kinds.items()))}: ${dollars * MINUTES_A_MONTH / minutes:.2f} a month")
    for role, pid in zip(("primary", "replica"), cluster.archivers, strict=True):
        millicores = 1000 * (cpu_seconds(pid) - cpu_before[pid]) / (60 * minutes)
        print(f"  {role}: {millicores:.2f} millicores, {anonymous_mib(pid):.1f} MiB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sources", nargs="*", type=Path, default=[Path(__file__).parents[1] / "src"], metavar="SRC")
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--increments", type=int, nargs="+", default=[0, 6])
    options = parser.parse_args()
    with Servers() as servers, ExitStack() as stack:
        clusters = {}
        for checkout, increments in product(options.sources, options.increments):
            os.environ["PYTHONPATH"] = str(checkout.absolute())
            clusters[f"{checkout}, {increments} increments"] = start_cluster(stack, servers, increments)
        time.sleep(REST)
        cpu_before = {pid: cpu_seconds(pid) for cluster in clusters.values() for pid in cluster.archivers}
        for cluster in clusters.values():
            cluster.proxy.calls.clear()
        time.sleep(60 * options.minutes)
        for title, cluster in clusters.items():
            print(title)
            report(cluster, cpu_before, options.minutes)


if __name__ == "__main__":
    main()
