"""What happens when WAL that cannot be archived fills the volume.

By default nothing is given up: PostgreSQL keeps all WAL and stops when the volume is full. With the policy
``sacrifice-archive`` the server goes on instead: WAL is confirmed without being stored, the archive has a hole that no
restore can pass, and a file beside the data asks for a new base backup. A standby always goes on: the primary has the
same WAL, and the file counts only after a promotion.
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
"""Share of the volume in use from which on WAL is given up."""
STATE = "archiver"
"""Folder beside the data: what was loaded ahead, and whether a base backup is wanted."""
BACKUP_REQUEST = "backup-wanted"


@dataclass(frozen=True)
class Volume:
    """The volume with the WAL of this data folder."""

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
        """Whether WAL that is not archived has to go now: that is allowed here, and the volume is nearly full."""
        if not (self.may_give_up or standby):
            return False
        volume = os.statvfs(self.data / "pg_wal")
        # As PostgreSQL sees it, for which what is reserved for root is not there.
        usable = volume.f_blocks - volume.f_bfree + volume.f_bavail
        return volume.f_bavail <= (1 - self.full) * usable

    def give_up(self, name: str, reason: object) -> None:
        """Note durably that this file is confirmed without being in the archive, and ask for a base backup."""
        request_backup(self.data, f"{name} was given up, because the volume is nearly full: {reason}")


def request_backup(data: Path, reason: str) -> None:
    """Ask for a base backup as soon as the store takes one: the archive has a hole, and no restore passes it.

    Whoever has made a backup removes the file.
    """
    state = data.parent / STATE
    state.mkdir(parents=True, exist_ok=True)
    with (state / BACKUP_REQUEST).open("a") as file:
        file.write(f"{reason}\n")
        file.flush()
        os.fsync(file.fileno())
    logger.warning("a base backup is needed: %s", reason)
