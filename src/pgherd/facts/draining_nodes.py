"""Nodes that are draining, lost or shut down.

A drain starts by cordoning a node. As in the Zalando operator (spec lifecycle 8.5), a cordoned node counts as draining
unless it has all labels of `node_readiness_label` or the label `master=true`. Autoscalers may only set a taint, and
remove the node whatever its labels are.

A node is lost if its Ready condition is not True. The reported state of its pods is then stale, because Patroni stores
member status in pod annotations, which do not expire.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping

from pgherd.facts.objects.shared_objects import Node

CORDONED, TAINTED = "cordoned", "tainted with "
CONTROL_PLANE_LABEL = ("master", "true")
SHUT_DOWN = ("node.kubernetes.io/out-of-service", "node.cloudprovider.kubernetes.io/shutdown")
"""Taints by which an administrator or the cloud provider confirms that a node's machine is off."""


def draining(nodes: Iterable[Node], readiness: Mapping[str, str], taints: Container[str]) -> Mapping[str, str]:
    """Map each draining node to its state. The arguments are `node_readiness_label` and `node_drain_taints`."""
    return {node.metadata.name: state for node in nodes if (state := _departure(node, readiness, taints))}


def taint_of(state: str) -> str:
    """Return the key of the taint that keeps new pods off a draining node."""
    return "node.kubernetes.io/unschedulable" if state == CORDONED else state.removeprefix(TAINTED)


def lost(nodes: Iterable[Node]) -> Mapping[str, str]:
    """Map each unreachable node to a description of its state."""
    return {node.metadata.name: text for node in nodes if (text := _silence(node))}


def shut_down(nodes: Iterable[Node]) -> frozenset[str]:
    """Return the nodes whose machines are reported to be off."""
    return frozenset(node.metadata.name for node in nodes if any(taint.key in SHUT_DOWN for taint in node.spec.taints))


def _departure(node: Node, readiness: Mapping[str, str], taints: Container[str]) -> str:
    if node.spec.unschedulable and not _kept(node, readiness):
        return CORDONED
    binding = (taint.key for taint in node.spec.taints if taint.effect != "PreferNoSchedule")
    return next((TAINTED + key for key in binding if key in taints), "")


def _silence(node: Node) -> str:
    for condition in node.status.conditions:
        if condition.type == "Ready" and condition.status != "True":
            return f"node {node.metadata.name} is not ready: {condition.message or condition.reason}"
    return ""


def _kept(node: Node, readiness: Mapping[str, str]) -> bool:
    labels = node.metadata.labels
    key, value = CONTROL_PLANE_LABEL
    return labels.get(key) == value or bool(readiness and readiness.items() <= dict(labels).items())
