"""The fields of ``pg_control`` that the archiver needs (``ControlFileData`` in PostgreSQL's ``pg_control.h``)."""

from __future__ import annotations

import struct
from dataclasses import dataclass
from pathlib import Path

from pgarchive.data_directory import CONTROL

_FIELDS = struct.Struct("<8xI4xI28xI92xI")
"""Format version, state, timeline of the last checkpoint, timeline of the minimum recovery point."""
_NEWEST_FORMAT = 1800
"""The offsets hold for PostgreSQL 12 to 18. The last one moves if a newer version adds to the checkpoint record."""
_IN_ARCHIVE_RECOVERY = 5


@dataclass(frozen=True)
class ControlFile:
    """``timeline`` is the newest one that the data depends on.

    A promotion raises it before it ends ``in_recovery``. A standby may replay a newer timeline for minutes first.
    """

    timeline: int
    in_recovery: bool

    @classmethod
    def read(cls, data: Path) -> ControlFile:
        """Raises OSError."""
        version, state, checkpoint, recovery_point = _FIELDS.unpack_from((data / CONTROL).read_bytes())
        timeline = max(checkpoint, recovery_point) if version <= _NEWEST_FORMAT else checkpoint
        return cls(timeline, in_recovery=state == _IN_ARCHIVE_RECOVERY)
