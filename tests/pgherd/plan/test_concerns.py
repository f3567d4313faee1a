"""A failed concern skips only the concerns that need it."""

from __future__ import annotations

import pytest

from pgherd.plan.planner import CONCERNS
from tests.pgherd.plan.worlds import LEADER, REPLICA, plan

STARTS_PODS = {
    "pods",
    "refused pods",
    "admission",
    "resize",
    "configuration",
    "role of the cluster",
    "rolling update",
    "removal",
}
FOLLOWS = {
    "finalizer": {"clone expiry"},
    "operations": {"cancellations"},
    "discovery": STARTS_PODS
    | {"marks", "takeover", "endpoints", "services", "disruption budgets", "network policy", "poolers"}
    | {"additional services", "previous store"},
    "marks": STARTS_PODS,
    "previous store": STARTS_PODS,
    "service account": STARTS_PODS | {"template check", "poolers", "logical backup", "backup proof"},
    "secrets": STARTS_PODS | {"logical backup", "backup proof"},
    "pooler secret": {"poolers"},
    "users of sidecars": STARTS_PODS,
    "endpoints": STARTS_PODS | {"services"},
    "dropped annotations": STARTS_PODS,
    "pods": STARTS_PODS - {"pods"},
}


@pytest.mark.parametrize("failed", [concern.name for concern in CONCERNS])
def test_steps_that_are_omitted_with_a_concern(failed: str) -> None:
    """A refused annotation of a service stops neither scaling nor restarts, and nothing keeps a leader on its node."""
    left_out = {failed}
    for concern in CONCERNS:
        if any(need.name in left_out for need in concern.needs):
            left_out.add(concern.name)
    assert left_out - {failed} == FOLLOWS.get(failed, set())


def test_sections_name_the_needs_of_their_concerns() -> None:
    made = plan([LEADER, REPLICA])
    assert {section.concern: section.needs for section in made.sections} == {
        concern.name: tuple(need.name for need in concern.needs) for concern in CONCERNS
    }
