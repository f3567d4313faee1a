"""Groups the steps of a long forecast, so that those which affect clients stand out."""

from __future__ import annotations

from collections.abc import Sequence

from pgherd.forecast.forecast import ForecastStep
from pgherd.plan.steps import Impact

MANY = 12
"""A forecast with at most this many steps is not grouped."""


def similar_steps(steps: Sequence[ForecastStep]) -> list[list[int]]:
    """Return groups of indexes. A step that affects clients or waits is alone, and no group reaches across it."""
    groups: dict[object, list[int]] = {}
    last_alone = -1
    for index, item in enumerate(steps):
        if len(steps) <= MANY or item.step.impact is not Impact.NONE or item.waits_for:
            groups[index] = [index]
            last_alone = index
        else:
            groups.setdefault((last_alone, item.number, item.concern, type(item.step)), []).append(index)
    return list(groups.values())
