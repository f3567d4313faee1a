"""A forecast stays correct if passes observe changes late and in any order.

The forecast lets everything settle between two passes. Here pods, members and their configuration change only between
some passes, in any order. Clients must notice the same effects in the same order: a pass with incomplete observations
waits instead of doing something else.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from pgherd.forecast.effects import take_effect
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.pods import controllers_observe, statefulset_scales
from pgherd.forecast.simulation import TRANSITIONS
from pgherd.forecast.world import PASS, World
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Impact, Step
from tests.pgherd.desired.variations import VARIATIONS
from tests.pgherd.forecast.changes import POSSIBLE, changed, running
from tests.support.suite.tiers import is_exhaustive

GENERATED = 1000 if is_exhaustive() else 5
PASSES = 400
IN_ONE_ORDER = [name for name in POSSIBLE if name != "walVolume"]
"""A WAL volume is added once all members are healthy, which can be before or after the restart for another change."""
BETWEEN = st.lists(st.lists(st.sampled_from(TRANSITIONS), max_size=8), max_size=12)
"""The transitions between the first passes, in this order."""


def noticed(steps: list[Step]) -> list[str]:
    return [step.describe() for step in steps if step.impact not in (Impact.NONE, Impact.RELOAD)]


def late(world: World, between: list[list[Callable[[World], None]]]) -> list[Step]:
    """Return all steps. Only these events happen between the first passes, and all events between the later ones."""
    steps: list[Step] = []
    for number in range(PASSES):
        plan = plan_cluster(world.cluster)
        steps += plan.effects
        for step in plan.effects:
            take_effect(world, step)
        before = world.observed
        for transition in between[number] if number < len(between) else TRANSITIONS:
            transition(world)
        world.now += PASS
        if number >= len(between) and world.observed is before and not list(plan.steps):
            return steps
    raise AssertionError(f"no end in sight: {[step.describe() for step in steps[-5:]]}")


@pytest.mark.sampled
@pytest.mark.timeout(3600)  # shrinking a failed case takes long
@settings(deadline=None, max_examples=GENERATED)
@given(st.lists(st.sampled_from(IN_ONE_ORDER), min_size=2, max_size=4), st.integers(1, 4), BETWEEN)
@example(["additionalServices", "dockerImage"], 3, [[]])
@example(["additionalServices", "dockerImage"], 3, [[statefulset_scales], [controllers_observe]])
def test_client_impact_does_not_depend_on_observation_delays(
    names: list[str], members: int, between: list[list[Callable[[World], None]]]
) -> None:
    spec: dict[str, Any] = dict(VARIATIONS[names[0]].base)
    options: dict[str, Any] = {}
    for name in names:
        spec |= {**VARIATIONS[name].base, **VARIATIONS[name].spec}
        options |= VARIATIONS[name].options
    start = changed(running(names[0]), {**spec, "numberOfInstances": members}, options)
    ahead = until_settled(replace(start))
    assert not ahead.unforeseen
    present = {instance.name for instance in start.observed.instances}
    added = {f"acid-demo-{number}" for number in range(members)} - present
    forecast, taken = noticed([item.step for item in ahead.steps]), noticed(late(start, between))
    # An added member has the new image if it starts after its check, and is replaced first if it has not started yet.
    of_added = {f"recreate Pod/{name}" for name in added}
    assert [step for step in taken if step not in of_added] == [step for step in forecast if step not in of_added]
    assert Counter(taken) <= Counter(forecast)
