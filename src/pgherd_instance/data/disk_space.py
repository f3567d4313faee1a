"""How much room the data volume has, and when a primary must stop to take writes.

Invariant: a volume never runs full by new transactions of clients. PostgreSQL that finds no room for WAL stops, and
stays down until somebody makes the volume larger, with nobody able to delete anything. So before that the database
reads only: ``default_transaction_read_only`` refuses new writes with a clear error, and whoever wants to make room says
``BEGIN READ WRITE``. Transactions that write already and go on are ended when half of the reserve is gone. When there
is room again, writes go on, without anybody doing anything.

Everything here is pure but for :func:`measure`.
"""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

MEBIBYTE = 2**20
LARGEST_RESERVE = 1024 * MEBIBYTE
RESERVE = 0.05
"""Of the volume. More than a checkpoint and the end of running transactions need, less than anybody misses."""
FORESEEN = timedelta(days=3)
OBSERVED = timedelta(hours=3)
"""For so long back the growth is looked at: longer than a nightly import, shorter than a day."""
AS_FAR = 24
"""What was seen for a time says nothing about more than so many times that time: five minutes about two hours."""
SHORTEST = timedelta(minutes=5)
EVERY = timedelta(minutes=1)
HOUR = 3600


@dataclass(frozen=True)
class Volume:
    """In bytes; ``free`` is what is left for PostgreSQL's user."""

    size: int
    free: int

    @property
    def reserve(self) -> float:
        """What is kept for the end of running transactions, and for those who make room."""
        return min(RESERVE * self.size, LARGEST_RESERVE)

    @property
    def used(self) -> int:
        """In percent, rounded up: 100 only when nothing is left."""
        return 100 - 100 * self.free // self.size if self.size else 0

    def refuses_writes(self, *, already: bool) -> bool:
        """Writes go on only when twice the reserve is free, so that they do not stop again at once."""
        return self.free < self.reserve * (2 if already else 1)

    def takes(self, size: int) -> bool:
        """Whether so many bytes beside the data leave enough for the database to go on writing."""
        return self.free - size >= 2 * self.reserve

    @property
    def ends_writers(self) -> bool:
        """Whether transactions that write already may not go on."""
        return self.free < self.reserve / 2


def measure(folder: Path) -> Volume:
    """The file system that holds this folder."""
    found = os.statvfs(folder)
    return Volume((found.f_blocks - found.f_bfree + found.f_bavail) * found.f_frsize, found.f_bavail * found.f_frsize)


@dataclass
class Growth:
    """How fast the volume fills: its free bytes of the last hours, one figure a minute."""

    figures: deque[tuple[datetime, int]] = field(default_factory=deque)

    def note(self, volume: Volume, now: datetime) -> None:
        """One figure more, if it is time."""
        if self.figures and now - self.figures[-1][0] < EVERY:
            return
        self.figures.append((now, volume.free))
        while now - self.figures[0][0] > OBSERVED:
            self.figures.popleft()

    def full_at(self, now: datetime) -> datetime | None:
        """When nothing will be left if it goes on like this; None when that is days away, or too little is known.

        Rounded, the rougher the further away, because others are woken by each change of it.
        """
        if not self.figures or now - self.figures[0][0] < SHORTEST:
            return None
        (begin, before), (end, free) = self.figures[0], self.figures[-1]
        observed = max(1.0, (end - begin).total_seconds())
        per_second = (before - free) / observed
        if per_second <= 0 or free / per_second > min(FORESEEN.total_seconds(), AS_FAR * observed):
            return None
        seconds = free / per_second
        step = 600 if seconds < 2 * HOUR else HOUR if seconds < 24 * HOUR else 6 * HOUR
        return datetime.fromtimestamp((now.timestamp() + seconds) // step * step, UTC)


def tag(volume: Volume, full: datetime | None, *, read_only: bool) -> Mapping[str, Any]:
    """What Patroni's tag ``volume`` says to others: ``size`` in MiB, ``used`` in percent, ``full`` in UTC."""
    facts: dict[str, Any] = {"size": volume.size // MEBIBYTE, "used": volume.used}
    if full is not None:
        facts["full"] = full.strftime("%Y-%m-%dT%H:%M:%SZ")
    if read_only:
        facts["readOnly"] = True
    return facts
