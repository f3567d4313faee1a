"""Write outage after all processes of the primary's pod die at once and are not restarted.

    .venv/bin/python benchmarks/failover.py [TIMES] [--beside COMMIT]

Two clusters of two members run on localkube with the same ``ttl``. In the synchronous cluster, the operator releases
the dead primary's lock. The asynchronous cluster waits until the lock expires. With ``--beside``, a released
commit runs the synchronous cluster instead, and both versions take turns.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import statistics
import sys
import time
from pathlib import Path

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.host.releases import RELEASES
from tests.support.platform.clusters import SYNCHRONOUS, Cluster
from tests.support.platform.platforms import Platform, eventually, platform

TTL = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}


def outage(machine: Platform, cluster: Cluster) -> float:
    """Return the seconds from the kill to the first commit of a client that reconnects every 50 ms."""
    lost, password = cluster.primary(), cluster.password("postgres")
    host = cluster.service_address()
    with machine.staying_dead(lost):
        machine.kill_pod(lost)
        died = time.monotonic()
        while True:
            try:
                with psycopg.connect(
                    host=host, dbname="postgres", user="postgres", password=password, connect_timeout=2, autocommit=True
                ) as session:
                    session.execute("CREATE TABLE IF NOT EXISTS written (at timestamptz)")
                    session.execute("INSERT INTO written VALUES (now())")
                    seconds = time.monotonic() - died
                    break
            except psycopg.Error:
                time.sleep(0.05)
    eventually(
        lambda: len(cluster.pods()) == 2 and cluster.settled() and cluster.primary() != lost,
        "the cluster is healthy again",
    )
    return seconds


def main() -> None:
    """Print one line for each cluster."""
    parser = argparse.ArgumentParser()
    parser.add_argument("times", type=int, nargs="?", default=5)
    parser.add_argument("--beside", choices=RELEASES, help="a released commit")
    options = parser.parse_args()
    other = (options.beside, options.beside, SYNCHRONOUS) if options.beside else ("lock expires", "", {})
    with contextlib.ExitStack() as running:
        sites = {}
        for name, release, mode in (("lock given up", "", SYNCHRONOUS), other):
            machine = running.enter_context(platform({"kubernetes": {"enable_finalizers": True}}, release=release))
            machine.operator.start()
            cluster = Cluster(machine.api, "acid-timed").create(patroni={**TTL, **mode}, users={}, databases={})
            sites[name] = machine, cluster, mode
        seconds: dict[str, list[float]] = {name: [] for name in sites}
        for _ in range(options.times):
            for name, (machine, cluster, mode) in sites.items():
                cluster.wait_settled(members=2)
                if mode:
                    eventually(cluster.synchronous, "the replica is synchronous")
                seconds[name].append(outage(machine, cluster))
    for name, times in seconds.items():
        listed = ", ".join(f"{one:.2f}" for one in sorted(times))
        print(f"{name}: median {statistics.median(times):.2f} s ({listed}); load {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
