"""``pgherd get --audit`` for 200 clusters, against one.

localkube (API only) runs as its own process. Each cluster has the status that the operator derives for two healthy
members, and the managed fields of both writes. No pod runs, because the command reads none.

    .venv/bin/python benchmarks/audit.py [--clusters 200] [--runs 9]
"""

from __future__ import annotations

import argparse
import asyncio
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import aiohttp
import yaml

sys.path.insert(0, str(Path(__file__).parents[1]))

from fleet import MERGE, RESOURCES, SERVER, Api, cluster_manifest

from pgherd.api.crd import crds
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import derive_status
from pgherd.planning.passes import PlannedPass
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.statuses import NOW
from tests.pgherd.plan.worlds import LEADER, REPLICA, make_cluster
from tests.support.host.polling import eventually

TAGS = {
    "archive": {"backup": NOW, "since": NOW, "within": 30},
    "volume": {"size": 5120, "used": 40},
    "usage": {"load": 1, "memory": 2**29},
    "inspection": {},
}


def healthy_status() -> dict[str, Any]:
    members = [one.but(tags=TAGS) for one in (LEADER, REPLICA)]
    cluster = make_cluster(members, status={"PostgresClusterStatus": "Running"}, extra=[bound_claim(0), bound_claim(1)])
    return derive_status(PlannedPass(cluster.observed, plan_cluster(cluster), cluster.context).account(()), NOW)


async def create(server: str, clusters: int) -> None:
    async with aiohttp.ClientSession() as session:
        api, status = Api(session, server), healthy_status()
        for definition in crds():
            await api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
        for number in range(clusters):
            manifest = cluster_manifest(number, members=2)
            await api.call("POST", RESOURCES, manifest)
            await api.call("PATCH", f"{RESOURCES}/{manifest['metadata']['name']}/status", {"status": status}, MERGE)


def seconds(kubeconfig: Path, clusters: int, *arguments: str) -> float:
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(kubeconfig), "get", "--audit", *arguments]
    start = time.perf_counter()
    printed = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    took = time.perf_counter() - start
    assert printed.count("acid-") == clusters
    return took


def measure(kubeconfig: Path, clusters: int, runs: int) -> None:
    """Alternate between both commands, so that the machine's load affects them alike."""
    for form in ("table", "json"):
        pairs = [
            (
                seconds(kubeconfig, 1, "-o", form, "-n", "default", "acid-0000"),
                seconds(kubeconfig, clusters, "-o", form, "-A"),
            )
            for _ in range(runs)
        ]
        one, many = map(statistics.median, zip(*pairs, strict=True))
        print(f"{form}: one cluster {one:.2f} s, {clusters} clusters {many:.2f} s, {many / one:.1f} times as long")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clusters", type=int, default=200)
    parser.add_argument("--runs", type=int, default=9)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as home, subprocess.Popen([sys.executable, "-c", SERVER, home]) as server:
        try:
            kubeconfig = Path(home) / "kubeconfig"
            written = eventually(lambda: kubeconfig.exists() and yaml.safe_load(kubeconfig.read_text()), "a server")
            asyncio.run(create(written["clusters"][0]["cluster"]["server"], options.clusters))
            measure(kubeconfig, options.clusters, options.runs)
        finally:
            server.terminate()


if __name__ == "__main__":
    main()
