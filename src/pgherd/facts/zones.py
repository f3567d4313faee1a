"""The zones in which members run."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.shared_objects import Node

ZONE = "topology.kubernetes.io/zone"
"""Label of a node."""


def member_zones(pods: Iterable[Pod], nodes: Iterable[Node]) -> Mapping[str, str]:
    """Map each pod to the zone of its node. Pods without a node, or on one without a zone, are left out."""
    zones = {node.metadata.name: node.metadata.labels.get(ZONE, "") for node in nodes}
    return {pod.metadata.name: zone for pod in pods if (zone := zones.get(pod.spec.node_name))}
