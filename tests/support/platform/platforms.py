"""The platform of the end-to-end tests: a Kubernetes, and an operator that runs as a local process.

:mod:`tests.support.platform.localkube_platform` creates one for each test session.
:mod:`tests.support.platform.kubernetes_platform` uses the cluster in KUBECONFIG, but only if PGHERD_TEST_KUBERNETES is
set. Tests use the API server like any client. A test that must control the machine declares this with ``needs(...)``
and keys of :data:`NEEDS`. It is skipped, with the reason, on a platform that lacks the capability.
"""

from __future__ import annotations

import contextlib
import functools
import json
import os
import socket
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, ClassVar
from urllib.parse import urlsplit

import yaml

from pgherd.api.crd import crds
from pgherd.api.release import with_release
from pgherd.facts.objects.fingerprint import stamped
from pgherd.kube.lock import LEADER
from pgjobs.keys import OPERATOR_ADDRESS
from tests.support.host.releases import installed
from tests.support.host.system_processes import Process, kill_at_once, signal_all, without_forks
from tests.support.kube.api_client import Api, ApiRefusal, eventually
from tests.support.permissions.operator_account import Granted, render
from tests.support.safety.invariants import Invariants
from tests.support.suite.tiers import refuse_in_quick_tier

__all__ = [
    "Api",
    "ApiRefusal",
    "Platform",
    "Process",
    "broken_invariants",
    "eventually",
    "kill_at_once",
    "offered",
    "platform",
    "signal_all",
]

NEEDS = {
    "faults": "an API server whose misbehaviour can be scripted, and its memory exchanged: localkube",
    "processes": "processes of pods that can be seen and ended from here",
    "control-plane": "an API server that may be killed",
    "folders": "pods that see the folders of this machine: localkube",
    "full-volumes": "volumes that have an end: localkube, started by root",
    "nodes": "two nodes with a scheduler and controllers of Kubernetes' own",
    "rights": "what a whole run recorded of rights (make test-kubernetes, with an API server that writes an audit log)",
    "ipv6": "pods with only IPv6 addresses (PGHERD_KUBERNETES_IPV6=1 make kubernetes)",
    "outages": "shared nodes that may be drained, cut off or powered off (make kubernetes)",
}
CONFIGURATION = "operator"
ON_KUBERNETES = bool(os.environ.get("PGHERD_TEST_KUBERNETES"))


