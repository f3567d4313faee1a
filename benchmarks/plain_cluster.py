"""Idle cost and failover time of the README's manifest, against the last release in the same run.

    .venv/bin/python benchmarks/plain_cluster.py [--idle SECONDS] [--failovers TIMES]

Each version runs on its own localkube, with its own default for certificates. Both are measured over the same idle
seconds: the CPU and the proportional memory of the members' processes, and the writes to the API server. Then they take
turns: the primary's pod dies and stays dead, as in ``failover.py``.
"""

from __future__ import annotations

import argparse
import contextlib
import statistics
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

import psutil
from failover import outage

from tests.support.host.releases import RELEASES
from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import eventually, platform

WARM_UP_SECONDS = 30


def processes(machine: LocalkubePlatform, cluster: Cluster) -> list[psutil.Process]:
    return [psutil.Process(pid) for pod in cluster.pods() for pid in machine.pids(pod)]


def counters(machine: LocalkubePlatform, cluster: Cluster) -> dict[str, float]:
    """Return the totals so far. The CPU includes that of processes that have ended."""
    return {
        "CPU of the members, ms/s": 1000 * sum(sum(one.cpu_times()[:4]) for one in processes(machine, cluster)),
        "CPU of the operator, ms/s": 1000 * sum(psutil.Process(machine.operator.running.pid).cpu_times()[:4]),
        "writes to the API server, 1/s": sum(machine.writes().values()),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--idle", type=int, default=120)
    parser.add_argument("--failovers", type=int, default=3)
    options = parser.parse_args()
    with contextlib.ExitStack() as running:
        sites = []
        for release in (RELEASES[-1], ""):
            machine = running.enter_context(platform({"enable_server_certificates": not release}, release=release))
            machine.operator.start()
            cluster = Cluster(machine.api, "acid-plain")
            machine.api.call("POST", cluster.resources, plain(cluster.name))
            sites.append((machine, cluster))
        for _, cluster in sites:
            cluster.wait_settled(members=2)
        time.sleep(WARM_UP_SECONDS)
        before = [counters(*site) for site in sites]
        time.sleep(options.idle)
        figures = [
            {name: (total - first[name]) / options.idle for name, total in counters(*site).items()}
            | {"memory of the members, MiB": sum(one.memory_full_info().pss for one in processes(*site)) / 2**20}
            for site, first in zip(sites, before, strict=True)
        ]
        outages: list[list[float]] = [[], []]
        for _ in range(options.failovers):
            for (machine, cluster), seconds in zip(sites, outages, strict=True):
                cluster.wait_settled(members=2)
                if cluster.patroni(cluster.primary(), "config").get("synchronous_mode"):
                    eventually(cluster.synchronous, "the replica is synchronous")
                seconds.append(outage(machine, cluster))
    for found, seconds in zip(figures, outages, strict=True):
        found["failover, s"] = statistics.median(seconds)
    print(f"{'':32} {RELEASES[-1]:>9} {'now':>9} {'ratio':>6}")
    for name, released in figures[0].items():
        now = figures[1][name]
        print(f"{name:32} {released:9.2f} {now:9.2f}" + (f" {now / released:6.2f}" if released else ""))


if __name__ == "__main__":
    main()
