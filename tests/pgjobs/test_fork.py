"""The point at which two histories part."""

from __future__ import annotations

import pytest

from pgjobs.writer import End, Position, fork_of


@pytest.mark.parametrize(
    ("one", "other", "fork"),
    [
        (Position(7, 1, 900), Position(7, 2, 500, ((1, 100),)), End(7, 1, 0, 100)),
        (Position(7, 2, 900, ((1, 100),)), Position(7, 4, 500, ((1, 100), (2, 200), (3, 300))), End(7, 2, 100, 200)),
        (Position(7, 2, 900, ((1, 100),)), Position(7, 2, 500, ((1, 150),)), End(7, 1, 0, 100)),
        (Position(7, 2, 900, ((1, 100),)), Position(7, 3, 500, ((1, 100),)), End(7, 1, 0, 100)),
        (Position(7, 2, 900, ((1, 100),)), Position(7, 2, 500, ((1, 100),)), End(7, 2, 100, 500)),
    ],
)
def test_the_last_common_point(one: Position, other: Position, fork: End) -> None:
    assert fork_of(one, other) == fork_of(other, one) == fork
