"""The cost of many PostgresDatabase objects in one cluster.

    .venv/bin/python benchmarks/tenants.py [--few 20] [--many 200] [--idle 30]

One member runs on localkube, and the operator has its default rate limit. Each object lists one extension. The script
applies ``--few`` objects at once, and then the rest of ``--many``. The operator's CPU time counts from the first
object until all are ready and listed in the cluster's status. Five more objects then arrive one by one. During the idle
time, a pass is forced every few seconds. Writes are those to the objects, Secrets, events and the cluster's list, and
those to roles and databases.

200 databases need 2 GB. The exit code is 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
import sys
import time
from pathlib import Path

import psutil

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.kube.tenant_objects import database_request, requests_path, wait_for_reason
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform, platform
from tests.support.platform.platforms import eventually

READY_WITHIN = 5.0
ABOVE_LINEAR = 1.2
"""Ten times the objects may cost twelve times the CPU."""
LATE_OBJECTS, PASSES = 5, 6
ROW_VERSIONS = """
SELECT array_agg(concat(tableoid, ' ', xmin, ' ', ctid))
  FROM (SELECT tableoid, xmin, ctid FROM pg_authid UNION ALL SELECT tableoid, xmin, ctid FROM pg_database
        UNION ALL SELECT tableoid, xmin, ctid FROM pg_shdescription) AS shared
"""


def cpu_seconds(place: LocalkubePlatform) -> float:
    assert place.operator.running is not None
    return float(sum(psutil.Process(place.operator.running.pid).cpu_times()[:2]))


def add(cluster: Cluster, numbers: range) -> float:
    """Apply these objects, and return the seconds until all are ready."""
    api, began = cluster.api, time.monotonic()
    for number in numbers:
        manifest = database_request(f"default/app-{number}", f"default/{cluster.name}", extensions=["pg_trgm"])
        api.call("POST", requests_path(api), manifest)
    for number in numbers:
        wait_for_reason(api, f"app-{number}")
    seconds = time.monotonic() - began
    eventually(lambda: len(cluster.resource["status"]["tenants"]) == numbers.stop, "the cluster lists them")
    return seconds


def idle_writes(place: LocalkubePlatform, cluster: Cluster, seconds: float) -> int:
    rows, listed = set(cluster.ask(ROW_VERSIONS)), cluster.resource["status"]["tenants"]
    place.clear_faults()
    for number in range(PASSES):
        cluster.annotate("example.org/pass", str(number))
        time.sleep(seconds / PASSES)
    writes = place.writes()
    print(f"all writes meanwhile, including Patroni's and this script's: {writes}")
    ours = sum(n for (_, kind), n in writes.items() if kind.startswith(("postgresdatabases", "secrets", "events")))
    return ours + len(set(cluster.ask(ROW_VERSIONS)) - rows) + int(cluster.resource["status"]["tenants"] != listed)


def measure(place: LocalkubePlatform, few: int, many: int, idle: float) -> bool:
    consent = {"namespaces": ["*"], "maxPerNamespace": many + LATE_OBJECTS, "extensions": ["pg_trgm"]}
    cluster = Cluster(place.api, "acid-shared")
    cluster.create(numberOfInstances=1, volume={"size": "10Gi"}, databases={}, tenants=consent).wait_settled(members=1)
    cluster.wait_for_evidence()

    start, costs, seconds = cpu_seconds(place), [], 0.0
    for numbers in (range(few), range(few, many)):
        seconds += add(cluster, numbers)
        costs.append(cpu_seconds(place) - start)
        print(f"{numbers.stop} objects: {seconds:.1f} s, {costs[-1]:.2f} s of the operator's CPU")
    ratio, allowed = costs[1] / costs[0], ABOVE_LINEAR * many / few
    print(f"CPU ratio: {ratio:.1f} (goal: at most {allowed:.1f})")

    slowest = max(add(cluster, range(number, number + 1)) for number in range(many, many + LATE_OBJECTS))
    print(f"a new object beside {many}, slowest of {LATE_OBJECTS}: {slowest:.2f} s (goal: {READY_WITHIN:g} s)")

    writes = idle_writes(place, cluster, idle)
    print(f"writes for idle objects in {idle:g} s and {PASSES} passes: {writes} (goal: 0)")
    return ratio <= allowed and slowest <= READY_WITHIN and not writes


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--few", type=int, default=20)
    parser.add_argument("--many", type=int, default=200)
    parser.add_argument("--idle", type=float, default=30.0, help="seconds")
    options = parser.parse_args()
    with platform({}) as place:
        del place.operator.command[place.operator.command.index("--kubeqps") :]
        place.operator.start()
        return 0 if measure(place, options.few, options.many, options.idle) else 1


if __name__ == "__main__":
    sys.exit(main())
