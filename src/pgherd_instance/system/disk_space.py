"""Free space on a volume, and the thresholds at which a primary stops accepting writes.

Invariant: new client transactions never fill the volume. Without space for WAL, PostgreSQL stops and stays down until
the volume is enlarged, and no rows can be deleted. So the database becomes read-only before that:
``default_transaction_read_only`` rejects new writes with a clear error, and users can free space with ``BEGIN READ
WRITE``. Transactions that are already writing are terminated when half of the reserve is used. Writes resume
automatically when there is enough space again.

Everything here is pure except :func:`measure` and :func:`used_by`.
"""

from __future__ import annotations

import contextlib
import os
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from pgjobs.values import format_time

MEBIBYTE = 2**20
LARGEST_RESERVE = 1024 * MEBIBYTE
RESERVE = 0.05
"""Reserved fraction of the volume: enough for a checkpoint and for running transactions to finish."""
FORECAST_HORIZON = timedelta(days=3)
OBSERVED = timedelta(hours=3)
"""Window over which growth is measured: longer than a nightly import, shorter than a day."""
MAX_EXTRAPOLATION = 24
"""A forecast reaches at most this many times the observed period: five minutes predict two hours."""
MIN_OBSERVED = timedelta(minutes=5)
SAMPLE_INTERVAL = timedelta(minutes=1)
HOUR = 3600


@dataclass(frozen=True)
class Volume:
    """Sizes in bytes. ``free`` is the space available to PostgreSQL's user."""

    size: int
    free: int
    least_reserve: int = 0

    @property
    def reserve(self) -> float:
        """Bytes reserved for running transactions and for freeing space."""
        return max(min(RESERVE * self.size, LARGEST_RESERVE), self.least_reserve)

    @property
    def used(self) -> int:
        """Usage in percent, rounded up."""
        return 100 - 100 * self.free // self.size if self.size else 0

    def refuses_writes(self, *, already: bool) -> bool:
        """Return True if writes must stop. To avoid flapping, they resume only when twice the reserve is free."""
        return self.free < self.reserve * (2 if already else 1)

    def has_space_for(self, size: int) -> bool:
        """Return True if the database still accepts writes after ``size`` more bytes are used."""
        return self.free - size >= 2 * self.reserve

    @property
    def terminates_writers(self) -> bool:
        """True if transactions that are already writing must be terminated."""
        return self.free < self.reserve / 2


def measure(directory: Path, least_reserve: int = 0) -> Volume:
    """Measure the file system that contains this directory."""
    found = os.statvfs(directory)
    usable = found.f_blocks - found.f_bfree + found.f_bavail
    return Volume(usable * found.f_frsize, found.f_bavail * found.f_frsize, least_reserve)


def used_by(directory: Path) -> int:
    """Return the bytes that the files below a directory occupy."""
    used = 0
    for parent, _, files in os.walk(directory):
        for name in files:
            with contextlib.suppress(FileNotFoundError):
                used += os.lstat(os.path.join(parent, name)).st_blocks * 512
    return used


@dataclass
class Growth:
    """Free bytes over the last hours, sampled once a minute."""

    samples: deque[tuple[datetime, int]] = field(default_factory=deque)

    def note(self, volume: Volume, now: datetime) -> None:
        """Add a sample if one is due."""
        if self.samples and now - self.samples[-1][0] < SAMPLE_INTERVAL:
            return
        self.samples.append((now, volume.free))
        while now - self.samples[0][0] > OBSERVED:
            self.samples.popleft()

    def full_at(self, now: datetime) -> datetime | None:
        """Predict when the volume will be full. Return None if that is days away or there are too few samples.

        Each change of the result wakes the pod's watchers, so it is rounded, more coarsely for later times.
        """
        if not self.samples or now - self.samples[0][0] < MIN_OBSERVED:
            return None
        (begin, before), (end, free) = self.samples[0], self.samples[-1]
        observed = max(1.0, (end - begin).total_seconds())
        per_second = (before - free) / observed
        if per_second <= 0 or free / per_second > min(FORECAST_HORIZON.total_seconds(), MAX_EXTRAPOLATION * observed):
            return None
        seconds = free / per_second
        step = 600 if seconds < 2 * HOUR else HOUR if seconds < 24 * HOUR else 6 * HOUR
        return datetime.fromtimestamp((now.timestamp() + seconds) // step * step, UTC)


def tag(volume: Volume, full: datetime | None, *, read_only: bool) -> Mapping[str, Any]:
    """Return Patroni's tag ``volume``: ``size`` in MiB, ``used`` in percent, ``full`` in UTC."""
    facts: dict[str, Any] = {"size": volume.size // MEBIBYTE, "used": volume.used}
    if full is not None:
        facts["full"] = format_time(full)
    if read_only:
        facts["readOnly"] = True
    return facts
