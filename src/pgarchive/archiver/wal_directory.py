"""``pg_wal`` as the archiver sees it: what waits, and the marks of what is stored.

Invariant: a mark says that the archive at this location has this file of this data folder. So marks are below
``pg_wal``, where they vanish with the data and no base backup copies them; their folder is named after the location;
and an archiver that starts removes them all, because a copied volume may belong to another cluster now. Only whole
segments are marked: nothing else has content that never changes under its name.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import shutil
import struct
import time
from pathlib import Path

from pgarchive.data_directory import CONTROL
from pgarchive.names import Segment, Timeline, history_file, is_history, is_segment

MARKS = "archived"
READY = ".ready"

_TIMELINE = struct.Struct("<48xI")
"""Timeline of the last checkpoint in ``pg_control`` (``ControlFileData``, unchanged from 14 to 18)."""


def marks_directory(location: str) -> str:
    """Relative to the data folder, as ``archive_command`` needs it; ``location`` is ``str`` of the store."""
    return f"pg_wal/{MARKS}/{hashlib.sha256(location.encode()).hexdigest()[:12]}"


class WalDirectory:
    """The WAL of one data folder, whose archive is at ``location``, and what its server is doing."""

    def __init__(self, data: Path, location: str) -> None:
        self.path = data / "pg_wal"
        self._data = data
        self._marks = data / marks_directory(location)

    def waiting(self) -> list[str]:
        """The files that PostgreSQL wants to have archived, histories first, as it does itself."""
        try:
            names = os.listdir(self.path / "archive_status")
        except FileNotFoundError:
            return []
        files = [name.removesuffix(READY) for name in names if name.endswith(READY)]
        return sorted(files, key=lambda name: (not is_history(name), name))

    def waits_since(self, name: str) -> float:
        """When PostgreSQL began to want this file archived, in seconds since 1970; 0 when it does not."""
        try:
            return (self.path / "archive_status" / f"{name}{READY}").stat().st_mtime
        except FileNotFoundError:
            return 0

    def is_outdated(self, name: str) -> bool:
        """Whether the server went over to a newer timeline in this segment, or before it.

        The newer timeline has the same WAL in a segment of its own, which is the one that recovery reads. PostgreSQL
        wants the older one archived nevertheless, and behind the change each server has something else in it.
        """
        if not is_segment(name):
            return False
        try:
            (current,) = _TIMELINE.unpack_from((self._data / CONTROL).read_bytes())
            history = (self.path / history_file(current)).read_text()
            segment = Segment.parse(name, (self.path / name).stat().st_size)
        except FileNotFoundError:
            return False
        return Timeline.parse(current, history).segment(segment.number, segment.size).timeline > segment.timeline

    def is_standby(self) -> bool:
        """True until the server is promoted."""
        return (self._data / "standby.signal").exists()

    def is_running(self) -> bool:
        """True if the postmaster runs. A file that a killed one left behind does not count."""
        try:
            pid = int((self._data / "postmaster.pid").read_text().partition("\n")[0])
            os.kill(pid, 0)
        except (FileNotFoundError, ProcessLookupError, ValueError):
            return False
        except PermissionError:
            return True
        return True

    def is_restoring(self) -> bool:
        """Whether the server recovers to a target, or to the end of an archive, and then begins a timeline."""
        return (self._data / "recovery.signal").exists() and not self.is_standby()

    def is_stopping(self) -> bool:
        """Whether the server was told to stop: it waits for the file that is being archived."""
        return self.stopping_for() is not None

    def stopping_for(self) -> float | None:
        """Seconds since the server was told to stop; None when it was not."""
        status = self._data / "postmaster.pid"
        try:
            lines, changed = status.read_text().splitlines(), status.stat().st_mtime
        except FileNotFoundError:
            return None
        return time.time() - changed if lines[7:8] != [] and lines[7].strip() == "stopping" else None

    def mark(self, name: str) -> None:
        """Note that the archive has it durably."""
        if is_segment(name):
            self._marks.mkdir(parents=True, exist_ok=True)
            (self._marks / name).touch()

    def is_marked(self, name: str) -> bool:
        return (self._marks / name).exists()

    def forget(self, but: frozenset[str] = frozenset()) -> None:
        """Remove the marks of all files that do not wait any more."""
        with contextlib.suppress(FileNotFoundError):
            for name in set(os.listdir(self._marks)) - but:
                (self._marks / name).unlink(missing_ok=True)

    def forget_all(self) -> None:
        """Remove all marks, also those for other locations."""
        shutil.rmtree(self.path / MARKS, ignore_errors=True)
