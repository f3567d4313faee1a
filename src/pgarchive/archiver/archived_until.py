"""A member's evidence about the archive. Each time is a Unix time, and is kept as the modification time of a file.

The files are on the volume, because a restart or a promotion adds nothing to the archive.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path

from pgarchive.names import STATE_DIRECTORY

FILE, EARLIER, ANSWERED, LOCATION = "archived-until", "archived-earlier", "answered", "location"
RECENT = 70.0
"""Seconds for which an answer of the store counts. The archiver asks every 30, so one question may fail."""


def archived_until(data: Path) -> float | None:
    """Return the time before which all WAL is archived; None on a standby, without tails, or if it is unknown."""
    return _read(data, FILE)


def note_archived_until(data: Path, until: float | None) -> None:
    """With None, the last time remains available from :func:`last_known_end`. Raises OSError."""
    if until is not None:
        _write(data, FILE, until)
        return
    with suppress(FileNotFoundError):
        (data.parent / STATE_DIRECTORY / FILE).rename(data.parent / STATE_DIRECTORY / EARLIER)


def note_end_of_primary(data: Path, until: float) -> None:
    """Record the primary's :func:`archived_until` on a standby. Raises OSError."""
    _write(data, EARLIER, until)


def last_known_end(data: Path) -> float:
    """Return the last :func:`archived_until` of this member or its primary, or 0."""
    return _read(data, FILE) or _read(data, EARLIER) or 0


def note_answer(data: Path) -> None:
    """Record that the archive has just served this member. A full volume must not stop archiving, so it never fails."""
    with suppress(OSError):
        _write(data, ANSWERED, time.time())


def has_recent_answer(data: Path) -> bool:
    return time.time() < (_read(data, ANSWERED) or 0) + RECENT


def forget_other_archives(data: Path, location: str) -> None:
    """Discard the evidence if it is about another location. It never fails."""
    state = data.parent / STATE_DIRECTORY
    with suppress(OSError):
        if not (state / LOCATION).exists() or (state / LOCATION).read_text() != location:
            for name in (FILE, EARLIER, ANSWERED):
                (state / name).unlink(missing_ok=True)
            state.mkdir(parents=True, exist_ok=True)
            (state / LOCATION).write_text(location)


def _read(data: Path, name: str) -> float | None:
    try:
        return (data.parent / STATE_DIRECTORY / name).stat().st_mtime
    except OSError:
        return None


def _write(data: Path, name: str, value: float) -> None:
    file = data.parent / STATE_DIRECTORY / name
    if file.exists():
        os.utime(file, (value, value))
        return
    # A new file has the present time, which no reader may see.
    unfinished = file.with_suffix(".new")
    file.parent.mkdir(parents=True, exist_ok=True)
    unfinished.touch()
    os.utime(unfinished, (value, value))
    unfinished.rename(file)
