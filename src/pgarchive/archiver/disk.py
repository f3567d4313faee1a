"""Policy for a volume that fills up with WAL that cannot be archived.

By default PostgreSQL keeps all WAL and stops when the volume is full. With ``sacrifice-archive`` it keeps running: WAL
is acknowledged without being stored. That leaves a gap that no restore can cross, so a file next to the data directory
requests a new base backup. A standby always discards WAL, because the primary has it too; its request takes effect only
after a promotion.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from pgarchive.errors import ConfigurationError

logger = logging.getLogger(__name__)

VARIABLE = "PGARCHIVE_FULL_VOLUME"
KEEP, SACRIFICE = "keep-archive", "sacrifice-archive"
FULL = 0.95
"""Fraction of the volume in use at which WAL is discarded."""
STATE = "archiver"
"""Directory next to the data directory, for prefetched WAL and the backup request."""
BACKUP_REQUEST = "backup-wanted"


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
        volume = os.statvfs(self.data / "pg_wal")
        # PostgreSQL cannot use the blocks that are reserved for root.
        usable = volume.f_blocks - volume.f_bfree + volume.f_bavail
        return volume.f_bavail <= (1 - self.full) * usable

    def give_up(self, name: str, reason: object) -> None:
        """Record durably that this file is acknowledged without being archived, and request a base backup."""
        request_backup(self.data, f"{name} was given up, because the volume is nearly full: {reason}")


def request_backup(data: Path, reason: str) -> None:
    """Request a base backup because the archive has a gap. The process that takes it removes the request."""
    state = data.parent / STATE
    state.mkdir(parents=True, exist_ok=True)
    with (state / BACKUP_REQUEST).open("a") as file:
        file.write(f"{reason}\n")
        file.flush()
        os.fsync(file.fileno())
    logger.warning("a base backup is needed: %s", reason)
