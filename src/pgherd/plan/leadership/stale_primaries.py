"""A former primary leaves the service of the primary at once.

Patroni keeps the role of a member as a label on its pod, and the service selects by it. When the Patroni of a primary
stands still, or its node is not heard any more, nobody takes that label away, and after a failover the service leads to
two pods. So the operator takes it away as soon as another member itself says that it is the primary. Patroni writes it
again when it is back.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.instances import Instance
from pgherd.facts.observed import Observed
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject

PRIMARY = "master"
"""Value of the role label (spec instance 2.2)."""


def former_primaries(observed: Observed) -> list[Instance]:
    """Pods that still bear the role of the primary although another member leads, and whose own Patroni is silent."""
    leader = observed.leader
    if leader is None or leader.role != PRIMARY or leader.status is None or leader.status.role != "primary":
        return []
    return [
        instance
        for instance in observed.instances
        if instance.role == PRIMARY and instance.name != leader.name and instance.status is None
    ]


def plan_former_primaries(cluster: Cluster) -> Iterator[PatchObject]:
    """Take the label away from exactly the pods that were seen."""
    leader = cluster.observed.leader
    for instance in former_primaries(cluster.observed):
        yield PatchObject(
            reason=f"{leader.name if leader else 'another member'} leads, and the Patroni of {instance.name} is silent",
            kind="Pod",
            namespace=cluster.observed.key.namespace,
            name=instance.name,
            uid=instance.uid,
            patch={"metadata": {"labels": {cluster.config.kubernetes.pod_role_label: None}}},
            what="take the role of the primary away",
        )
