"""The time before which all of a primary's WAL is in the archive. It is the modification time of an empty file."""

from __future__ import annotations

import os
from pathlib import Path

from pgarchive.archiver.disk import STATE

FILE = "archived-until"


def archived_until(data: Path) -> float | None:
    """Return the Unix time; None on a standby, or if tails are not sent."""
    try:
        return (data.parent / STATE / FILE).stat().st_mtime
    except OSError:
        return None


def note_archived_until(data: Path, time: float | None) -> None:
    """Raises OSError."""
    file = data.parent / STATE / FILE
    if time is None:
        file.unlink(missing_ok=True)
        return
    if not file.exists():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    os.utime(file, (time, time))
