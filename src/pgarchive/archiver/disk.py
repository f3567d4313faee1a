"""Policy for a volume that fills up with WAL that cannot be archived.

By default PostgreSQL keeps all WAL and stops when the volume is full. With ``sacrifice-archive`` it keeps running: WAL
is acknowledged without being stored. That leaves a gap that no restore can cross, so a file next to the data directory
requests a new base backup. A standby always discards WAL, because the primary has it too; its request takes effect only
after a promotion.

A cluster whose archive belongs to another one has no backup there, so its WAL is of little use. It keeps some, so that
a prompt takeover leaves no gap, and never lets it fill the volume.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from pgarchive.errors import ConfigurationError
from pgarchive.names import STATE_DIRECTORY

logger = logging.getLogger(__name__)

VARIABLE = "PGARCHIVE_FULL_VOLUME"
KEEP, SACRIFICE = "keep-archive", "sacrifice-archive"
FULL = 0.95
"""Fraction of the volume in use at which WAL is discarded."""
FOR_WRITES, LEAST_FOR_WRITES, MOST_FOR_WRITES = 0.15, 192 * 2**20, 3 * 2**30
"""Free space that ``sacrifice-archive`` keeps, as a fraction and its bounds in bytes: three times the reserve at which
a primary becomes read-only."""
REFUSED_SHARE, REFUSED_FULL = 0.1, 0.8
"""Fractions of the volume: the most that refused WAL may take, and the use at which it is discarded."""
BACKUP_REQUEST = "backup-wanted"
_GIVEN_UP = "was given up"


@dataclass(frozen=True)
class Volume:
    """The volume with the WAL of this data directory."""

    data: Path
    may_give_up: bool
    full: float = FULL

    @classmethod
    def of(cls, data: Path, variables: Mapping[str, str]) -> Volume:
        """Raises ConfigurationError for an unknown policy."""
        policy = variables.get(VARIABLE) or KEEP
        if policy not in (KEEP, SACRIFICE):
            raise ConfigurationError(VARIABLE, f"is {policy!r}", f"use {KEEP} or {SACRIFICE}")
        return cls(data, policy == SACRIFICE)

    def gives_up(self, *, standby: bool) -> bool:
        """True if unarchived WAL must be discarded: that is allowed, and the volume is nearly full."""
        if not (self.may_give_up or standby):
            return False
        size, free = self._space()
        return free <= self.least_free(size)

    def least_free(self, size: int) -> float:
        """Return the free bytes at which a volume of this size counts as nearly full."""
        for_writes = max(min(FOR_WRITES * size, MOST_FOR_WRITES), LEAST_FOR_WRITES) if self.may_give_up else 0
        return max((1 - self.full) * size, for_writes)

    def _space(self) -> tuple[int, int]:
        """Return the size and the free bytes. PostgreSQL cannot use the blocks that are reserved for root."""
        volume = os.statvfs(self.data / "pg_wal")
        usable = volume.f_blocks - volume.f_bfree + volume.f_bavail
        return usable * volume.f_frsize, volume.f_bavail * volume.f_frsize

    def has_room_for_refused(self, waiting: Sequence[str]) -> bool:
        """True if these files of ``pg_wal`` may stay although the archive belongs to another cluster."""
        size, free = self._space()
        # All segments have one size, and they come last.
        refused = len(waiting) * (self.data / "pg_wal" / waiting[-1]).stat().st_size if waiting else 0
        return refused <= REFUSED_SHARE * size and free > (1 - REFUSED_FULL) * size

    def give_up(self, name: str, reason: object) -> None:
        """Record durably that this file is acknowledged without being archived, and request a base backup."""
        request_backup(self.data, f"{name} {_GIVEN_UP}, because the volume is nearly full: {reason}")

    def give_up_refused(self, name: str) -> None:
        """Like ``give_up``. A conflict can last for months, so only its first file is recorded."""
        if not (self.data.parent / STATE_DIRECTORY / BACKUP_REQUEST).exists():
            request_backup(self.data, f"WAL from {name} on {_GIVEN_UP}, because the archive is another cluster's")


def has_given_up(data: Path) -> bool:
    """True if WAL was discarded since the last base backup. Raises OSError."""
    try:
        with (data.parent / STATE_DIRECTORY / BACKUP_REQUEST).open() as reasons:
            return any(_GIVEN_UP in reason for reason in reasons)
    except FileNotFoundError:
        return False


def request_backup(data: Path, reason: str) -> None:
    """Request a base backup because the archive has a gap. The process that takes it removes the request."""
    state = data.parent / STATE_DIRECTORY
    state.mkdir(parents=True, exist_ok=True)
    with (state / BACKUP_REQUEST).open("a") as file:
        file.write(f"{reason}\n")
        file.flush()
        os.fsync(file.fileno())
    logger.warning("a base backup is needed: %s", reason)
