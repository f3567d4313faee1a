"""The operator with 1,000 clusters and 2,000 pods: memory, idle CPU, resync, and the latency of a change.

localkube (API only) and the operator run as separate processes. The pods have no addresses, so Patroni is never called
and only the operator's own work is measured. Figures are printed as measured and relative to a calibration loop,
because machines differ.

With ``--running``, each cluster instead has two simulated members that answer as Patroni does, and renew their lock.
This measures an idle fleet with the operator's roll call. There are no databases, so the logins at a start and the
half-hourly surveys are missing.

    .venv/bin/python benchmarks/fleet.py [--clusters 1000] [--workers 8] [--running]
"""

from __future__ import annotations

import argparse
import asyncio
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aiohttp
import yaml

sys.path.insert(0, str(Path(__file__).parents[1]))

from fleet_members import LOOP_WAIT, Members, lock

from pgherd.api.crd import crds
from pgherd.controllers.roll_call import PERIOD
from tests.support.host.addresses import free_network

NAMESPACE = "default"
IMAGE = "pgherd/postgres:bench"
CONFIGURATION = "bench"
CORE = f"/api/v1/namespaces/{NAMESPACE}"
RESOURCES = f"/apis/acid.zalan.do/v1/namespaces/{NAMESPACE}/postgresqls"
STATEFUL_SETS = f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets"
MERGE = "application/merge-patch+json"
WITH_MEMBERS = {"kubernetes_use_configmaps": True, "debug": {"enable_database_access": False}}
SERVER = """
import asyncio, sys
from pathlib import Path
from localkube.cluster import Cluster
async def main():
    cluster = Cluster(Path(sys.argv[1]), "127.0.0.1", 0, faults=True)
    await cluster.start()
    cluster.write_kubeconfig(Path(sys.argv[1]) / "kubeconfig")
    await asyncio.Event().wait()
asyncio.run(main())
"""


def calibration() -> float:
    """Seconds for a fixed piece of Python work on this machine, now."""
    best = float("inf")
    for _ in range(5):
        start = time.perf_counter()
        total = 0
        for number in range(2_000_000):
            total += number & 7
        best = min(best, time.perf_counter() - start)
    return best


@dataclass
class Process:
    running: subprocess.Popen[bytes]

    def cpu(self) -> float:
        """Seconds of CPU so far."""
        words = Path(f"/proc/{self.running.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(words[11]) + int(words[12])) / os.sysconf("SC_CLK_TCK")

    def memory(self, key: str = "VmRSS") -> float:
        """Return resident memory in MiB, or its peak for ``VmHWM``."""
        lines = Path(f"/proc/{self.running.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(key)) / 1024


@dataclass
class Api:
    session: aiohttp.ClientSession
    server: str

    async def call(self, method: str, path: str, body: Any = None, kind: str = "application/json") -> Any:
        async with self.session.request(
            method, self.server + path, json=body, headers={"Content-Type": kind}
        ) as answer:
            if answer.status >= 400:
                raise RuntimeError(f"{method} {path}: {await answer.text()}")
            return await answer.json()

    async def writes(self) -> int:
        counts = (await self.call("GET", "/faults"))["counts"]
        quiet = ("leases.coordination.k8s.io", "events")
        return sum(
            one["count"]
            for one in counts
            if one["verb"] not in ("get", "list", "watch") and one["resource"] not in quiet
        )


def cluster_manifest(number: int, members: int = 0) -> dict[str, Any]:
    return {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "metadata": {"name": f"acid-{number:04}", "namespace": NAMESPACE},
        "spec": {
            "teamId": "acid",
            "dockerImage": IMAGE,
            "volume": {"size": "1Gi"},
            "numberOfInstances": members,
            "users": {"zalando": ["superuser"], "app": []},
            "databases": {"app": "zalando"},
            "postgresql": {"version": "18"},
        },
    }


def pod_name(cluster: int, ordinal: int) -> str:
    """Return the name of a pooler pod. It is cached and watched, but is not a member that could be unhealthy."""
    return f"acid-{cluster:04}-pooler-{ordinal}"


def pod_manifest(cluster: int, ordinal: int) -> dict[str, Any]:
    name = f"acid-{cluster:04}"
    environment = [{"name": f"VARIABLE_{number}", "value": "x" * 40} for number in range(40)]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": pod_name(cluster, ordinal),
            "namespace": NAMESPACE,
            "labels": {"application": "spilo", "cluster-name": name, "team": "acid", "connection-pooler": name},
        },
        "spec": {"containers": [{"name": "postgres", "image": IMAGE, "env": environment}]},
    }


async def gather(limit: int, work: list[Any]) -> None:
    gate = asyncio.Semaphore(limit)

    async def one(task: Any) -> None:
        async with gate:
            await task

    await asyncio.gather(*(one(task) for task in work))


async def until(check: Any, seconds: float = 900, pause: float = 0.5) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if await check():
            return
        await asyncio.sleep(pause)
    raise RuntimeError("not within the deadline")


