"""Holds back operator-wide changes until the cluster gets a rollout slot.

Invariant: a waiting cluster keeps its current pod template. A pod that dies in the meantime comes back unchanged, and a
configuration that breaks members reaches only a few clusters.
"""

from __future__ import annotations

from pgherd.api.windows import WindowOperation
from pgherd.plan.check_steps import CheckTemplate
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import NEW_TEMPLATE, Blocked, Plan
from pgherd.plan.steps import Apply, Impact
from pgherd.plan.windows import held_until_window

UNASKED = ("restarts", "rolling update", "poolers")
"""Concerns whose disturbing steps need a rollout slot."""


def held_back(cluster: Cluster, operation: WindowOperation, subject: str) -> Blocked | None:
    """Block an action that must wait for a maintenance window or a rollout slot; None if it may start."""
    return held_until_window(cluster, operation, subject) or after_others(cluster, subject)


def after_others(cluster: Cluster, subject: str) -> Blocked | None:
    """Block an action that must wait for a rollout slot; None if it may start."""
    reason = cluster.observed.rollout_wait_reason
    return Blocked(subject, reason) if reason else None


def holds_rollout(plan: Plan) -> bool:
    """True if a new pod template, a restart or a pooler's update is held back."""
    return any(one.concern in UNASKED or item.what == NEW_TEMPLATE for one in plan.sections for item in one.blocked)


def needs_rollout_slot(plan: Plan) -> bool:
    """True if the plan disconnects clients, now or in a later pass. A check comes right before that."""
    return any(
        isinstance(step, CheckTemplate)
        or (isinstance(step, Apply) and step.changes_template)
        or (section.concern in UNASKED and step.impact not in (Impact.NONE, Impact.RELOAD))
        for section in plan.sections
        for step in section.steps
    )
