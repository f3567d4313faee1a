"""Grouping shortens a long forecast, and hides no step that affects clients or waits."""

from __future__ import annotations

from dataclasses import replace

from pgherd.forecast.forecast import ForecastStep
from pgherd.forecast.similar_steps import similar_steps
from pgherd.plan.steps import Apply

QUIET = ForecastStep(1, "poolers", Apply(reason="", manifest={}))


def test_only_quiet_steps_of_a_long_forecast_are_grouped():
    noticed = replace(QUIET, step=Apply(reason="", manifest={}, replaces_poolers=True))
    steps = [*[QUIET] * 9, noticed, noticed, QUIET, QUIET, replace(QUIET, waits_for=("a window",))]
    assert similar_steps(steps) == [list(range(9)), [9], [10], [11, 12], [13]]
    assert similar_steps(steps[:2]) == [[0], [1]]
