"""Marks the claims of a cluster from its start until it has a leader.

A pod can be pending for long. Without the mark, a standby cluster would take that silence for a loss of its source.

Invariant: the mark is written before the StatefulSet rises from zero, and before several members stop together. Any of
those may have the newest rows, so each marked member runs until there is a leader.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.observed import Observed
from pgherd.facts.run_state import needs_start
from pgherd.plan.annotate import annotate
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject
from pgjobs.keys import STARTING


class MarkStart(PatchObject):
    """Write or remove the mark on one claim."""

    @property
    def is_routine(self) -> bool:
        return True


def plan_start_mark(cluster: Cluster, replicas: int) -> Iterator[PatchObject]:
    """``replicas`` is what the StatefulSet is about to have."""
    observed, current = cluster.observed, cluster.observed.statefulset
    count = 0
    if replicas == 0 and current is not None and current.spec.replicas > 1:
        count = current.spec.replicas
    elif needs_start(current, observed.pods) and not observed.volumes.await_leader:
        count = replicas
    for ordinal, claim in observed.volumes.retained.items():
        is_marked = STARTING in claim.metadata.annotations
        if ordinal < count and not is_marked:
            yield annotate(claim, {STARTING: "true"}, "no member leads", "mark the start", step=MarkStart)
        elif is_marked and replicas and _has_leader(observed):
            what = "remove the mark of the start"
            yield annotate(claim, {STARTING: None}, "the cluster has a leader", what, step=MarkStart)


def members_to_start(observed: Observed) -> int:
    """Return how many members must run until one leads."""
    marked = (ordinal for ordinal, claim in observed.volumes.retained.items() if STARTING in claim.metadata.annotations)
    return 0 if _has_leader(observed) else max(marked, default=-1) + 1


def _has_leader(observed: Observed) -> bool:
    leader = observed.leader
    return leader is not None and leader.is_healthy and not needs_start(observed.statefulset, observed.pods)
