"""The real cluster in KUBECONFIG, used from inside its network. Each platform has its own namespace.

On the cluster of `make kubernetes`, whose `enter` sets PGHERD_KUBERNETES_HOME, tests may also control the machines. On
any other cluster they use only the API.
"""

from __future__ import annotations

import contextlib
import ctypes
import functools
import os
import re
import secrets
import subprocess
import sys
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar

from tests.support.host.schedules import in_half_a_day
from tests.support.host.scratch import disk_folder
from tests.support.host.system_processes import Kept, command_lines
from tests.support.kube.api_client import Api, ApiRefusal, eventually
from tests.support.permissions.operator_account import Account, Granted, render
from tests.support.platform.platforms import CONFIGURATION as OBJECT
from tests.support.platform.platforms import Platform, install_definitions, merged, operator_environment
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers

ROOT = Path(__file__).resolve().parents[3]
HACK = ROOT / "hack/kubernetes"
CONTROL_PLANE = "control-plane"
API_SERVER = "kube-apiserver"
CLONE_NEWNET = 0x40000000
CONTROLLERS = ("kube-controller-manager", "kube-scheduler")
"""These are killed with the API server, as on a single machine. Otherwise a restarted API server refuses them until
it has read its RBAC rules. They then back off, and no pod is created for over a minute.
"""


def version() -> str:
    return str(tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"])


def image(name: str) -> str:
    """PGHERD_POSTGRES_IMAGE and PGHERD_OPERATOR_IMAGE, else what `make images` loads into our own nodes."""
    return os.environ.get(f"PGHERD_{name.upper()}_IMAGE") or f"ghcr.io/pgherd/{name}:{version()}"


def kubeconfig() -> Path:
    """Return the kubeconfig. Raise AssertionError without one, because tests must run in the cluster's network."""
    path = os.environ.get("KUBECONFIG", "")
    assert path, "no KUBECONFIG. Start the tests with make test-kubernetes"
    return Path(path)


def owned() -> bool:
    """True for the cluster of `make kubernetes`."""
    home = os.environ.get("PGHERD_KUBERNETES_HOME", "")
    return bool(home) and kubeconfig() == Path(home) / "credentials/admin.kubeconfig"


def offers() -> frozenset[str]:
    """Return the capabilities of this cluster."""
    if owned():
        recorded = os.environ.get("PGHERD_RECORDED_RIGHTS")
        rights = frozenset({"rights"} if recorded and any(Path(recorded).iterdir()) else ())
        ipv6 = {"ipv6"} if (Path(os.environ["PGHERD_KUBERNETES_HOME"]) / "ipv6").exists() else set()
        return rights | ipv6 | {"nodes", "outages", "processes", "control-plane"}
    workers = Api.of_kubeconfig(kubeconfig()).get("/api/v1/nodes")["items"]
    return frozenset({"nodes"}) if len(workers) > 1 else frozenset()


def audit_log() -> Path | None:
    """Return the API server's audit log. It is known only for the cluster of `make kubernetes`."""
    return Path(os.environ["PGHERD_KUBERNETES_HOME"]) / CONTROL_PLANE / "log/audit.log" if owned() else None


def hack(*words: str) -> str:
    """Run `python3 hack/kubernetes …` and return its output. Raise CalledProcessError if it fails."""
    is_alone = "PYTEST_XDIST_WORKER" not in os.environ
    assert is_alone or words[0] not in ("node", "component"), "this disturbs other tests; mark the test as disruptive"
    command = [sys.executable, str(HACK), *words]
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=300).stdout


