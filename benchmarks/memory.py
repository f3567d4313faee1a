"""Memory of a database container with a small limit: its helpers at rest, and full backups under pgbench.

    PGHERD_TEST_KUBERNETES=1 python3 hack/kubernetes enter .venv/bin/python benchmarks/memory.py [--limit 256Mi]

Needs ``make kubernetes images``. The archive is an S3 store with TLS. The exit status is 1 if the kernel killed a
process, a client of pgbench was disconnected, or a backup failed.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.kube.api_client import eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, platform
from tests.support.servers.postgresql_server import binaries
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers

NAME, POD = "small", "small-0"
PROGRAMS = {
    "pgherd_instance.patroni": "Patroni",
    "resource_tracker": "Patroni",
    "pgherd_instance sampler": "sampler",
    " archiver ": "archiver",
    "pgherd_instance.supervise": "supervisor",
    "base-backup": "backup",
    "postgres:": "PostgreSQL",
    "bin/postgres": "PostgreSQL",
}
AT_REST = ("Patroni", "sampler", "archiver", "supervisor")
REST = 45
"""Seconds without load before the helpers are measured. The archiver checks its store every 30 s."""


def private(pids: dict[int, str]) -> dict[str, float]:
    """Return the MiB of anonymous memory by program."""
    sizes: dict[str, float] = {}
    for pid, command in pids.items():
        program = next((name for mark, name in PROGRAMS.items() if mark in command), "other")
        with contextlib.suppress(OSError):
            if size := re.search(r"Pss_Anon: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text()):
                sizes[program] = sizes.get(program, 0) + int(size[1]) / 1024
    return sizes


def show(title: str, sizes: dict[str, float]) -> None:
    print(f"{title}: {', '.join(f'{name} {size:.1f}' for name, size in sorted(sizes.items()))} MiB", flush=True)


def show_rest(title: str, made: Platform) -> None:
    time.sleep(REST)
    sizes = private(made.pids(POD))
    show(f"{title}, helpers {sum(sizes.get(name, 0) for name in AT_REST):.1f}", sizes)


@contextlib.contextmanager
def peaks(made: Platform) -> Iterator[dict[str, float]]:
    """Yield each program's highest memory during the block."""
    highest: dict[str, float] = {}
    done = threading.Event()

    def watch() -> None:
        while not done.wait(0.5):
            for name, size in private(made.pids(POD)).items():
                highest[name] = max(size, highest.get(name, 0))

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield highest
    finally:
        done.set()
        watcher.join()


def create(made: Platform, servers: Servers, limit: str) -> Cluster:
    endpoint = servers.variables("s3-tls", "")["AWS_ENDPOINT"]
    authority = {"metadata": {"name": "authority"}, "stringData": {"ca.crt": servers.authority.read_text()}}
    made.api.call("POST", f"{made.core}/secrets", authority)
    made.operator.start()
    variables = {"WAL_S3_BUCKET": BUCKET, "AWS_ENDPOINT": endpoint, "WALG_S3_CA_CERT_FILE": "/ca/ca.crt", **S3_KEYS}
    cluster = Cluster(made.api, NAME).create(
        numberOfInstances=1,
        resources={"requests": {"memory": "100Mi"}, "limits": {"memory": limit}},
        patroni={"ttl": 30, "loop_wait": 10, "retry_timeout": 10},
        env=[{"name": name, "value": value} for name, value in variables.items()],
        additionalVolumes=[{"name": "ca", "mountPath": "/ca", "volumeSource": {"secret": {"secretName": "authority"}}}],
    )
    cluster.wait_settled(members=1)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "the first base backup exists")
    return cluster


def pgbench(cluster: Cluster, *arguments: str) -> subprocess.Popen[bytes]:
    login = {"PGHOST": cluster.service_address(), "PGUSER": "postgres", "PGPASSWORD": cluster.password("postgres")}
    command = [binaries(18) / "bin/pgbench", *arguments]
    return subprocess.Popen(command, env={**os.environ, **login}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def back_up_under_load(made: Platform, cluster: Cluster, clients: int) -> bool:
    """Return True if the backup succeeded, and no session was lost."""
    sessions = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'"
    where = ["--kubeconfig", str(made.kubeconfig), "-n", made.api.namespace]
    load = pgbench(cluster, "--no-vacuum", "--client", str(clients), "--time", "3600")
    try:
        eventually(lambda: cluster.ask(sessions) == clients, "pgbench is connected")
        began = time.monotonic()
        with peaks(made) as highest:
            command = [sys.executable, "-m", "pgherd.cli", *where, "backup", NAME, "--yes"]
            backup = subprocess.run(command, capture_output=True, text=True, check=False, timeout=600)
        restarts = cluster.pods()[POD]["status"]["containerStatuses"][0]["restartCount"]
        connected = 0 if restarts or load.poll() is not None else cluster.ask(sessions)
    finally:
        load.terminate()
        load.wait()
    outcome = f"failed ({backup.stderr.strip()})" if backup.returncode else "succeeded"
    show(f"{outcome} after {time.monotonic() - began:.0f} s, {restarts} restarts, {connected} clients; peaks", highest)
    return backup.returncode == 0 and connected == clients


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--limit", default="256Mi")
    for name, default in (("backups", 10), ("scale", 30), ("clients", 20)):
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    with platform() as made, Servers(made.own_address) as servers:
        cluster = create(made, servers, options.limit)
        show_rest("new", made)
        if pgbench(cluster, "--initialize", "--scale", str(options.scale)).wait():
            print("pgbench could not load its data")
            return 1
        if not all(back_up_under_load(made, cluster, options.clients) for _ in range(options.backups)):
            return 1
        show_rest("after the load", made)
    return 0


if __name__ == "__main__":
    sys.exit(main())
