"""Marks the pods of a cluster whose status says that the data is gone (:mod:`pgherd.plan.status.data_loss`)."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.conditions import ConditionType, Reason
from pgherd.plan.annotate import annotate_member
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject
from pgjobs.keys import DATA_GONE

GONE = "the data is gone"


def plan_loss_marks(cluster: Cluster) -> Iterator[PatchObject]:
    """Tell the empty members of a reported loss. They cannot distinguish it from a member that is only down."""
    observed = cluster.observed
    degraded = observed.resource.condition(ConditionType.DEGRADED) if observed.resource else None
    is_gone = degraded is not None and degraded.get("reason") == Reason.DATA_LOST
    for instance in observed.instances:
        if (DATA_GONE in instance.annotations) != is_gone and not instance.terminating:
            reason = GONE if is_gone else "the cluster has data again"
            what = "allow a recovery from the archive" if is_gone else f"remove annotation {DATA_GONE}"
            yield annotate_member(observed, instance, {DATA_GONE: "true" if is_gone else None}, reason, what)
