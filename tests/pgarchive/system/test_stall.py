from __future__ import annotations

import pytest

from pgarchive.system.stall import StallLimit


@pytest.mark.parametrize(
    ("values", "first"),
    [([1, 2, 3, 4, 5], None), ([1, 2, 2, 2, 2], 3), ([None, None, None], 1), ([1, None, 1, None], 2)],
    ids=["advances", "stops", "unknown", "sometimes unknown"],
)
def test_only_time_without_progress_counts(values: list[int | None], first: int | None) -> None:
    limit = StallLimit(20, iter(values).__next__, clock=iter(range(0, 100, 10)).__next__)
    assert next((number for number in range(len(values)) if limit.is_reached()), None) == first
