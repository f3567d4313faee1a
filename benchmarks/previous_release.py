"""Write pauses and idle cost of this checkout, beside those of the previous release.

    .venv/bin/python benchmarks/previous_release.py [--rounds 2] [--events 3] [--idle 60] [--versions previous now]

Needs root, ``make images`` and idle cores. In each round, each version gets a new real Kubernetes, its own chart, and
its production example with two members and one pooler. The order of the versions alternates. A pause is a session's
longest time between two acknowledged rows; it writes or reconnects every 0.2 s. The table has the medians.
A replica's new pod counts from its deletion until it streams. The primary's node is cut off until clients write again,
and its return counts until the cluster and all its pods are ready.
``--events 50`` shows whether Patroni's memory stays flat. The exit status is 1 if a row is lost.
"""

from __future__ import annotations

import argparse
import itertools
import json
import math
import os
import statistics
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from psycopg.conninfo import make_conninfo

from tests.pgherd.api.scripts import program
from tests.support.clients.driver_clients import PROGRAMS, TABLE, Clients, writing
from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.production_site import (
    BUCKET,
    NAME,
    ROOT,
    STATE,
    Relay,
    kubernetes,
    process_of,
    run,
    site,
)
from tests.support.stores.object_stores import Servers
from tests.system.update_drill import OWNER, PREVIOUS, previous_checkout, rows

HOME = STATE / "benchmark"
REST = 15
"""Seconds before the idle time."""
PROGRAMS_OF_POD = {
    "Patroni": "pgherd_instance.patroni",
    "sampler": "pgherd_instance\0sampler",
    "archiver": "\0archiver\0",
    "supervisor": "pgherd_instance.supervise",
    "PostgreSQL's children": "postgres: ",
}
CALM = 3
"""Seconds after an event, in which the new primary refreshes its statistics."""


@dataclass
class Version:
    checkout: Path
    figures: dict[str, list[float]] = field(default_factory=lambda: defaultdict(list))

    def pgherd(self, *words: str) -> None:
        run("env", f"PYTHONPATH={self.checkout / 'src'}", sys.executable, "-m", "pgherd.cli", *words)

    def note(self, name: str, value: float) -> None:
        print(f"  {name}: {value:.2f}", flush=True)
        self.figures[name].append(value)


def processes(cluster: Cluster, pod: str) -> list[Path]:
    """Return the folders in ``/proc`` of the database container."""
    (status,) = cluster.pods()[pod]["status"]["containerStatuses"]
    container = status["containerID"].rpartition("/")[2]
    return [folder for folder in Path("/proc").glob("[0-9]*") if container in read(folder / "cgroup")]


def read(file: Path) -> str:
    try:
        return file.read_text()
    except OSError:
        return ""


def cpu_seconds(folders: list[Path]) -> float:
    """Include the children that have ended."""
    ticks = (ticks for folder in folders for ticks in read(folder / "stat").rpartition(")")[2].split()[11:15])
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def anonymous_mebibytes(folders: list[Path], command: str = "") -> float:
    chosen = (folder for folder in folders if command in read(folder / "cmdline"))
    lines = (line for folder in chosen for line in read(folder / "smaps_rollup").splitlines())
    return sum(int(line.split()[1]) for line in lines if line.startswith("Pss_Anon:")) / 1024


def requests_of_members() -> Counter[str]:
    """Count the reads and the writes so far."""
    *lines, _unfinished = (HOME / "control-plane/log/audit.log").read_text().split("\n")
    own = (
        one for one in map(json.loads, lines) if one["user"]["username"].startswith("system:serviceaccount:default:")
    )
    return Counter("reads" if one["verb"] in ("get", "list", "watch") else "writes" for one in own)


def measure_idle(version: Version, cluster: Cluster, idle: float) -> None:
    primary = partial(processes, cluster, cluster.primary())
    time.sleep(REST)
    before, seconds = requests_of_members(), cpu_seconds(primary())
    time.sleep(idle)
    for kind, count in requests_of_members().items():
        version.note(f"Idle members' API {kind} in a minute", (count - before[kind]) * 60 / idle)
    version.note("Idle primary, millicores", (cpu_seconds(primary()) - seconds) / idle * 1000)
    version.note("Idle primary, MiB", anonymous_mebibytes(primary()))
    for name, command in PROGRAMS_OF_POD.items():
        version.note(f"Idle primary, MiB of {name}", anonymous_mebibytes(primary(), command))
    for _ in range(3):
        began = time.monotonic()
        version.pgherd("psql", NAME, "-c", "SELECT 1")
        version.note("pgherd psql, s", time.monotonic() - began)


def kill_server(cluster: Cluster) -> None:
    command = 'kill -KILL "$(head -1 "$PGDATA/postmaster.pid")"'
    run(program("kubectl"), "exec", cluster.primary(), "--", "sh", "-c", command)


def change_parameter(cluster: Cluster) -> None:
    files = int(cluster.ask("SHOW max_files_per_process")) + 1
    cluster.change(postgresql={"parameters": {"max_files_per_process": str(files)}})


def measure_pause(version: Version, cluster: Cluster, clients: Clients, title: str, event: Callable[[], None]) -> None:
    start_time = partial(cluster.ask, "SELECT pg_postmaster_start_time()")
    old_server, began = start_time(), time.monotonic()
    event()
    eventually(lambda: start_time() != old_server, "another server answers")
    clients.wait_for_rows(time.monotonic())
    for name, client in clients.each.items():
        version.note(f"{title}, {name} pause, s", max(client.pauses(began)))
    (written,) = clients.each["direct"].rows.values()
    gaps = itertools.pairwise([began, *(at for _, at in written if at > began)])
    paused_at, _ = max(gaps, key=lambda gap: gap[1] - gap[0])
    version.note(f"{title}, until the pause begins, s", paused_at - began)
    cluster.wait_settled(members=2)
    eventually(cluster.synchronous, "the replica is synchronous")
    time.sleep(CALM)


