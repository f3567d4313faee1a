"""The machines of the cluster, their addresses and their folders.

``control-plane`` runs etcd, the API server, its controllers, DNS and the volume provisioner. ``node-1`` and ``node-2``
run containerd, the kubelet and kube-proxy. Their arguments and configuration are in ``etc``.

One process serves the cluster in PGHERD_KUBERNETES_HOME. Clusters in different folders are independent.
"""

from __future__ import annotations

import hashlib
import os
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
CHECKOUT = HERE.parents[1]
_STATE = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state")
HOME = Path(os.environ.get("PGHERD_KUBERNETES_HOME") or _STATE / "pgherd/kubernetes").resolve()
"""The cluster's folder."""
KEYS = HOME / "credentials"
ADMIN = KEYS / "admin.kubeconfig"
"""The administrator's kubeconfig. It works only inside the cluster's network."""
PROGRAMS = HOME / "binaries"
KUBECTL = HOME / "kubectl"
"""A link to the directory of kubectl, if the machine has none of its own."""
CGROUPS = "pgherd-" + hashlib.sha256(str(HOME).encode()).hexdigest()[:8]
"""Prefix of the cluster's control groups. It is unique to the folder."""
IPV6_MARK = HOME / "ipv6"
IPV6 = IPV6_MARK.exists() or (bool(os.environ.get("PGHERD_KUBERNETES_IPV6")) and not ADMIN.exists())
"""True if nodes, pods and Services have only IPv6 addresses. A cluster keeps the family of its first start."""


class Unable(Exception):
    """The command cannot run here. The message says why and what to do instead."""


@dataclass(frozen=True)
class Machine:
    """A set of namespaces; ``pods`` is the network of its pods, empty for the control plane."""

    name: str
    address: str
    pods: str = ""

    @property
    def folder(self) -> Path:
        return HOME / self.name

    @property
    def components(self) -> list[Path]:
        """The folders of its services."""
        return sorted(self.folder.glob("services/*"))

    @property
    def cgroup(self) -> str:
        return f"{CGROUPS}-{self.name}"


@dataclass(frozen=True)
class Network:
    """The addresses of one family. ``machine`` and ``node_pods`` are templates for a number.

    ``options`` follow a machine's address in ``ip addr add``. ``api`` is the address of the Service ``kubernetes``.
    """

    machine: str
    options: str
    node_pods: str
    all_pods: str
    services: str
    api: str
    everywhere: str


NETWORK = (
    Network("fd00:245::{}", "/64 nodad", "fd00:244:0:{}::/64", "fd00:244::/56", "fd00:96::/112", "fd00:96::1", "::/0")
    if IPV6
    else Network("10.245.0.{}", "/24", "10.244.{}.0/24", "10.244.0.0/16", "10.96.0.0/16", "10.96.0.1", "0.0.0.0/0")
)
CONTROL_PLANE = Machine("control-plane", NETWORK.machine.format(1))
NODES = tuple(Machine(f"node-{n}", NETWORK.machine.format(10 + n), NETWORK.node_pods.format(n)) for n in (1, 2))
MACHINES = {machine.name: machine for machine in (CONTROL_PLANE, *NODES)}
