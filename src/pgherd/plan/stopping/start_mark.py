"""Marks the claims of a cluster from its start until it has a leader.

A pod can be pending for long. Without the mark, a standby cluster would take that silence for a loss of its source.

Invariant: the mark is written before the StatefulSet rises from zero.
"""

from __future__ import annotations

from collections.abc import Iterator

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
    observed, leader = cluster.observed, cluster.observed.leader
    starts = replicas > 0 and needs_start(observed.statefulset, observed.pods)
    leads = not starts and leader is not None and leader.is_healthy
    for claim in observed.volumes.retained.values():
        if (starts and not observed.volumes.await_leader) or (leads and STARTING in claim.metadata.annotations):
            reason = "standby clusters must wait for the start" if starts else "the cluster has a leader"
            what = "mark the start" if starts else "remove the mark of the start"
            yield annotate(claim, {STARTING: "true" if starts else None}, reason, what, step=MarkStart)
