"""Reads ``pg_control`` without running a program (``ControlFileData`` in PostgreSQL's ``pg_control.h``)."""

from __future__ import annotations

import hashlib
import struct
import sys
from dataclasses import dataclass
from pathlib import Path

from pgarchive.data_directory import CONTROL

_FIELDS = struct.Struct("<8xI4xI28xI92xI4xI")
"""Format version, state, timeline of the last checkpoint, and that of the minimum recovery point up to 18 and in 19.

The last one moves if a version adds to the checkpoint record, so a test reads the file of each supported version.
"""
_FORMAT_OF_18 = 1800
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
        version, state, checkpoint, up_to_18, since_19 = _FIELDS.unpack_from((data / CONTROL).read_bytes())
        timeline = max(checkpoint, up_to_18 if version <= _FORMAT_OF_18 else since_19)
        return cls(timeline, in_recovery=state == _IN_ARCHIVE_RECOVERY)


def stored_identifier(data: Path) -> int:
    """Return the system identifier. Raises OSError."""
    return int.from_bytes((data / CONTROL).read_bytes()[:8], sys.byteorder)


def control_digest(data: Path) -> str:
    """Return a digest that changes when a server or ``pg_rewind`` writes the file. Raises OSError."""
    return hashlib.sha256((data / CONTROL).read_bytes()).hexdigest()
