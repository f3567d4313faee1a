"""Checks that CPU throttling and API pauses cause no failover. It needs `make kubernetes images`.

    python3 hack/kubernetes enter .venv/bin/python benchmarks/false_failovers.py [--minutes 30] [--ttl 10 20]

One recommended cluster runs for each ``ttl``, with two members that are limited to a quarter of a core. For 40 s of
each minute, four sessions compute without a break: on the primary twice, then on the replica. Meanwhile the API server
is suspended for 2, 5, 10 or 25 s in turn. One client commits every 50 ms. Any stop of the primary would disconnect it.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgherd.client.manifests.recommended import TTL
from tests.support.platform.clusters import Cluster
from tests.support.platform.kubernetes_platform import API_SERVER, CONTROL_PLANE, hack, platform
from tests.support.platform.operator_deployment import OperatorDeployment
from tests.support.platform.platforms import eventually
from tests.system.e2e.faults.recommended import recommended
from tests.system.e2e.faults.workloads import Append

AMOUNTS = {"cpu": "250m", "memory": "512Mi"}
BUSY_SESSIONS, BUSY_SECONDS = 4, 40
COMPUTE = f"DO $$ BEGIN WHILE clock_timestamp() < now() + '{BUSY_SECONDS} s' LOOP END LOOP; END $$"
API_PAUSES = (2, 5, 10, 25)


@contextlib.contextmanager
def throttled(cluster: Cluster, *, replica: bool) -> Iterator[None]:
    """Make a member exceed its CPU limit."""

    def connect() -> psycopg.Connection:
        member = cluster.replicas()[0] if replica else eventually(cluster.primary, "there is a primary")
        return cluster.connect(cluster.pods()[member]["status"]["podIP"])

    with contextlib.ExitStack() as stack:
        sessions = [eventually(connect, "a session starts") for _ in range(BUSY_SESSIONS)]
        for session in sessions:
            stack.callback(session.close)
            session.pgconn.send_query(COMPUTE.encode())
        yield


def pause_api(seconds: int) -> None:
    hack("component", CONTROL_PLANE, API_SERVER, "freeze")
    try:
        time.sleep(seconds)
    finally:
        hack("component", CONTROL_PLANE, API_SERVER, "on")


def disturb(clusters: list[Cluster], minute: int) -> None:
    end = time.monotonic() + 60
    with contextlib.ExitStack() as stack:
        for cluster in clusters:
            stack.enter_context(throttled(cluster, replica=minute % 3 == 2))
        time.sleep(5)
        pause_api(API_PAUSES[minute % len(API_PAUSES)])
        time.sleep(max(0, end - time.monotonic()))


def report(cluster: Cluster, client: Append) -> bool:
    """Print the totals so far. Return True if the primary has never stopped."""
    promotions = eventually(cluster.timeline, "there is a primary") - 1
    print(
        f"  {cluster.name}: {promotions} promotions, {len(client.errors)} errors of the client, "
        f"longest pause {client.longest_gap:.1f} s",
        flush=True,
    )
    return not promotions and not client.errors


def main() -> None:
    """Exit with an error if a primary stopped or a commit was lost."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=30)
    parser.add_argument("--ttl", type=int, nargs="+", default=[TTL])
    options = parser.parse_args()
    resources = {"requests": AMOUNTS, "limits": AMOUNTS}
    with platform({}) as place, OperatorDeployment(place):
        clusters = [
            Cluster(place.api, f"acid-ttl-{ttl}").create(**recommended(resources=resources, patroni={"ttl": ttl}))
            for ttl in options.ttl
        ]
        for cluster in clusters:
            cluster.wait_healthy()
        passed = True
        with contextlib.ExitStack() as stack:
            writing = [(cluster, stack.enter_context(Append(cluster))) for cluster in clusters]
            for minute in range(options.minutes):
                disturb(clusters, minute)
                print(f"minute {minute + 1}, load {os.getloadavg()[0]:.1f}")
                for cluster, client in writing:
                    passed &= report(cluster, client)
        for cluster, client in writing:
            with cluster.connect() as session:
                lost = client.lost(session)
            print(f"{cluster.name}: {lost} of {len(client.acknowledged)} commits lost", flush=True)
            passed &= not lost
    sys.exit(not passed)


if __name__ == "__main__":
    main()
