"""Suspends Patroni on the primary of a ``make up`` cluster, again and again, while clients write.

The cluster has three synchronous members and Patroni's default timings. After each round, the member that the status
calls the primary must accept writes, and no acknowledged row may be missing.

The pod's watchdog restarts a suspended Patroni, so the primary often keeps its role. ``--whole-pod`` suspends the
watchdog and PostgreSQL too, which forces a promotion in every round.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import yaml

sys.path.insert(0, str(Path(__file__).parents[4]))

from localkube.node import processes
from tests.support.host.addresses import free_network
from tests.support.host.scratch import disk_folder
from tests.support.host.system_processes import command_lines
from tests.support.platform.clusters import SYNCHRONOUS, Cluster, manifest
from tests.support.platform.platforms import Api, eventually, signal_all
from tests.support.servers.postgresql_server import binaries
from tests.system.e2e.faults.workloads import Append

ROUNDS, SUSPENDED_SECONDS, MEMBERS = 30, 45, 3


@contextlib.contextmanager
def local_cluster() -> Iterator[Cluster]:
    """Run ``pgherd up`` in a temporary home. The home is kept after a failure."""
    home = disk_folder("pgh-", "/var/tmp")
    home.chmod(0o755)
    resource = manifest("acid-hangs", numberOfInstances=MEMBERS)
    resource["spec"]["patroni"] = SYNCHRONOUS
    (home / "cluster.yaml").write_text(yaml.safe_dump(resource))
    environment = {
        **os.environ,
        "PGHERD_HOME": str(home),
        "PGHERD_CACHE": str(binaries(18).parents[1]),
        "PGHERD_ADDRESS_RANGE": free_network(),
    }
    pgherd = [sys.executable, "-m", "pgherd.cli"]
    try:
        subprocess.run([*pgherd, "up", "-f", home / "cluster.yaml"], env=environment, check=True)
        yield Cluster(Api.of_kubeconfig(home / "kubeconfig"), "acid-hangs")
    finally:
        subprocess.run([*pgherd, "down"], env=environment, check=True)
    shutil.rmtree(home)


def processes_of(cluster: Cluster, pod: str, program: str) -> list[int]:
    """Return the processes of a pod whose command line contains ``program``."""
    container = cluster.pods()[pod]["status"]["containerStatuses"][0]["containerID"].removeprefix("localkube://")
    running = command_lines(list(processes.members(container)))
    return [pid for pid, line in running.items() if program in line]


def writable_primary(cluster: Cluster) -> str:
    """Return the member that the condition ``Ready`` names, if it accepts writes."""
    ready = cluster.condition("Ready")
    named = re.search(rf"{cluster.name}-\d+", ready["message"])
    return named[0] if ready["status"] == "True" and named and cluster.writable(named[0]) else ""


def one_round(cluster: Cluster, client: Append, program: str) -> str:
    """Suspend the program, wait until the cluster has recovered, and describe the result."""
    before = eventually(lambda: writable_primary(cluster), "the status names a writable primary")
    suspended = processes_of(cluster, before, program)
    assert suspended, f"{program} does not run in {before}"
    client.longest_gap = 0
    signal_all(suspended, signal.SIGSTOP)
    time.sleep(SUSPENDED_SECONDS)
    signal_all(suspended, signal.SIGCONT)
    resumed, rows = time.monotonic(), len(client.acknowledged)
    after = eventually(lambda: writable_primary(cluster), "the status names a writable primary")
    eventually(lambda: len(client.acknowledged) > rows, "the client writes")
    cluster.wait_settled(members=MEMBERS)
    eventually(cluster.synchronous, "a replica is synchronous")
    recovery, acknowledged = time.monotonic() - resumed, set(client.acknowledged)
    with cluster.connect() as session:
        assert not acknowledged - {number for (number,) in session.execute("SELECT number FROM appended")}
    return f"{before} -> {after}, writes paused for {client.longest_gap:.1f} s, healthy after {recovery:.0f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--whole-pod", action="store_true", help="suspend all processes of the primary's pod")
    options = parser.parse_args()
    program = "" if options.whole_pod else "pgherd_instance.patroni"
    with local_cluster() as cluster:
        cluster.wait_settled(members=MEMBERS)
        eventually(cluster.synchronous, "a replica is synchronous")
        with Append(cluster) as client:
            for number in range(1, options.rounds + 1):
                print(f"round {number}: {one_round(cluster, client, program)}", flush=True)  # noqa: T201
        print(f"0 of {len(client.acknowledged)} acknowledged rows lost")  # noqa: T201


if __name__ == "__main__":
    main()
