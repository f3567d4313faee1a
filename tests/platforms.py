"""What the end-to-end tests run on: a Kubernetes with an operator that is a process of this machine.

Two implementations: :mod:`localkube_platform` (made for each test session) and :mod:`kubernetes_platform` (the cluster
of KUBECONFIG, only where PGHERD_TEST_KUBERNETES says that tests may have it). Tests talk to the API server as any
client would; what only a machine under control allows is asked of the platform by name, and a test says so by
``needs(...)``, with words of :data:`NEEDS`: where a platform does not offer that, the test is skipped with the reason.
"""

from __future__ import annotations

import contextlib
import functools
import json
import os
import socket
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, ClassVar
from urllib.parse import urlsplit

from api_client import Api, ApiRefusal, eventually
from invariants import Invariants
from operator_account import Granted, render
from pgherd.api.crd import crds
from pgherd.api.release import released
from pgherd.facts.fingerprint import stamped
from pgherd.kube.lock import ADDRESS, LEADER
from system_processes import Process, kill_at_once, signal_all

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
    "outages": "nodes that may be taken from everybody: drained, cut off, without power (make kubernetes)",
}
CONFIGURATION = "operator"
ON_KUBERNETES = bool(os.environ.get("PGHERD_TEST_KUBERNETES"))


@dataclass
class Platform(ABC):
    """A Kubernetes with its operators; ``api.namespace`` is theirs alone."""

    offers: ClassVar[frozenset[str]] = frozenset()

    home: Path
    api: Api
    operator: Process

    @property
    @abstractmethod
    def kubeconfig(self) -> Path: ...

    @property
    def logs(self) -> Sequence[Path]:
        """Worth a look when a test fails."""
        return [self.operator.log]

    @property
    def own_address(self) -> str:
        """Where pods reach a server that a test starts."""
        server = urlsplit(self.api.server)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as towards:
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
        """Without a right to Leases the record stands in a ConfigMap (:mod:`pgherd.kube.lock`)."""
        lease = self.api.find(self.lease)
        if lease is None:
            record = self.api.get(f"{self.core}/configmaps/pgherd")["metadata"]["annotations"][LEADER]
            lease = {"spec": json.loads(record)}
        return str(lease["spec"].get("holderIdentity") or "")

    def leads(self) -> bool:
        """The operator process of this platform holds the Lease."""
        assert self.operator.running is not None
        return f"_{self.operator.running.pid}_" in self.lease_holder()

    def wait_idle(self) -> None:
        """As programs do that were written for the reference: ask the operator until no worker has anything to do."""

        def idle() -> bool:
            address = self.api.get(self.lease)["metadata"]["annotations"][ADDRESS]
            statuses = self.api.pool.request("GET", f"{address}/workers/all/status/", timeout=60.0).json()
            return all(status == "idle" for status in statuses.values())

        eventually(idle, "every worker is idle")

    def free_lease(self) -> None:
        """What an impatient administrator does after the death of an operator, instead of waiting 15 s."""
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

    @staticmethod
    def today() -> str:
        """In UTC, as the protection of a deletion wants it."""
        return datetime.now(UTC).strftime("%Y-%m-%d")

    def another_operator(self, name: str) -> Process:
        """One more candidate for the Lease; not started."""
        return Process(self.operator.command, self.home / f"{name}.log", self.operator.environment)

    # --- the control plane --------------------------------------------------------------------------------------

    @abstractmethod
    def kill_control_plane(self) -> None:
        """SIGKILL to the API server and its controllers, which stay away."""

    @abstractmethod
    def start_control_plane(self) -> None:
        """Begin to have it again."""

    # --- processes of pods --------------------------------------------------------------------------------------

    @abstractmethod
    def pids(self, pod: str) -> dict[int, str]:
        """Process id → command line of everything that runs in a pod's containers."""

    @abstractmethod
    def staying_dead(self, pod: str) -> contextlib.AbstractContextManager[None]:
        """Containers of this pod that end are not started again while the block runs."""

    def lasting_pids(self, pod: str) -> dict[int, str]:
        """Those that live as long as the pod does: supervisor, Patroni and postmaster, but no worker."""
        lasting = ("pgherd_instance", "pgherd_pooler", "/patroni", "patroni.", " -D ")
        found = self.pids(pod)
        return {pid: line for pid, line in found.items() if any(word in line for word in lasting)}

    def kill_pod(self, pod: str) -> None:
        """All processes of a pod, as when a machine loses power."""
        kill_at_once(list(self.pids(pod)))

    # --- common ground ------------------------------------------------------------------------------------------

    def prepare(self, configuration: Mapping[str, Any]) -> None:
        """Definitions and the operator's configuration."""
        for definition in crds():
            path = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{definition['metadata']['name']}"
            self.api.apply(path, stamped(released(definition)))
        body = {
            "apiVersion": "acid.zalan.do/v1",
            "kind": "OperatorConfiguration",
            "metadata": {"name": CONFIGURATION, "namespace": self.api.namespace},
            "configuration": configuration,
        }
        path = f"{self.api.root('acid.zalan.do/v1')}/operatorconfigurations"
        eventually(lambda: self.api.call("POST", path, body), "the configuration is stored")


def operator_environment(namespace: str, watched: str) -> dict[str, str]:
    return {
        "OPERATOR_NAMESPACE": namespace,
        "WATCHED_NAMESPACE": watched,
        "POSTGRES_OPERATOR_CONFIGURATION_OBJECT": CONFIGURATION,
    }


def merged(one: Mapping[str, Any], other: Mapping[str, Any]) -> dict[str, Any]:
    """Sections joined; ``other`` wins."""
    both = {key: merged(one[key], other[key]) for key in one.keys() & other if isinstance(one[key], Mapping)}
    return {**one, **other, **both}


WATCHED: list[Invariants] = []
"""One for each platform that runs."""


@contextlib.contextmanager
def platform(
    configuration: Mapping[str, Any] | None = None, rights: Callable[..., Granted] = render, *, limited: bool = False
) -> Iterator[Platform]:
    """A fresh one, ended with everything that it started. ``configuration`` is the operator's, beside the image.

    ``rights`` makes what the operator may do: :func:`operator_account.render` or another with the same parameters.
    ``limited``: volumes are no larger than their claims say; for tests that need "full-volumes".
    """
    if ON_KUBERNETES:
        import kubernetes_platform

        making = kubernetes_platform.platform(configuration or {}, rights)
    else:
        import localkube_platform

        making = localkube_platform.platform(configuration or {}, rights, limited=limited)
    with making as made, Invariants(made.api) as invariants:
        WATCHED.append(invariants)
        try:
            yield made
        finally:
            WATCHED.remove(invariants)


def broken_invariants() -> set[str]:
    """On all platforms that run, since the last call."""
    return {broken for invariants in WATCHED for broken in invariants.take()}


@functools.cache
def offered() -> frozenset[str]:
    """Words of :data:`NEEDS` that hold here."""
    if ON_KUBERNETES:
        from kubernetes_platform import offers

        return offers()
    from localkube_platform import LocalkubePlatform

    return LocalkubePlatform.offers