def replace_replica(version: Version, cluster: Cluster) -> None:
    # Each new WAL position changes the pod's annotation. The kubelet would first spend up to two seconds on that.
    time.sleep(CALM)
    streams = partial(cluster.ask, "SELECT max(backend_start) FROM pg_stat_replication WHERE state = 'streaming'")
    (replica,), old_stream, began = cluster.replicas(), streams(), time.monotonic()
    cluster.api.call("DELETE", f"{cluster.core}/pods/{replica}")
    eventually(lambda: streams() != old_stream, "the old pod has stopped")
    version.note("Replica's new pod, until the old one stops, s", time.monotonic() - began)
    eventually(lambda: streams() not in (None, old_stream), "the new pod streams")
    version.note("Replica's new pod, until it streams, s", time.monotonic() - began)
    eventually(cluster.healthy, "the replica is synchronous")


def return_node(version: Version, cluster: Cluster) -> None:
    node = cluster.pods()[cluster.primary()]["spec"]["nodeName"]
    (replica,) = cluster.replicas()
    successor = cluster.pods()[replica]["status"]["podIP"]
    kubernetes("node", node, "cut")
    try:
        eventually(lambda: cluster.writable(replica), "the successor accepts writes")
    finally:
        kubernetes("node", node, "on")
    began = time.monotonic()

    def pods_are_ready() -> bool:
        conditions = (one for pod in cluster.children("pods").values() for one in pod["status"]["conditions"])
        return all(one["status"] == "True" for one in conditions if one["type"] == "Ready")

    steps = {
        "the old primary streams": lambda: cluster.ask("SELECT count(*) FROM pg_stat_replication", successor),
        "all is ready": lambda: pods_are_ready() and cluster.healthy(),
    }
    for name, is_reached in steps.items():
        eventually(is_reached, name)
        version.note(f"Node's return, until {name}, s", time.monotonic() - began)


def writer(cluster: Cluster, suffix: str) -> tuple[list[str], int]:
    cluster.wait_routed(suffix)
    login = {"user": OWNER["user"], "dbname": OWNER["database"], "password": cluster.password(OWNER["user"])}
    address = make_conninfo(host=cluster.service_address(suffix), sslmode="require", connect_timeout=2, **login)
    return ["env", "WRITER_PAUSE=0.2", sys.executable, str(PROGRAMS / "writer.py"), address, "1", "0"], 1


def measure(version: Version, cluster: Cluster, times: int, idle: float) -> None:
    cluster.wait_settled(members=2)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
    measure_idle(version, cluster, idle)
    with cluster.connect(**OWNER) as session:
        session.execute(TABLE)
    events = {
        "Switchover": partial(version.pgherd, "switchover", NAME, "--yes"),
        "Killed server": partial(kill_server, cluster),
        "Restart for a parameter": partial(change_parameter, cluster),
    }
    writers = {"direct": writer(cluster, ""), "pooled": writer(cluster, "-pooler")}
    with writing(writers, process_of("control-plane")) as clients:
        for title, event in events.items():
            for _ in range(times):
                measure_pause(version, cluster, clients, title, event)
            patroni = anonymous_mebibytes(processes(cluster, f"{NAME}-0"), "pgherd_instance.patroni")
            version.note(f"{title}, Patroni afterwards, MiB", patroni)
    for _ in range(times):
        replace_replica(version, cluster)
    return_node(version, cluster)
    assert clients.acknowledged() <= rows(cluster), "acknowledged rows are lost"
    version.note("Operator's image, MB", (version.checkout / "build/images/operator.tar").stat().st_size / 1e6)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--events", type=int, default=3, help="repetitions of each event in a round")
    parser.add_argument("--idle", type=float, default=60, help="seconds in which the idle cost is measured")
    parser.add_argument("--versions", nargs="+", choices=("previous", "now"), default=["previous", "now"])
    options = parser.parse_args()
    versions = [Version(ROOT if name == "now" else previous_checkout()) for name in options.versions]
    pooler = {"numberOfInstances": 1, "mode": "transaction"}
    small = {"numberOfInstances": 2, "connectionPooler": pooler, "maintenanceWindows": None}
    for number in range(options.rounds):
        for version in versions if number % 2 else reversed(versions):
            print(version.checkout, flush=True)
            run(sys.executable, "-m", "compileall", "-qq", version.checkout / "src")
            with Servers(s3_bucket=BUCKET) as servers:
                relay = Relay(servers.variables("s3", "")["AWS_ENDPOINT"])
                with site(HOME, relay, version.checkout, **small) as cluster:
                    measure(version, cluster, options.events, options.idle)
    kubernetes("wipe")
    if len(versions) == 2:
        compare(*versions)


def compare(previous: Version, present: Version) -> None:
    print(f"| | {PREVIOUS} | Now | Ratio |\n|---|---|---|---|")
    for name in present.figures:
        before, now = (statistics.median(version.figures[name]) for version in (previous, present))
        print(f"| {name} | {before:.2f} | {now:.2f} | {now / (before or math.nan):.2f} |")


if __name__ == "__main__":
    main()
