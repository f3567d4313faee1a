"""Waits with a fixed limit, for the programs in a database pod. :mod:`.stall` limits those that grow with the data."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

SHORT_PAUSE = 0.01
"""Seconds between two attempts while clients may be waiting."""


def attempts(seconds: float, pause: float = SHORT_PAUSE) -> Iterator[None]:
    """Yield at once, and again after each pause, until an attempt ends after the timeout."""
    deadline = time.monotonic() + seconds
    yield
    while time.monotonic() < deadline:
        time.sleep(pause)
        yield


def within(seconds: float, condition: Callable[[], object], pause: float = SHORT_PAUSE) -> bool:
    """Return True as soon as the condition holds, or False after the timeout."""
    return any(condition() for _ in attempts(seconds, pause))
