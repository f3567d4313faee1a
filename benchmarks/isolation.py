"""The Lease and the failover of one cluster, while other clusters keep an operator with 100m of CPU busy.

    sudo .venv/bin/python benchmarks/isolation.py [--seconds 1800] [--source OTHER_CHECKOUT/src]

The other clusters: one gains 5,000 roles and 500 databases at once, one has 600,000 SCRAM iterations and gains a user
in each round, and ten have pods that accept connections and never answer. In each round, the primary of a synchronous
cluster is killed. The time until its lock is free includes the kubelet's report. The rounds end when the large cluster
is complete. All run on localkube. ``--source`` runs another version's operator.

The large cluster shares the quota with the rounds, so its roles and databases take 1,000 s, sometimes over 1,200 s.
It needs root, cgroups version 1, and 4 GB for the databases. The exit code is 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
import os
import socket
import statistics
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from itertools import pairwise
from pathlib import Path

from psycopg import sql

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.platform.clusters import SYNCHRONOUS, Cluster
from tests.support.platform.platforms import Platform, eventually, platform

CGROUPS = Path("/sys/fs/cgroup/cpu")
SILENT = f"127.1.{os.getpid() >> 8 & 255}.{os.getpid() & 255 or 1}"
ROLES, DATABASES, ITERATIONS, SILENT_CLUSTERS = 5000, 500, 600_000, 10
GOAL = 2.0
"""Seconds from the death of a primary until its lock is free."""
PROGRESS = "SELECT format('%s roles, %s databases', count(*), (SELECT count(*) FROM pg_database)) FROM pg_roles"
TTL = {"ttl": 60, "loop_wait": 2, "retry_timeout": 10}
"""The lock must not expire by itself during a measurement."""


@contextmanager
def cgroup() -> Iterator[Path]:
    group = CGROUPS / f"pgherd-benchmark-{os.getpid()}"
    group.mkdir()
    try:
        yield group
    finally:
        group.rmdir()


@dataclass
class LeaseWatch:
    """The Lease's renewals, as times of the holder's clock, and all its holders."""

    machine: Platform
    renewals: set[float] = field(default_factory=set)
    holders: set[str] = field(default_factory=set)
    ended: threading.Event = field(default_factory=threading.Event)

    def run(self) -> None:
        while not self.ended.wait(0.5):
            spec = self.machine.api.get(self.machine.lease)["spec"]
            self.renewals.add(datetime.fromisoformat(spec["renewTime"]).timestamp())
            self.holders.add(spec["holderIdentity"])

    def longest_gap(self) -> float:
        return max(later - earlier for earlier, later in pairwise(sorted({*self.renewals, time.time()})))


def add_silent_cluster(machine: Platform, name: str) -> None:
    """Its pods are on a node without a kubelet, and their address is that of the silent listener."""
    for ordinal in (0, 1):
        metadata = {"name": f"{name}-{ordinal}", "labels": {"cluster-name": name}}
        spec = {"nodeName": "elsewhere", "containers": [{"name": "postgres", "image": "none"}]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        machine.api.call("POST", f"{machine.core}/pods", pod)
        running = [{"name": "postgres", "state": {"running": {}}}]
        status = {"phase": "Running", "podIP": SILENT, "containerStatuses": running}
        machine.api.merge(f"{machine.core}/pods/{name}-{ordinal}/status", {"status": status})
    Cluster(machine.api, name).create(numberOfInstances=0, users={}, databases={})


def failover(machine: Platform, cluster: Cluster) -> float:
    """Kill the primary's pod, and return the seconds until the lock no longer names it."""
    eventually(lambda: len(cluster.pods()) == 2 and cluster.synchronous(), "the replica is synchronous")
    lost, lock = cluster.primary(), f"{machine.core}/configmaps/{cluster.name}-leader"
    uid = cluster.uids()[lost]
    with machine.staying_dead(lost):
        machine.kill_pod(lost)
        died = time.monotonic()
        while machine.api.get(lock)["metadata"]["annotations"].get("leader") == lost:
            time.sleep(0.02)
        seconds = time.monotonic() - died
        eventually(lambda: cluster.primary() not in ("", lost) or is_promoted(cluster, lost), "the replica is promoted")
    # A new pod starts at once. A restarted container would wait twice as long in each round.
    machine.api.call("DELETE", f"{machine.core}/pods/{lost}")
    eventually(lambda: cluster.uids().get(lost, uid) != uid, "the pod is replaced")
    return seconds


