"""Records who used the container's memory when it was nearly full.

A container that is killed for its memory takes the sampler with it. So the record is written before, to the volume.
"""

from __future__ import annotations

import contextlib
import time
from pathlib import Path

import msgspec

from pgdiagnosis.rules.memory import MATCHES_FOR, MemoryUse
from pgherd_instance.sampler.host import ControlGroup, helpers, private_memory
from pgherd_instance.system import whole_files

FILE = "memory.json"
KEPT = 3
"""Number of earlier samplers whose last record is kept."""
STEP = 0.02
"""Fraction of the limit. A smaller change is recorded only when the record is getting old."""


def read(directory: Path) -> tuple[MemoryUse, ...]:
    """Return the last record of this sampler and of earlier ones, oldest first."""
    try:
        return msgspec.json.decode((directory / FILE).read_bytes(), type=tuple[MemoryUse, ...])
    except (OSError, msgspec.DecodeError):
        return ()


class Crowding:
    """Writes the records to ``directory``."""

    def __init__(self, directory: Path, group: ControlGroup) -> None:
        self._directory, self._group = directory, group
        self._earlier = read(directory)[-KEPT:]
        self._at, self._used = 0.0, 0

    def note(self) -> None:
        """Record the current use, unless the last record still describes it. Never raises."""
        usage, now = self._group.usage(), time.time()
        if abs(usage.used - self._used) < STEP * usage.limit and now < self._at + MATCHES_FOR / 2:
            return
        self._at, self._used = now, usage.used
        own = sum(map(private_memory, helpers()))
        use = MemoryUse(now, helpers=own, sessions=max(0, usage.used - usage.shared - own), shared=usage.shared)
        with contextlib.suppress(OSError):
            whole_files.write(self._directory / FILE, msgspec.json.encode([*self._earlier, use]))