async def quiet(api: Api) -> bool:
    before = await api.writes()
    await asyncio.sleep(5)
    return await api.writes() == before


def start_operator(home: Path, **variables: str) -> Process:
    """Start the operator with the configuration from :func:`measure`."""
    environment = {**os.environ, "OPERATOR_NAMESPACE": NAMESPACE, "WATCHED_NAMESPACE": "*", **variables}
    environment["POSTGRES_OPERATOR_CONFIGURATION_OBJECT"] = CONFIGURATION
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(home / "kubeconfig"), "run", "--kubeqps", "1000"]
    command += ["--listen", "127.0.0.1:0"]
    log = (home / "operator.log").open("ab")
    return Process(subprocess.Popen(command, stdout=log, stderr=log, env=environment))


def stop(process: Process) -> None:
    process.running.terminate()
    process.running.wait(60)


async def measure(home: Path, clusters: int, workers: int, *, running: bool) -> dict[str, float]:
    access = yaml.safe_load((home / "kubeconfig").read_text())
    headers = {"Authorization": f"Bearer {access['users'][0]['user']['token']}"}
    async with aiohttp.ClientSession(headers=headers) as session:
        api = Api(session, access["clusters"][0]["cluster"]["server"])
        for definition in crds():
            await api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
        await asyncio.sleep(1)
        configuration = {"kind": "OperatorConfiguration", "metadata": {"name": CONFIGURATION}}
        options = {"workers": workers, **(WITH_MEMBERS if running else {})}
        configuration |= {"apiVersion": "acid.zalan.do/v1", "configuration": options}
        await api.call("POST", RESOURCES.replace("postgresqls", "operatorconfigurations"), configuration)
        if running:
            return await with_members(api, home, clusters)
        await gather(16, [api.call("POST", RESOURCES, cluster_manifest(number)) for number in range(clusters)])
        pods = [(number, ordinal) for number in range(clusters) for ordinal in (0, 1)]
        await gather(16, [api.call("POST", f"{CORE}/pods", pod_manifest(*pod)) for pod in pods])
        figures: dict[str, float] = {}
        operator = start_operator(home)
        start = time.monotonic()
        try:
            await until(lambda: all_made(api, clusters))
            figures["children of all clusters made, s"] = time.monotonic() - start
            await until(lambda: quiet(api))
            figures["memory at most meanwhile, MiB"] = operator.memory("VmHWM")
        finally:
            stop(operator)
        figures |= await restarted(api, home, pods)
        return figures


async def with_members(api: Api, home: Path, clusters: int) -> dict[str, float]:
    """Let the operator create the clusters, add their members, and measure once all are running."""
    await gather(16, [api.call("POST", RESOURCES, cluster_manifest(number, 2)) for number in range(clusters)])
    operator, members = start_operator(home), Members(free_network())
    try:
        await until(lambda: all_made(api, clusters), pause=10)
    finally:
        stop(operator)
    statefulsets = (await api.call("GET", STATEFUL_SETS))["items"]
    await gather(16, [add_members(api, members, statefulset) for statefulset in statefulsets])
    await members.start()
    operator = start_operator(home)
    try:
        await until(lambda: all_running(api), pause=10)
        await until(lambda: quiet(api))
        return await idle(api, operator, members, statefulsets)
    finally:
        stop(operator)
        await members.stop()


async def add_members(api: Api, members: Members, statefulset: dict[str, Any]) -> None:
    metadata = statefulset["metadata"]
    for pod in (members.pod(statefulset, 0), members.pod(statefulset, 1)):
        await api.call("POST", f"{CORE}/pods", pod)
        await api.call("PATCH", f"{CORE}/pods/{pod['metadata']['name']}/status", {"status": pod["status"]}, MERGE)
    await api.call("POST", f"{CORE}/configmaps", lock(statefulset))
    seen = {"status": {"observedGeneration": metadata["generation"], "replicas": 2}}
    await api.call("PATCH", f"{STATEFUL_SETS}/{metadata['name']}/status", seen, MERGE)


async def all_running(api: Api) -> bool:
    found = await api.call("GET", RESOURCES)
    return all(one.get("status", {}).get("PostgresClusterStatus") == "Running" for one in found["items"])


async def idle(api: Api, operator: Process, members: Members, statefulsets: list[dict[str, Any]]) -> dict[str, float]:
    """Measure two roll calls. The renewals are spread evenly, because events in a burst cost less."""
    seconds = 2 * PERIOD
    renewals = statefulsets * int(seconds / LOOP_WAIT)
    writes, questions, cpu, start = await api.writes(), members.questions, operator.cpu(), time.monotonic()
    for number, renewed in enumerate(map(lock, renewals), 1):
        await api.call("PATCH", f"{CORE}/configmaps/{renewed['metadata']['name']}", renewed, MERGE)
        await asyncio.sleep(start + seconds * number / len(renewals) - time.monotonic())
    return {
        # If the API server is too slow, there are more roll calls, and this errs on the high side.
        "idle CPU, % of a core": (operator.cpu() - cpu) / seconds * 100,
        "duration, s": time.monotonic() - start,
        "renewals of locks": len(renewals),
        "questions to members": members.questions - questions,
        "writes of the operator": await api.writes() - writes - len(renewals),
        "memory, MiB": operator.memory(),
    }


