"""A limit on missing progress, for waits that grow with the data (docs/develop/architecture.md)."""

from __future__ import annotations

import time
from collections.abc import Callable

INTERVAL = 1.0
"""Seconds between two measurements, so that a short wait needs none."""


class StallLimit:
    """Is reached once ``measure`` has returned the same value for ``seconds``. None means that it cannot tell.

    Work that fails and starts again must not keep changing the value.
    """

    def __init__(
        self, seconds: float, measure: Callable[[], object], clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._seconds, self._measure, self._clock = seconds, measure, clock
        self._value: object = None
        self._advanced = self._measured = clock()

    def is_reached(self) -> bool:
        if (now := self._clock()) < min(self._measured + INTERVAL, self._advanced + self._seconds):
            return False
        self._measured = now
        if (value := self._measure()) not in (None, self._value):
            self._value, self._advanced = value, now
        return now >= self._advanced + self._seconds