@dataclass
class Platform(ABC):
    """A Kubernetes with its operators, which have ``api.namespace`` to themselves."""

    offers: ClassVar[frozenset[str]] = frozenset()

    home: Path
    api: Api
    operator: Process
    release: str = field(default="", kw_only=True)
    """The commit that this platform was started with; empty for this checkout."""

    @property
    @abstractmethod
    def kubeconfig(self) -> Path: ...

    @property
    def program(self) -> list[str]:
        """Return the command line of this platform's version, with the options that select this platform."""
        python = ["env", f"PYTHONPATH={installed(self.release)}", sys.executable] if self.release else [sys.executable]
        return [*python, "-m", "pgherd.cli", "--kubeconfig", str(self.kubeconfig), "-n", self.api.namespace]

    @property
    def logs(self) -> Sequence[Path]:
        """Return the logs to show when a test fails."""
        return [self.operator.log]

    def kubeconfig_with_namespace(self) -> Path:
        """On real Kubernetes, other tests' operators run too. The namespace says whose configuration to show."""
        kubeconfig, file = yaml.safe_load(self.kubeconfig.read_text()), self.home / "kubeconfig-with-namespace"
        for context in kubeconfig["contexts"]:
            context["context"]["namespace"] = self.api.namespace
        file.write_text(yaml.safe_dump(kubeconfig))
        return file

    @property
    def own_address(self) -> str:
        """Return the address at which pods reach a server that a test starts."""
        server = urlsplit(self.api.server)
        family = socket.AF_INET6 if ":" in str(server.hostname) else socket.AF_INET
        with socket.socket(family, socket.SOCK_DGRAM) as towards:
            towards.connect((server.hostname, server.port))
            return str(towards.getsockname()[0])

    @property
    def core(self) -> str:
        return self.api.root()

    @property
    def apps(self) -> str:
        return self.api.root("apps/v1")

    @property
    def resources(self) -> str:
        return f"{self.api.root('acid.zalan.do/v1')}/postgresqls"

    @property
    def lease(self) -> str:
        return f"{self.api.root('coordination.k8s.io/v1')}/leases/pgherd"

    def answers(self) -> bool:
        return bool(self.api.get("/readyz"))

    def lease_holder(self) -> str:
        """Return the leader's identity. Without permission for Leases it is in a ConfigMap
        (:mod:`pgherd.kube.lock`).
        """
        lease = self.api.find(self.lease)
        if lease is None:
            record = self.api.get(f"{self.core}/configmaps/pgherd")["metadata"]["annotations"][LEADER]
            lease = {"spec": json.loads(record)}
        return str(lease["spec"].get("holderIdentity") or "")

    def leads(self) -> bool:
        """True if this platform's operator process holds the Lease."""
        assert self.operator.running is not None
        return f"_{self.operator.running.pid}_" in self.lease_holder()

    def wait_idle(self) -> None:
        """Poll the operator until all workers are idle, as clients of the Zalando operator do."""

        def work() -> list[Any]:
            address = self.api.get(self.lease)["metadata"]["annotations"][OPERATOR_ADDRESS]
            statuses = self.api.pool.request("GET", f"{address}/workers/all/status/", timeout=60.0).json()
            return [status for status in statuses.values() if status != "idle"]

        try:
            eventually(lambda: not work(), "every worker is idle")
        except AssertionError as failure:
            failure.add_note(f"the workers do: {work()}")
            raise

    def free_lease(self) -> None:
        """Release the Lease of a dead operator instead of waiting 15 s."""
        self.api.merge(self.lease, {"spec": {"holderIdentity": ""}})
        eventually(self.leads, "the operator leads")

    def configure(self, **configuration: Any) -> None:
        """Change the OperatorConfiguration and start the operator again with it."""
        path = f"{self.api.root('acid.zalan.do/v1')}/operatorconfigurations/{CONFIGURATION}"
        self.operator.stop()
        self.api.merge(path, {"configuration": configuration})
        self.operator.start()
        eventually(self.leads, "the operator leads with its new configuration")

    def settings(self, **configuration: Any) -> None:
        """Change the OperatorConfiguration under the running operator."""
        path = f"{self.api.root('acid.zalan.do/v1')}/operatorconfigurations/{CONFIGURATION}"
        self.api.merge(path, {"configuration": configuration})

    def another_operator(self, name: str) -> Process:
        """Return another candidate for the Lease, not started yet."""
        return Process(self.operator.command, self.home / f"{name}.log", self.operator.environment)

    # --- the control plane --------------------------------------------------------------------------------------

    @abstractmethod
    def kill_control_plane(self) -> None:
        """Kill the API server and its controllers with SIGKILL, and keep them down."""

    @abstractmethod
    def start_control_plane(self) -> None:
        """Start the control plane again."""

    # --- processes of pods --------------------------------------------------------------------------------------

    @abstractmethod
    def pids(self, pod: str) -> dict[int, str]:
        """Process id → command line of everything that runs in a pod's containers."""

    @abstractmethod
    def volume(self, pod: str, template: str = "pgdata") -> Path:
        """Return the folder of a member's volume."""

    @abstractmethod
    def staying_dead(self, pod: str) -> contextlib.AbstractContextManager[None]:
        """Keep this pod's containers from restarting for the duration of the block."""

    def lasting_pids(self, pod: str) -> dict[int, str]:
        """Return the processes that last as long as the pod: supervisor, Patroni and postmaster.

        Workers and callbacks are short-lived, and the sampler starts later than the pod.
        """
        lasting = ("pgherd_instance", "pgherd_pooler", "/patroni", "patroni.", " -D ")
        found = {pid: line for pid, line in without_forks(self.pids(pod)).items() if "-m pgherd_instance " not in line}
        return {pid: line for pid, line in found.items() if any(word in line for word in lasting)}

    def kill_pod(self, pod: str) -> None:
        """Kill all processes of a pod, as in a power loss."""
        kill_at_once(list(self.pids(pod)))

    # --- common ground ------------------------------------------------------------------------------------------

    def prepare(self, configuration: Mapping[str, Any]) -> None:
        """Create the operator's configuration. Call :func:`install_definitions` first.

        Unless it says otherwise, a deletion leaves nothing behind, so that tests can reuse names. A release lacks that
        option, and its CRD drops it.
        """
        configuration = merged({"kubernetes": {"enable_last_copy_deletion": True}}, configuration)
        body = {
            "apiVersion": "acid.zalan.do/v1",
            "kind": "OperatorConfiguration",
            "metadata": {"name": CONFIGURATION, "namespace": self.api.namespace},
            "configuration": configuration,
        }
        path = f"{self.api.root('acid.zalan.do/v1')}/operatorconfigurations"
        eventually(lambda: self.api.call("POST", path, body), "the configuration is stored")


