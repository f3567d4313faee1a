"""Records on each data claim which earlier defaults the cluster keeps, because the claims can outlast it."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.records.inheritance import Inheritance
from pgherd.plan.annotate import annotate
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject
from pgjobs.keys import INHERITANCE


def plan_claim_records(cluster: Cluster) -> Iterator[PatchObject]:
    defaults = cluster.context.inherited.defaults
    record = Inheritance(defaults=defaults).record if defaults else None
    for claim in cluster.observed.volumes.claims.values():
        if claim.metadata.annotations.get(INHERITANCE) != record and not claim.metadata.deleting:
            reason = "a cluster that is created again on this volume keeps them"
            yield annotate(claim, {INHERITANCE: record}, reason, "record the cluster's defaults")
