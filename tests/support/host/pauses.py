"""Polling intervals."""

from __future__ import annotations

from collections.abc import Iterator

FIRST, LONGEST = 0.03, 0.3
"""The first and the longest interval, in seconds."""


def pauses() -> Iterator[float]:
    """Yield growing intervals: short for quick results, then longer to leave CPU to other tests."""
    pause = FIRST
    while True:
        yield pause
        pause = min(pause * 1.25, LONGEST)