@dataclass
class KubernetesPlatform(Platform):
    """One namespace of a real cluster. The nodes are shared."""

    offers: ClassVar[frozenset[str]] = frozenset()

    account: Account

    @property
    def kubeconfig(self) -> Path:
        return kubeconfig()

    @property
    def logs(self) -> Sequence[Path]:
        """Read the pods' logs from the nodes' disks, which works while a node or the API server is down."""
        if not owned():
            return super().logs
        nodes = Path(os.environ["PGHERD_KUBERNETES_HOME"])
        return [*super().logs, *sorted(nodes.glob(f"node-*/log/pods/{self.api.namespace}_*/*/*.log"))]

    def kill_control_plane(self) -> None:
        for component in (API_SERVER, *CONTROLLERS):
            hack("component", CONTROL_PLANE, component, "off")

    def start_control_plane(self) -> None:
        for component in (API_SERVER, *CONTROLLERS):
            hack("component", CONTROL_PLANE, component, "on")
        # kube-proxy would wait up to a minute before it watches again, and not route the Services of the next test.
        for node in eventually(lambda: self.api.get("/api/v1/nodes")["items"], "the API server is back"):
            for state in ("off", "on"):
                hack("component", node["metadata"]["name"], "kube-proxy", state)

    def node_of(self, pod: str) -> str:
        return str(self.api.get(f"{self.core}/pods/{pod}")["spec"]["nodeName"])

    def volume(self, pod: str, template: str = "pgdata") -> Path:
        """Return the folder of a member's volume. The nodes of `make kubernetes` keep it on this machine."""
        return folder_of(self.api, self.api.get(f"{self.core}/persistentvolumeclaims/{template}-{pod}"))

    def join_network(self, node: str) -> None:
        """Make this thread's later connections from that node's network."""
        machine = re.search(rf"^{node} .* process (\d+)", hack("status"), re.MULTILINE)
        assert machine, f"{node} does not run"
        with Path(f"/proc/{machine[1]}/ns/net").open() as network:
            # os.setns comes with Python 3.12.
            failed = ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET)
            assert not failed, f"the network of {node}: {os.strerror(ctypes.get_errno())}"

    @contextlib.contextmanager
    def staying_dead(self, pod: str) -> Iterator[None]:
        """Suspend the kubelet of the pod's node. Running containers continue."""
        node = self.node_of(pod)
        hack("component", node, "kubelet", "off")
        try:
            yield
        finally:
            hack("component", node, "kubelet", "on")

    def pids(self, pod: str) -> dict[int, str]:
        return processes_of(self.api, pod)


def folder_of(api: Api, claim: Mapping[str, Any]) -> Path:
    """Return the folder of a bound claim."""
    return Path(api.get(f"/api/v1/persistentvolumes/{claim['spec']['volumeName']}")["spec"]["local"]["path"])


def processes_of(api: Api, pod: str) -> dict[int, str]:
    """Return the pod's processes. They are all visible on the host that runs the nodes."""
    status = api.get(f"{api.root()}/pods/{pod}")["status"]
    ids = [one.get("containerID", "").rpartition("/")[2] for one in status.get("containerStatuses", [])]
    return command_lines([pid for mark in ids if mark for pid in _members(mark)])


def _members(container: str) -> Iterator[int]:
    """Processes of a container, by their control group."""
    for folder in Path("/proc").iterdir():
        if folder.name.isdigit():
            with contextlib.suppress(OSError):
                if container in (folder / "cgroup").read_text():
                    yield int(folder.name)


CONFIGURATION = {
    "kubernetes": {
        "spilo_runasuser": 101,
        "spilo_runasgroup": 103,
        "spilo_fsgroup": 103,
        "enable_pod_antiaffinity": True,
        "pod_antiaffinity_preferred_during_scheduling": True,
    },
    "enable_server_certificates": False,
    "patroni": {"enable_patroni_failsafe_mode": True},
    "logical_backup": {"logical_backup_schedule": in_half_a_day()},
}


