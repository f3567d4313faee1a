"""Write pauses of pooled and direct clients in the same switchovers and restarts.

    .venv/bin/python benchmarks/pooled_pause.py [--times 6]
    PGHERD_TEST_KUBERNETES=1 python3 hack/kubernetes enter .venv/bin/python benchmarks/pooled_pause.py

The cluster has the recommended settings, two members and two pooler pods. Each session commits or reconnects every
0.05 s. Its pause is its longest time between two commits. Each event counts with the median of its sessions.
"""

from __future__ import annotations

import argparse
import itertools
import os
import statistics
import sys
import time
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.clients.driver_clients import PROGRAMS, TABLE, Client, Clients, writing
from tests.support.kube.operation_objects import ask
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually, platform
from tests.system.e2e.faults.recommended import recommended

SESSIONS = 3
WAYS = {"direct": "", "pooled": "-pooler"}


@dataclass(frozen=True)
class Pause:
    """The times of the last commit before a pause, and of the first one after it."""

    stopped: float
    resumed: float

    @classmethod
    def of(cls, client: Client, since: float) -> Pause:
        gaps = []
        for rows in list(client.rows.values()):
            times = [at for _, at in rows if at > since]
            gaps.append(max(itertools.pairwise(times), key=lambda gap: gap[1] - gap[0]))
        return cls(*(statistics.median(ends) for ends in zip(*gaps, strict=True)))

    @property
    def seconds(self) -> float:
        return self.resumed - self.stopped


def switchover(cluster: Cluster, number: int) -> None:
    assert ask(cluster, "Switchover", f"number-{number}")["phase"] == "Succeeded"


def restart(cluster: Cluster, number: int) -> None:
    value = str(1001 + number)
    cluster.change(postgresql={"parameters": {"max_files_per_process": value}})
    with_value = "SELECT current_setting('max_files_per_process')"
    eventually(lambda: cluster.ask(with_value) == value, "the primary has restarted")


def programs(cluster: Cluster) -> dict[str, tuple[list[str], int]]:
    login = f"user=zalando password={cluster.password('zalando')} dbname=foo sslmode=require"
    writer = ["env", "WRITER_PAUSE=0.05", sys.executable, str(PROGRAMS / "writer.py")]
    return {
        way: ([*writer, f"host={cluster.service_address(suffix)} {login}", str(SESSIONS), "0"], SESSIONS)
        for way, suffix in WAYS.items()
    }


def measure(cluster: Cluster, clients: Clients, times: int) -> None:
    results = defaultdict(list)
    print("| Event | Direct | Pooled | Difference | Pooled clients stop earlier | and resume later | Load |")
    for number, event in itertools.product(range(times), (switchover, restart)):
        cluster.wait_healthy()
        began = time.monotonic()
        clients.wait_for_rows(began)
        event(cluster, number)
        clients.wait_for_rows(time.monotonic())
        direct, pooled = (Pause.of(clients.each[way], began) for way in WAYS)
        pauses = (direct.seconds, pooled.seconds, pooled.seconds - direct.seconds)
        row = (*pauses, direct.stopped - pooled.stopped, pooled.resumed - direct.resumed, os.getloadavg()[0])
        results[event.__name__].append(row)
        print(f"| {event.__name__} | {' | '.join(f'{value:.2f}' for value in row)} |", flush=True)
    for name, rows in results.items():
        medians = (f"{statistics.median(column):.2f}" for column in zip(*rows, strict=True))
        print(f"| {name}, median of {len(rows)} | {' | '.join(medians)} |")


def main() -> None:
    """Exit with an error if a commit was lost, or a pooled client has had an error."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--times", type=int, default=6)
    options = parser.parse_args()
    with platform() as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-paused").create(**recommended(connectionPooler={"mode": "transaction"}))
        cluster.wait_settled(members=2)
        cluster.wait_routed("-pooler")
        with cluster.connect(database="foo", user="zalando") as session:
            session.execute(TABLE)
        with writing(programs(cluster), os.getpid()) as clients:
            errors = clients.each["pooled"].errors
            errors.clear()  # of a pod that was still starting
            measure(cluster, clients, options.times)
        acknowledged = clients.acknowledged()
        lost = acknowledged - set(cluster.ask("SELECT array_agg(id::text) FROM driven", database="foo"))
        print(f"{len(lost)} of {len(acknowledged)} commits lost; errors of pooled clients: {errors or 'none'}")
    sys.exit(bool(lost or errors))


if __name__ == "__main__":
    main()
