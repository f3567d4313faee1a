"""Removes a stale primary from the primary Service.

The Service selects pods by a role label that Patroni maintains. If the primary's Patroni hangs or its node is
unreachable, the label stays, and after a failover the Service routes to two pods. The operator removes the label as
soon as another member reports itself as primary. Patroni sets the label again when it recovers.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.instances import Instance
from pgherd.facts.observed import Observed
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject

PRIMARY = "master"
"""Value of the role label (spec instance 2.2)."""


def stale_primaries(observed: Observed) -> list[Instance]:
    """Return the unresponsive pods that still have the primary label while another member is the primary."""
    leader = observed.leader
    if leader is None or leader.role != PRIMARY or leader.status is None or leader.status.role != "primary":
        return []
    return [
        instance
        for instance in observed.instances
        if instance.role == PRIMARY and instance.name != leader.name and instance.status is None
    ]


def plan_stale_primaries(cluster: Cluster) -> Iterator[PatchObject]:
    """Remove the role label from each stale primary, conditional on the pod's uid."""
    leader = cluster.observed.leader
    for instance in stale_primaries(cluster.observed):
        yield PatchObject(
            reason=f"{leader.name if leader else 'another member'} is the primary, and {instance.name} is unreachable",
            kind="Pod",
            namespace=cluster.observed.key.namespace,
            name=instance.name,
            uid=instance.uid,
            patch={"metadata": {"labels": {cluster.config.kubernetes.pod_role_label: None}}},
            what="remove the primary role label",
        )