@contextlib.contextmanager
def platform(configuration: Mapping[str, Any], rights: Callable[..., Granted] = render) -> Iterator[KubernetesPlatform]:
    """Yield a namespace with an operator that has these permissions, and remove everything afterwards.

    These pods do not see localkube's folder for archives, so an S3 store takes its place.
    """
    if configuration.get("aws_or_gcp", {}).get("wal_s3_bucket") != "on-this-machine":
        with _namespace(configuration, rights) as made:
            yield made
        return
    in_s3 = {"aws_or_gcp": {"wal_s3_bucket": BUCKET}, "kubernetes": {"pod_environment_secret": "archive"}}
    with contextlib.ExitStack() as stores, _namespace(merged(configuration, in_s3), rights) as made:
        endpoint = stores.enter_context(Servers(made.own_address)).variables("s3", "")["AWS_ENDPOINT"]
        variables = {**S3_KEYS, "AWS_ENDPOINT": endpoint, "BACKUP_SCHEDULE": in_half_a_day()}
        secret = {"metadata": {"name": "archive"}, "stringData": variables}
        made.api.call("POST", f"{made.core}/secrets", secret)
        yield made


@functools.cache
def _install_definitions_once() -> None:
    """All workers share the CRDs. A later apply could repair those that a test has left for its operator to repair."""
    install_definitions(Api.of_kubeconfig(kubeconfig()))


@contextlib.contextmanager
def _namespace(configuration: Mapping[str, Any], rights: Callable[..., Granted]) -> Iterator[KubernetesPlatform]:
    home = disk_folder("pgherd-e2e-")
    api = Api.of_kubeconfig(kubeconfig(), f"e2e-{secrets.token_hex(3)}")
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(home / "kubeconfig"), "run", "--kubeqps", "500"]
    operator = Kept(command, home / "operator.log", operator_environment(api.namespace, api.namespace))
    # Each platform has its own role for pods, so that the end of another platform cannot remove it.
    own = {"kubernetes": {"pod_service_account_name": f"postgres-pod-{api.namespace}"}}
    images = {
        "docker_image": image("postgres"),
        "connection_pooler": {"connection_pooler_image": image("pooler")},
        "logical_backup": {"logical_backup_docker_image": image("postgres")},
    }
    whole = merged(merged(merged(images, CONFIGURATION), own), configuration)
    granted = rights(f"pgherd-{api.namespace}", api.namespace, whole, OBJECT)
    made = KubernetesPlatform(home, api, operator, Account(api, granted, audit_log(), enforced=True))
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": api.namespace}}
    api.apply(f"/api/v1/namespaces/{api.namespace}", namespace)
    try:
        _install_definitions_once()
        made.prepare(whole)
        made.account.install(kubeconfig(), home / "kubeconfig")
        yield made
        operator.stop()
        made.account.check()
    finally:
        operator.stop()
        if not os.environ.get("PGHERD_KEEP"):
            try:
                _remove(made)
            finally:
                made.account.remove()


WORKLOADS = (("apps/v1", "statefulsets"), ("apps/v1", "deployments"), ("batch/v1", "cronjobs"), ("v1", "pods"))


def _remove(made: KubernetesPlatform) -> None:
    """Remove the namespace and its content, including finalizers, because the operator has stopped.

    Pods are deleted first. Otherwise Kubernetes rechecks the namespace only after half their grace period, 150 s.
    """
    api, path = made.api, f"/api/v1/namespaces/{made.api.namespace}"

    def is_empty() -> bool:
        # An operator pod that is still stopping creates the workloads again.
        for group, plural in WORKLOADS:
            every = f"{api.root(group)}/{plural}"
            if any("deletionTimestamp" not in one["metadata"] for one in api.get(every)["items"]):
                api.call("DELETE", f"{every}?propagationPolicy=Background")
        return not any(api.get(f"{api.root(group)}/{plural}")["items"] for group, plural in WORKLOADS)

    eventually(is_empty, f"no workload of {api.namespace} is left")
    eventually(lambda: api.call("DELETE", path), "the namespace is going")

    def gone() -> bool:
        # An operator that was just killed may have added them again.
        for one in api.get(made.resources)["items"]:
            if one["metadata"].get("finalizers"):
                with contextlib.suppress(ApiRefusal):
                    api.merge(f"{made.resources}/{one['metadata']['name']}", {"metadata": {"finalizers": None}})
        return api.find(path) is None

    eventually(gone, f"namespace {api.namespace} is gone")
