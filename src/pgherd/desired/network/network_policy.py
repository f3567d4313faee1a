"""The NetworkPolicy of a cluster: who may reach its database pods and poolers (option ``enable_network_policies``).

Without that option, a Spilo cluster gets one that closes only Patroni's port.

Invariant: traffic that the cluster depends on is always allowed. That covers its own pods on any port, the namespace of
the operator and console, and database pods of other clusters, for clones and standbys. No policy blocks the node's
kubelet (Kubernetes documentation, "Network Policies"). Egress is unrestricted, because the API server, archives and DNS
servers may be anywhere.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from pgherd.desired.annotations import inherited_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import base_labels, full_labels
from pgherd.desired.manifest import Manifest, present
from pgherd.desired.network.address_ranges import without_host_bits
from pgherd.desired.owners import child_metadata
from pgherd.desired.pods.sidecars import sidecars
from pgherd.desired.pods.volumes import pod_volumes
from pgherd.desired.poolers.container import PLACES
from pgherd.desired.poolers.settings import sidecar_poolers

POSTGRESQL, PATRONI, _LAST_PORT = 5432, 8008, 65535
_MONITORING = 8080
"""Port of the metrics, and of Spilo's monitoring interface."""
_METRICS_AFTER_GATE = 2
"""A pooler that runs as a sidecar serves its metrics this many ports above its gate."""
_ANY = {"matchExpressions": [{"key": "kubernetes.io/metadata.name", "operator": "Exists"}]}
_APPLICATION, _POOLER = "application", "db-connection-pooler"


def operators(ctx: Context) -> list[Manifest]:
    """Peers that may reach every port; empty if the operator's location is unknown."""
    namespaces = [ctx.operator_namespace] if ctx.operator_namespace else []
    return _peers([*namespaces, *ctx.config.kubernetes.network_policy_operators])


def desired_network_policy(ctx: Context, tenants: Iterable[str] = ()) -> Manifest:
    """Return the policy for database pods and poolers. ``tenants`` are the namespaces that have a database."""
    clients = _peers(ctx.config.kubernetes.network_policy_clients)
    labels = dict(ctx.config.kubernetes.cluster_labels)
    others = [{"namespaceSelector": _ANY, "podSelector": {"matchLabels": labels}}] if labels else []
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": child_metadata(ctx, ctx.name, labels=full_labels(ctx), annotations=inherited_annotations(ctx)),
        "spec": {
            "podSelector": _pods(ctx),
            "policyTypes": ["Ingress"],
            "ingress": [
                _trusted(ctx),
                present({"from": [*clients, *_peers(tenants), *others] if clients else [], "ports": _sql_ports(ctx)}),
                {"ports": _open_ports(ctx)},
            ],
        },
    }


def patroni_policy_name(cluster: str) -> str:
    return f"{cluster}-patroni"


def desired_patroni_policy(ctx: Context) -> Manifest:
    """Return the policy that closes only Patroni's port. It selects only pods of the StatefulSet.

    Known ports are also listed singly, because some network plugins ignore ``endPort``.
    """
    known = (*_sql_ports(ctx), *_open_ports(ctx))
    ports = [
        *(one for one in known if (one["port"], one["protocol"]) != (PATRONI, "TCP")),
        {"port": 1, "endPort": PATRONI - 1, "protocol": "TCP"},
        {"port": PATRONI + 1, "endPort": _LAST_PORT, "protocol": "TCP"},
        {"protocol": "UDP"},
    ]
    name = patroni_policy_name(ctx.name)
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": child_metadata(ctx, name, labels=full_labels(ctx), annotations=inherited_annotations(ctx)),
        "spec": {
            "podSelector": {
                "matchLabels": base_labels(ctx),
                "matchExpressions": [{"key": "statefulset.kubernetes.io/pod-name", "operator": "Exists"}],
            },
            "policyTypes": ["Ingress"],
            "ingress": [_trusted(ctx), {"ports": ports}],
        },
    }


def _trusted(ctx: Context) -> Manifest:
    """Return the rule that admits the cluster's own pods and the operators to every port."""
    own = {"podSelector": {"matchLabels": {ctx.config.kubernetes.cluster_name_label: ctx.name}}}
    return {"from": [own, *operators(ctx)]}


def _sql_ports(ctx: Context) -> list[Manifest]:
    return _ports([POSTGRESQL, *(PLACES[role].port for role in sidecar_poolers(ctx))])


def _open_ports(ctx: Context) -> list[Manifest]:
    metrics = [_MONITORING, *(PLACES[role].gate + _METRICS_AFTER_GATE for role in sidecar_poolers(ctx))]
    return [*_ports(metrics), *_declared(ctx)]


def _pods(ctx: Context) -> Manifest:
    """Select database and pooler pods, but not application pods with the same cluster label."""
    labels = base_labels(ctx)
    application = labels.pop(_APPLICATION, None)
    if application is None:
        return {"matchLabels": labels}
    members = {"key": _APPLICATION, "operator": "In", "values": sorted({application, _POOLER})}
    return {"matchLabels": labels, "matchExpressions": [members]}


def _peers(places: Iterable[str]) -> list[Manifest]:
    """Convert namespace names and address ranges to peers."""
    return [
        {"ipBlock": {"cidr": without_host_bits(place)}}
        if "/" in place
        else {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": place}}}
        for place in places
    ]


def _ports(numbers: Sequence[int]) -> list[Manifest]:
    return [{"port": number, "protocol": "TCP"} for number in numbers]


def _declared(ctx: Context) -> list[Manifest]:
    """Return the ports that sidecars declare, which may already have clients."""
    ports = [port for container in sidecars(ctx, pod_volumes(ctx)).containers for port in container.get("ports", ())]
    return [{"port": port["containerPort"], "protocol": port.get("protocol", "TCP")} for port in ports]