def is_promoted(cluster: Cluster, lost: str) -> bool:
    return any(cluster.writable(name) for name in cluster.pods() if name != lost)


def prepare(machine: Platform) -> tuple[Cluster, Cluster, Cluster]:
    """Return the cluster that fails over, the one with costly passwords and the one that will be large."""
    failing = Cluster(machine.api, "acid-failing").create(patroni=TTL | SYNCHRONOUS, users={}, databases={})
    server = {"version": "18", "parameters": {"scram_iterations": str(ITERATIONS)}}
    costly = Cluster(machine.api, "acid-costly").create(numberOfInstances=1, postgresql=server)
    large = Cluster(machine.api, "acid-large").create(numberOfInstances=1, volume={"size": "10Gi"})
    large.wait_settled(members=1)
    failing.wait_settled(members=2)
    costly.wait_settled(members=1)
    with costly.connect() as session:
        session.execute(sql.SQL("ALTER ROLE postgres PASSWORD {}").format(costly.password("postgres")))
    assert costly.ask("SELECT rolpassword FROM pg_authid WHERE oid = 10").startswith(f"SCRAM-SHA-256${ITERATIONS}:")
    for number in range(SILENT_CLUSTERS):
        add_silent_cluster(machine, f"acid-silent{number}")
    return failing, costly, large


def measure(machine: Platform, group: Path, limit: float) -> bool:
    """Print the figures. Return True if both goals are met."""
    failing, costly, large = prepare(machine)
    (group / "cpu.cfs_quota_us").write_text(str(int((group / "cpu.cfs_period_us").read_text()) // 10))
    lease, began, failovers = LeaseWatch(machine), time.monotonic(), list[float]()
    threading.Thread(target=lease.run, daemon=True).start()
    large.change(
        users={f"u{number}": [] for number in range(ROLES)},
        databases={f"d{number}": f"u{number}" for number in range(DATABASES)},
    )
    while not large.settled() and time.monotonic() < began + limit:
        costly.change(users={f"u{len(failovers)}": []})
        failovers.append(failover(machine, failing))
        seconds, load = time.monotonic() - began, os.getloadavg()[0]
        print(f"{seconds:5.0f} s: lock free after {failovers[-1]:.2f} s; {large.ask(PROGRESS)}; load {load:.1f}")
    lease.ended.set()
    lost = max(len(lease.holders - {""}) - 1, machine.operator.log.read_text().count("the work was stopped"))
    print(f"large cluster: {'complete' if large.settled() else 'incomplete'} after {time.monotonic() - began:.0f} s")
    print(f"Lease: lost {lost} times; at most {lease.longest_gap():.1f} s between renewals")
    print(f"{len(failovers)} failovers: median {statistics.median(failovers):.2f} s, longest {max(failovers):.2f} s")
    for process in (group / "cgroup.procs").read_text().split()[:1]:
        print(next(line for line in Path(f"/proc/{process}/status").read_text().splitlines() if "VmHWM" in line))
    (group / "cpu.cfs_quota_us").write_text("-1")
    return not lost and max(failovers) <= GOAL


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=1800, help="stop even if the large cluster is incomplete")
    parser.add_argument("--source", help="the src folder of another version of the operator")
    options = parser.parse_args()
    if not os.access(CGROUPS / "cpu.cfs_quota_us", os.W_OK):
        sys.exit(f"cannot limit the CPU in {CGROUPS}. To fix: run as root, on a machine with cgroups version 1")
    configuration = {"kubernetes_use_configmaps": True}
    with cgroup() as group, socket.create_server((SILENT, 8008), backlog=4096), platform(configuration) as machine:
        operator = machine.operator
        operator.command = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs"), *operator.command]
        if options.source:
            operator.environment = {**operator.environment, "PYTHONPATH": options.source}
        operator.start()
        is_met = measure(machine, group, options.seconds)
    sys.exit(0 if is_met else 1)


if __name__ == "__main__":
    main()
