"""Creates, updates and deletes the Services of ``spec.additionalServices``."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.network.additional_services import desired_additional_services
from pgherd.plan.apply import plan_apply
from pgherd.plan.children.obsolete import plan_unlisted
from pgherd.plan.cluster import Cluster
from pgherd.plan.replica_reads import awaits_labels
from pgherd.plan.steps import Step
from pgjobs.keys import ADDITIONAL_SERVICE, READS


def plan_additional_services(cluster: Cluster) -> Iterator[Step]:
    """Delete first, so that a renamed entry can keep its node port."""
    desired = desired_additional_services(cluster.context)
    yield from plan_unlisted(cluster, "Service", ADDITIONAL_SERVICE, {one["metadata"]["name"] for one in desired})
    for manifest in desired:
        if READS not in manifest["spec"]["selector"] or not awaits_labels(cluster):
            yield from plan_apply(cluster, manifest)
