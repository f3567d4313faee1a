"""Nodes that are draining, lost or shut down.

Drains, node pool upgrades and autoscalers all start by cordoning a node. As in the Zalando operator (spec lifecycle
8.5), a cordoned node counts as draining unless it has all labels of `node_readiness_label` or the label `master=true`.

A node is lost if its Ready condition is not True. The reported state of its pods is then stale, because Patroni stores
member status in pod annotations, which do not expire.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from pgherd.facts.shared_objects import Node

CONTROL_PLANE_LABEL = ("master", "true")
SHUT_DOWN = ("node.kubernetes.io/out-of-service", "node.cloudprovider.kubernetes.io/shutdown")
"""Taints by which an administrator or the cloud provider confirms that a node's machine is off."""


def draining(nodes: Iterable[Node], readiness: Mapping[str, str]) -> Mapping[str, str]:
    """Map each draining node to the reason. ``readiness``: labels that keep a node in use while it is cordoned."""
    return {node.metadata.name: "cordoned" for node in nodes if node.spec.unschedulable and not _kept(node, readiness)}


def lost(nodes: Iterable[Node]) -> Mapping[str, str]:
    """Map each unreachable node to a description of its state."""
    return {node.metadata.name: text for node in nodes if (text := _silence(node))}


def shut_down(nodes: Iterable[Node]) -> frozenset[str]:
    """Return the nodes whose machines are reported to be off."""
    return frozenset(node.metadata.name for node in nodes if any(taint.key in SHUT_DOWN for taint in node.spec.taints))


def _silence(node: Node) -> str:
    for condition in node.status.conditions:
        if condition.type == "Ready" and condition.status != "True":
            return f"node {node.metadata.name} is not ready: {condition.message or condition.reason}"
    return ""


def _kept(node: Node, readiness: Mapping[str, str]) -> bool:
    labels = node.metadata.labels
    key, value = CONTROL_PLANE_LABEL
    return labels.get(key) == value or bool(readiness and readiness.items() <= dict(labels).items())
