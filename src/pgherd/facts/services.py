"""Views of how pods are reached: services and endpoints."""

from __future__ import annotations

import msgspec

from pgherd.facts.view import Part, View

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


class NetworkPolicy(View, frozen=True, kw_only=True):
    """``networking.k8s.io/v1``: only its metadata matters."""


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
