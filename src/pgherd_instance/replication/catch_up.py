"""Waits for a subscriber or a replica. Clients may be paused meanwhile, so it asks often."""

from __future__ import annotations

import time
from collections.abc import Callable

POLL_INTERVAL = 0.01


def within(seconds: float, has_arrived: Callable[[], bool]) -> bool:
    """Return True as soon as the condition holds, or False after the timeout."""
    deadline = time.monotonic() + seconds
    while not has_arrived():
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_INTERVAL)
    return True
