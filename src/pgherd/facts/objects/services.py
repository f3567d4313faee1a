"""Views of how pods are reached: services and endpoints."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

import msgspec

from pgherd.facts.objects.view import Part, View
from pgherd.facts.objects.workloads import LabelSelector

ENDPOINT_SLICE = "EndpointSlice"


class ServicePort(Part, frozen=True, kw_only=True):
    """``node_port`` is 0 when none is allocated."""

    node_port: int = 0


class ServiceSpec(Part, frozen=True, kw_only=True):
    """How the service is reached, and which pods it leads to."""

    type: str = "ClusterIP"
    cluster_ip: str = msgspec.field(default="", name="clusterIP")
    """The string ``None`` for a Service without an address."""
    selector: dict[str, str] = {}
    ports: tuple[ServicePort, ...] = ()
    load_balancer_source_ranges: tuple[str, ...] = ()
    external_traffic_policy: str = ""


class Service(View, frozen=True, kw_only=True):
    """``v1``."""

    spec: ServiceSpec = ServiceSpec()


class NetworkPolicySpec(Part, frozen=True, kw_only=True):
    """The pods that a policy selects, and the directions that it restricts."""

    pod_selector: LabelSelector = LabelSelector()
    policy_types: tuple[str, ...] = ()


class NetworkPolicy(View, frozen=True, kw_only=True):
    """``networking.k8s.io/v1``."""

    spec: NetworkPolicySpec = NetworkPolicySpec()

    def restricts(self, labels: Mapping[str, str]) -> bool:
        """True if it limits who may connect to a pod with these labels."""
        return "Ingress" in (self.spec.policy_types or ("Ingress",)) and self.spec.pod_selector.selects(labels)


class NamespacePolicies(NamedTuple):
    """The policies of a namespace. ``of_plugins`` names the kinds of other policies that may select any of its pods."""

    standard: tuple[NetworkPolicy, ...] = ()
    of_plugins: tuple[str, ...] = ()


class EndpointSlice(View, frozen=True, kw_only=True):
    """``discovery.k8s.io/v1``: only its metadata matters."""


class EndpointAddress(Part, frozen=True, kw_only=True):
    """One address of a subset."""

    ip: str = ""


class EndpointSubset(Part, frozen=True, kw_only=True):
    """The targets of a Service. A change of the addresses triggers a pass."""

    addresses: tuple[EndpointAddress, ...] = ()


class Endpoints(View, frozen=True, kw_only=True):
    """``v1``: in endpoints mode also Patroni's state, in its annotations."""

    subsets: tuple[EndpointSubset, ...] = ()
