"""What waits until other clusters have taken over a change that no manifest asked for (:mod:`pgherd.facts.turns`).

Invariant: a cluster that waits keeps the pod template that it has. So a pod that dies meanwhile comes back as it was,
and a configuration with which no member starts reaches a few clusters and no more.
"""

from __future__ import annotations

from pgherd.api.windows import WindowOperation
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked, Plan
from pgherd.plan.steps import Apply, Impact
from pgherd.plan.windows import held_until_window

UNASKED = ("restarts", "rolling update", "poolers")
"""Concerns whose steps cost a turn where clients notice them."""


def held_back(cluster: Cluster, operation: WindowOperation, subject: str) -> Blocked | None:
    """Why an operation of this kind waits, for a maintenance window or for other clusters; None when it may begin."""
    return held_until_window(cluster, operation, subject) or after_others(cluster, subject)


def after_others(cluster: Cluster, subject: str) -> Blocked | None:
    """Why this waits for other clusters; None when it does not."""
    reason = cluster.observed.others_first
    return Blocked(subject, reason) if reason else None


def needs_turn(plan: Plan) -> bool:
    """Whether the steps cost clients their connections, now or in a later pass."""
    return any(
        (isinstance(step, Apply) and step.changes_template)
        or (section.concern in UNASKED and step.impact not in (Impact.NONE, Impact.RELOAD))
        for section in plan.sections
        for step in section.steps
    )
