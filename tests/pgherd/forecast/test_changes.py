"""The forecast terminates when any field or option is changed in a running cluster and then reverted.

``test_forecast.py`` checks its content, and ``tests/system/e2e`` compares it with the real operator.
"""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from pgherd.forecast.forecast import until_settled
from tests.pgherd.desired.variations import VARIATIONS, Variation
from tests.pgherd.forecast.changes import HELD_BACK, POSSIBLE, changed, is_whole, running
from tests.support.suite.tiers import every, is_exhaustive

DEMOTIONS = ("standby_host", "standby+min_instances")
SILENT_SOURCE = "far does not answer this preview. If it answers the operator and follows, writes stop at once"


@pytest.mark.parametrize("name", every(8, VARIATIONS))
def test_a_change_finishes_and_can_be_reverted(name: str) -> None:
    variation: Variation = VARIATIONS[name]
    world = changed(running(name), {**variation.base, **variation.spec}, variation.options)
    ahead = until_settled(world)
    assert ahead.unforeseen == ((SILENT_SOURCE,) if name in DEMOTIONS else ())
    assert all(HELD_BACK[name] in blocked.because for blocked in ahead.blocked)
    assert not until_settled(world).steps, "nothing is left to do"
    assert is_whole(until_settled(changed(world.observed, variation.base, {})))


@pytest.mark.sampled
@settings(deadline=None, max_examples=50 if is_exhaustive() else 5)
@given(st.lists(st.sampled_from(POSSIBLE), min_size=2, max_size=5))
def test_consecutive_changes_finish(names: list[str]) -> None:
    observed = running(names[0])
    for name in names:
        variation = VARIATIONS[name]
        world = changed(observed, {**variation.base, **variation.spec}, variation.options)
        ahead = until_settled(world)
        assert not ahead.unforeseen
        assert not until_settled(world).steps
        observed = world.observed
