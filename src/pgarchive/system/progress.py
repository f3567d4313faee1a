"""Progress logging for long transfers: bytes, percentage and remaining time.

All lines have the logger :data:`LOGGER`, so that a program that follows a pod's log can find the newest one, and other
code of this process can pass them on (:func:`listening`).
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sized
from contextlib import contextmanager
from typing import TypeVar

Piece = TypeVar("Piece", bound=Sized)

ESTIMATED_FROM = 0.02
"""Fraction that must be done before the remaining time is estimated."""
LOGGER = "progress"
logger = logging.getLogger(LOGGER)
logger.setLevel(logging.INFO)
FIRST, LONGEST = 3.0, 60.0
"""Seconds before the first line, and between two lines of a transfer that takes hours."""


class Progress:
    """Counts the bytes of one transfer. Several threads may add to it.

    ``total`` is 0 if it is unknown. With a ``unit``, such as ``tables``, the numbers are not bytes.
    """

    def __init__(self, title: str, total: int, clock: Callable[[], float] = time.monotonic, unit: str = "") -> None:
        self.title, self.total, self.done = title, total, 0
        self._show = (lambda count: f"{count} {unit}") if unit else readable
        self._clock, self._begin = clock, clock()
        self._next = self._begin + FIRST
        self._told: int | None = None
        self._lock = threading.Lock()

    def add(self, size: int) -> None:
        """Count ``size`` more bytes, and log a line if one is due."""
        with self._lock:
            self.done += size
        self._tell()

    def reach(self, done: int, total: int) -> None:
        """Like :meth:`add`, but with absolute values. Each is logged once, so that a stall shows as silence."""
        with self._lock:
            self.done, self.total = done, total
        self._tell()

    def _tell(self) -> None:
        with self._lock:
            now = self._clock()
            if now < self._next or self.done == self._told:
                return
            self._told = self.done
            self._next = now + min(max(FIRST, (now - self._begin) / 20), LONGEST)
            line = self.describe(now - self._begin)
        say(line)

    def counted(self, content: Iterable[Piece]) -> Iterator[Piece]:
        """The same content; each piece is counted."""
        for piece in content:
            self.add(len(piece))
            yield piece

    def describe(self, elapsed: float) -> str:
        """The line for this many seconds since the start."""
        if not self.total:
            return f"{self.title}: {self._show(self.done)}"
        # An estimate of the total can be too low, and 100 % would claim an end.
        share = min(self.done * 100 // self.total, 99 if self.done != self.total else 100)
        line = f"{self.title}: {self._show(self.done)} of {self._show(max(self.total, self.done))} ({share} %)"
        if self.total * ESTIMATED_FROM < self.done < self.total and elapsed > 0:
            line += f", about {duration(elapsed * (self.total - self.done) / self.done)} left"
        return line


def say(line: str) -> None:
    """Log a line about a part of the work that has no bytes to count."""
    logger.info("%s", line)


@contextmanager
def listening(tell: Callable[[str], None]) -> Iterator[None]:
    """Call ``tell`` with each line while the block runs."""

    class Listener(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            try:
                tell(record.getMessage())
            except Exception:
                # A failing listener must not abort the transfer.
                self.handleError(record)

    listener = Listener()
    logger.addHandler(listener)
    try:
        yield
    finally:
        logger.removeHandler(listener)


def readable(size: int) -> str:
    """Bytes with a binary unit."""
    amount = float(size)
    for unit in ("B", "KiB", "MiB", "GiB"):
        if amount < 1024:
            return f"{amount:.0f} {unit}" if unit == "B" else f"{amount:.1f} {unit}"
        amount /= 1024
    return f"{amount:.1f} TiB"


def duration(seconds: float) -> str:
    """Format a duration in the largest unit that fits. Hours also show minutes."""
    if seconds < 60:
        return f"{max(round(seconds), 1)} s"
    minutes = round(seconds / 60)
    return f"{minutes} min" if minutes < 60 else f"{minutes // 60} h {minutes % 60} min"