async def all_made(api: Api, clusters: int) -> bool:
    found = await api.call("GET", STATEFUL_SETS)
    return len(found["items"]) == clusters


async def restarted(api: Api, home: Path, pods: list[tuple[int, int]]) -> dict[str, float]:
    """A start with nothing to do, idling, events that change nothing, and single changes."""
    figures: dict[str, float] = {}
    before = await api.writes()
    operator = start_operator(home)
    try:
        cpu = -1.0
        while operator.cpu() != cpu:
            cpu = operator.cpu()
            await asyncio.sleep(5)
        figures["writes of a start with nothing to do"] = await api.writes() - before
        figures["CPU of a start with nothing to do, s"] = operator.cpu()
        figures["memory, MiB"] = operator.memory()
        cpu = operator.cpu()
        await asyncio.sleep(30)
        figures["idle CPU, % of a core"] = (operator.cpu() - cpu) / 30 * 100
        figures |= await scraped(api, home, operator)
        figures["CPU per watch event, µs"] = await events(api, operator, pods)
        latencies = [await change(api, number) for number in range(0, len(pods) // 2, max(1, len(pods) // 80))]
        figures["change to child written, median, ms"] = statistics.median(latencies) * 1000
        figures["change to child written, p99, ms"] = sorted(latencies)[int(len(latencies) * 0.99)] * 1000
    finally:
        stop(operator)
    return figures


async def scraped(api: Api, home: Path, operator: Process) -> dict[str, float]:
    """Measure twenty scrapes of all metrics."""
    url = re.findall(r"probes and metrics: (http://[0-9.:]+)", (home / "operator.log").read_text())[-1]
    cpu, times, text = operator.cpu(), [], b""
    for _ in range(20):
        start = time.monotonic()
        async with api.session.get(url + "/metrics") as answer:
            text = await answer.read()
        times.append(time.monotonic() - start)
    return {
        "series": sum(not line.startswith(b"#") for line in text.splitlines()),
        "scrape, median, ms": statistics.median(times) * 1000,
        "CPU per scrape, ms": (operator.cpu() - cpu) / len(times) * 1000,
        "memory after 20 scrapes, MiB": operator.memory(),
    }


async def events(api: Api, operator: Process, pods: list[tuple[int, int]]) -> float:
    """Measure CPU per event for Patroni's most frequent write: a member's WAL position."""
    await positions(api, pods, 0)  # the first status is a real change, which is not measured
    await asyncio.sleep(5)
    cpu = operator.cpu()
    for number in (1, 2, 3):
        await positions(api, pods, number)
    await asyncio.sleep(3)
    return (operator.cpu() - cpu) / (3 * len(pods)) * 1e6


async def positions(api: Api, pods: list[tuple[int, int]], position: int) -> None:
    status = f'{{"state":"running","xlog_location":{position}}}'
    patch = {"metadata": {"annotations": {"status": status}}}
    paths = [f"{CORE}/pods/{pod_name(cluster, ordinal)}" for cluster, ordinal in pods]
    await gather(16, [api.call("PATCH", path, patch, MERGE) for path in paths])


async def change(api: Api, number: int) -> float:
    """Seconds from a changed manifest to its StatefulSet."""
    name = f"acid-{number:04}"
    path = f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/{name}"
    generation = (await api.call("GET", path))["metadata"]["generation"]
    start = time.monotonic()
    patch = {"spec": {"resources": {"requests": {"cpu": "37m"}}}}
    await api.call("PATCH", f"{RESOURCES}/{name}", patch, MERGE)
    while (await api.call("GET", path))["metadata"]["generation"] == generation:  # noqa: ASYNC110 - as a person would look
        await asyncio.sleep(0.005)
    return time.monotonic() - start


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clusters", type=int, default=1000)
    parser.add_argument("--workers", type=int, default=8, help="passes that begin at once")
    parser.add_argument("--running", action="store_true", help="measure an idle fleet with simulated members")
    arguments = parser.parse_args()
    unit = calibration()
    with tempfile.TemporaryDirectory(prefix="pgherd-bench-") as folder:
        home = Path(folder)
        server = subprocess.Popen([sys.executable, "-c", SERVER, folder])
        try:
            while not (home / "kubeconfig").is_file():
                time.sleep(0.05)
            figures = asyncio.run(measure(home, arguments.clusters, arguments.workers, running=arguments.running))
        finally:
            server.terminate()
            server.wait(60)
    print(f"{arguments.clusters} clusters, {2 * arguments.clusters} pods; calibration loop {unit * 1000:.0f} ms")
    for name, value in figures.items():
        print(f"{name:45} {value:10.1f}")


if __name__ == "__main__":
    main()
