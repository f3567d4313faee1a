"""What it costs the operator to create 100 clusters and to start again, against the last release in the same run.

Each cluster has two members, two users and a database. The API server and the StatefulSet controller are real. There is
no node, so the first pod of each cluster stays pending. The audit log counts the writes.

The creation is measured from the first manifest until the operator has written nothing for three seconds.
A start is measured until the operator first rests. The versions alternate, and medians are printed.

    .venv/bin/python benchmarks/creation.py [--clusters 100] [--rounds 3]
"""

from __future__ import annotations

import argparse
import json
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))

import fleet

from pgherd.api.crd import crds
from tests.support.host.polling import eventually
from tests.support.host.releases import RELEASES, ROOT, unpack
from tests.support.kube.kubeservers import KubeServer, own_kubernetes, start_kube_controller_manager

AUDIT_POLICY = """
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- {level: None, resources: [{group: coordination.k8s.io}]}
- {level: Metadata, namespaces: [default], verbs: [create, update, patch, delete]}
"""
CONFIGURATION = {
    "apiVersion": "acid.zalan.do/v1",
    "kind": "OperatorConfiguration",
    "metadata": {"name": fleet.CONFIGURATION},
    "configuration": {},
}
CONFIGURATIONS = fleet.RESOURCES.replace("postgresqls", "operatorconfigurations")


@contextmanager
def control_plane(home: Path) -> Iterator[KubeServer]:
    (home / "policy").write_text(AUDIT_POLICY)
    with own_kubernetes(home, f"--audit-policy-file={home}/policy", f"--audit-log-path={home}/audit") as server:
        controllers = start_kube_controller_manager(server, home, "statefulset-controller", qps=1000)
        try:
            for definition in crds():
                server.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
            eventually(lambda: server.call("POST", CONFIGURATIONS, CONFIGURATION).code == 201, "the CRDs work")
            yield server
        finally:
            controllers.kill()


def wait_until_constant(reading: Callable[[], object], seconds: float) -> None:
    def is_constant() -> bool:
        before = reading()
        time.sleep(seconds)
        return reading() == before

    eventually(is_constant, "the operator rests")


@contextmanager
def started(home: Path, source: Path) -> Iterator[fleet.Process]:
    """Run an operator, and yield it once it has looked at each cluster."""
    log = home / "operator.log"
    log.write_text("")
    operator = fleet.start_operator(home, PYTHONPATH=str(source))
    try:
        eventually(lambda: ' clusters"' in log.read_text(), "the operator leads")
        wait_until_constant(operator.cpu, 0.5)
        yield operator
    finally:
        fleet.stop(operator)


def writes(home: Path) -> Counter[str]:
    """Count the operator's writes by resource."""
    lines = (home / "audit").read_text().split("\n")[:-1]
    return Counter(json.loads(line)["objectRef"]["resource"] for line in lines if '"userAgent":"pgherd/' in line)


def creation(server: KubeServer, home: Path, operator: fleet.Process, clusters: int) -> dict[str, float]:
    cpu = operator.cpu()
    for number in range(clusters):
        server.call("POST", fleet.RESOURCES, fleet.cluster_manifest(number, members=2))
    wait_until_constant(lambda: writes(home), 3)
    spent = operator.cpu() - cpu
    assert len(server.call("GET", f"{fleet.CORE}/pods").body["items"]) == clusters
    written = writes(home)
    return {
        "CPU of a start without clusters, s": cpu,
        "CPU of the creation, s": spent,
        "peak memory, MiB": operator.memory("VmHWM"),
        "events for each cluster": written.pop("events") / clusters,
        "other writes for each cluster": written.total() / clusters,
        **{f"  {name}": count / clusters for name, count in sorted(written.items())},
    }


def measure(home: Path, source: Path, clusters: int) -> dict[str, float]:
    with control_plane(home) as server:
        with started(home, source) as operator:
            figures = creation(server, home, operator, clusters)
        with started(home, source) as operator:
            return {"CPU of a restart, s": operator.cpu(), **figures}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clusters", type=int, default=100)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    released: list[dict[str, float]] = []
    current: list[dict[str, float]] = []
    with tempfile.TemporaryDirectory(prefix="pgherd-bench-") as folder:
        versions = [(unpack(RELEASES[-1], Path(folder)), released), (ROOT / "src", current)]
        for source, runs in versions * arguments.rounds:
            runs.append(measure(Path(tempfile.mkdtemp(dir=folder)), source, arguments.clusters))
    print(f"{'':40} {RELEASES[-1]:>9} {'now':>9} {'ratio':>6}")
    for name in released[0] | current[0]:
        before, now = (statistics.median(run.get(name, 0) for run in runs) for runs in (released, current))
        print(f"{name:40} {before:9.2f} {now:9.2f}" + (f" {now / before:6.2f}" if before else ""))


if __name__ == "__main__":
    main()
