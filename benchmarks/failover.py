"""Write outage after all processes of the primary's pod die at once and are not restarted.

    .venv/bin/python benchmarks/failover.py [TIMES]

Two clusters of two members run on localkube with the same ``ttl``. In the synchronous cluster, the operator releases
the dead primary's lock. The asynchronous cluster waits until the lock expires.
"""

from __future__ import annotations

import os
import statistics
import sys
import time
from pathlib import Path

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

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
    """Print one line for each kind."""
    times = int(sys.argv[1]) if sys.argv[1:] else 5
    with platform({"kubernetes": {"enable_finalizers": True}}) as machine:
        machine.operator.start()
        kinds = {"lock given up": SYNCHRONOUS, "lock expires": {}}
        clusters = {name: Cluster(machine.api, f"acid-{len(name)}") for name in kinds}
        for name, cluster in clusters.items():
            cluster.create(patroni={**TTL, **kinds[name]}, users={}, databases={})
        for cluster in clusters.values():
            cluster.wait_settled(members=2)
        for name, cluster in clusters.items():
            if kinds[name]:
                eventually(cluster.synchronous, "the replica is synchronous")
            seconds = []
            for _ in range(times):
                if kinds[name]:
                    eventually(cluster.synchronous, "the replica is synchronous")
                seconds.append(outage(machine, cluster))
            said = ", ".join(f"{one:.2f}" for one in sorted(seconds))
            print(
                f"{name}: median {statistics.median(seconds):.2f} s ({said}); load {os.getloadavg()[0]:.1f}", flush=True
            )


if __name__ == "__main__":
    main()