def install_definitions(api: Api, definitions: Sequence[Mapping[str, Any]] = ()) -> None:
    """Create or update the CRDs, by default those of this checkout."""
    for definition in definitions or [stamped(with_release(one)) for one in crds()]:
        path = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{definition['metadata']['name']}"
        api.apply(path, definition)


def operator_environment(namespace: str, watched: str) -> dict[str, str]:
    return {
        "OPERATOR_NAMESPACE": namespace,
        "WATCHED_NAMESPACE": watched,
        "POSTGRES_OPERATOR_CONFIGURATION_OBJECT": CONFIGURATION,
    }


def merged(one: Mapping[str, Any], other: Mapping[str, Any]) -> dict[str, Any]:
    """Merge two configurations by section. ``other`` wins."""
    both = {key: merged(one[key], other[key]) for key in one.keys() & other if isinstance(one[key], Mapping)}
    return {**one, **other, **both}


WATCHED: list[Invariants] = []
"""One entry for each running platform."""


@contextlib.contextmanager
def platform(
    configuration: Mapping[str, Any] | None = None,
    rights: Callable[..., Granted] = render,
    *,
    limited: bool = False,
    company: bool = False,
    release: str = "",
) -> Iterator[Platform]:
    """Yield a new platform, and stop all its processes afterwards.

    ``configuration`` is the operator's, except for the image. ``rights`` builds the operator's permissions, like
    :func:`tests.support.permissions.operator_account.render`. ``limited`` enforces the sizes of claims, for tests that
    need "full-volumes". With ``company``, localkube imitates :mod:`tests.support.platform.company`. With
    ``release``, localkube runs the operator, CRDs, command line and images of that commit.
    """
    refuse_in_quick_tier("a platform for clusters")
    if ON_KUBERNETES:
        from tests.support.platform import kubernetes_platform

        assert not release, "only localkube runs a release"
        making = kubernetes_platform.platform(configuration or {}, rights)
    else:
        from tests.support.platform import localkube_platform

        making = localkube_platform.platform(
            configuration or {}, rights, limited=limited, company=company, release=release
        )
    with making as made, Invariants(made.api) as invariants:
        WATCHED.append(invariants)
        try:
            yield made
        finally:
            WATCHED.remove(invariants)


def broken_invariants() -> set[str]:
    """Return the violations on all running platforms since the last call."""
    return {broken for invariants in WATCHED for broken in invariants.take()}


@functools.cache
def offered() -> frozenset[str]:
    """Return the keys of :data:`NEEDS` that this platform offers."""
    if ON_KUBERNETES:
        from tests.support.platform.kubernetes_platform import offers

        return offers()
    from tests.support.platform.localkube_platform import LocalkubePlatform

    return LocalkubePlatform.offers
