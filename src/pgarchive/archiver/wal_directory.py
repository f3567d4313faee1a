"""The archiver's view of ``pg_wal``: ready files, and markers for stored ones.

Invariant: a marker means that the archive at this location has this file of this data directory. Markers are kept under
``pg_wal``, so they are deleted with the data and excluded from base backups. Their directory is named after the
location. The archiver removes them all at startup, because a copied volume may now belong to another cluster. Only
complete segments are marked, since only their content is immutable.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import shutil
import time
from pathlib import Path

from pgarchive.archiver.pid_file import PidFile
from pgarchive.control_file import ControlFile
from pgarchive.names import Segment, Timeline, history_file, is_history, is_segment
from pgarchive.wal_records import PAGE, is_written

MARKS, URGED = "archived", "urged"
READY, DONE = ".ready", ".done"
_TIMELINE = "[0-9A-F]" * 8


def marks_directory(location: str) -> str:
    """Relative to the data directory, as ``archive_command`` needs it; ``location`` is ``str`` of the store."""
    return f"pg_wal/{MARKS}/{hashlib.sha256(location.encode()).hexdigest()[:12]}"


class WalDirectory:
    """The WAL and server state of a data directory whose archive is at ``location``."""

    def __init__(self, data: Path, location: str) -> None:
        self.path = data / "pg_wal"
        self._data = data
        self._marks = data / marks_directory(location)

    def waiting(self) -> list[str]:
        """Return the files that are ready for archiving, history files first, as PostgreSQL orders them."""
        try:
            names = os.listdir(self.path / "archive_status")
        except FileNotFoundError:
            return []
        files = [name.removesuffix(READY) for name in names if name.endswith(READY)]
        return sorted(files, key=lambda name: (not is_history(name), name))

    def segments(self) -> list[str]:
        """Return the names of all segments, including the current one and those that are prepared for later."""
        return sorted(filter(is_segment, os.listdir(self.path)))

    def current(self) -> Segment | None:
        """Return the segment that a primary is writing; None if it has written nothing since it completed one."""
        names, found = self.segments(), None
        complete = {name.rpartition(".")[0] for name in os.listdir(self.path / "archive_status")}
        for name in (name for name in names if name[:8] == names[-1][:8] and name not in complete):
            with contextlib.suppress(FileNotFoundError), (self.path / name).open("rb", buffering=0) as file:
                segment = Segment.parse(name, os.fstat(file.fileno()).st_size)
                if not is_written(file.read(PAGE), segment.start):
                    break
                found = segment
        return found

    def forgotten(self) -> list[str]:
        """Return the complete segments of a standby that PostgreSQL has not made ready.

        If the stream breaks after a WAL switch, the standby never asks for the zeros that end the segment. The file
        then becomes ready only when a restartpoint wants to remove it, like those that ``pg_rewind`` has copied.
        """
        current = self.current() if self.is_standby() else None
        if current is None:
            return []
        timeline = self.timeline(current.timeline)
        earlier = (Segment.parse(name, current.size) for name in self.segments() if name[8:] < str(current)[8:])
        replayed = (one for one in earlier if one == timeline.segment(one.number, one.size))
        unmarked = (one for one in replayed if not (self.waits_since(str(one)) or self.is_acknowledged(str(one))))
        return [str(one) for one in unmarked if self.has_begun(one)]

    def first_unarchived(self, size: int) -> Segment | None:
        """Return the segment before which PostgreSQL regards all as archived, or None if that is unknown."""
        # In this order, a segment that is completed in between is not missed.
        current, waiting = self.current(), self.waiting()
        if name := next(filter(is_segment, waiting), None):
            return Segment.parse(name, size)
        if current:
            return current
        last = next(filter(self.is_acknowledged, reversed(self.segments())), None)
        return Segment.parse(last, size).plus(1) if last else None

    def first_incomplete(self, size: int) -> Segment | None:
        """Return the segment that a primary is writing or will write next, or None if that is unknown."""
        if current := self.current():
            return current
        names = self.segments()
        complete = (name for name in reversed(names) if self.waits_since(name) or self.is_acknowledged(name))
        last = next(complete, "")
        return Segment.parse(last, size).plus(1) if last and last[:8] == names[-1][:8] else None

    def timeline(self, number: int) -> Timeline:
        """Return a timeline with the history that this server has of it."""
        history = self.path / history_file(number)
        return Timeline.parse(number, history.read_text() if history.exists() else "")

    def latest_timeline(self) -> Timeline:
        """Return the highest timeline whose history this server has."""
        return self.timeline(max((int(file.stem, 16) for file in self.path.glob(f"{_TIMELINE}.history")), default=1))

    def timeline_before(self, position: int, size: int) -> Timeline:
        """Return the timeline of the file in which this server has the WAL just before ``position``.

        The control file serves only if there is no such file, because it can be some timelines behind the replay.
        """
        place = str(Segment.at(position - 1, 0, size))[8:]
        copies = (Segment.parse(file.name, size) for file in self.path.glob(f"{_TIMELINE}{place}"))
        newest = max(filter(self.has_begun, copies), default=None)
        return self.timeline(newest.timeline if newest else ControlFile.read(self._data).timeline)

    def has_begun(self, segment: Segment) -> bool:
        """True if the segment's file has WAL, and is not just prepared for later."""
        try:
            with (self.path / str(segment)).open("rb", buffering=0) as file:
                return is_written(file.read(PAGE), segment.start)
        except FileNotFoundError:
            return False

    def segment_size(self) -> int | None:
        """Return the bytes of a segment; None if there is no segment yet."""
        for name in self.segments():
            with contextlib.suppress(FileNotFoundError):
                return (self.path / name).stat().st_size or None
        return None

    def is_acknowledged(self, name: str) -> bool:
        """True if PostgreSQL regards this complete file as archived."""
        return (self.path / "archive_status" / f"{name}{DONE}").exists()

    def make_ready(self, name: str) -> None:
        """Let PostgreSQL keep this complete file until it is archived."""
        (self.path / "archive_status" / f"{name}{READY}").touch()
        (self.path / "archive_status" / f"{name}{DONE}").unlink(missing_ok=True)

    def waits_since(self, name: str) -> float:
        """Return the Unix time at which this file became ready, or 0 if it is not ready."""
        try:
            return (self.path / "archive_status" / f"{name}{READY}").stat().st_mtime
        except FileNotFoundError:
            return 0

    def urge(self) -> None:
        """Record that a backup waits for the files that are ready, and that no primary will archive them."""
        self._marks.parent.mkdir(exist_ok=True)
        (self._marks.parent / URGED).touch()

    def is_urged(self, name: str) -> bool:
        """True if this file was ready at the last :meth:`urge`."""
        try:
            return self.waits_since(name) <= (self._marks.parent / URGED).stat().st_mtime
        except FileNotFoundError:
            return False

    def is_outdated(self, name: str) -> bool:
        """True if the server switched to a newer timeline in or before this segment.

        Recovery reads the newer timeline's copy of the segment. PostgreSQL still tries to archive the older one, whose
        content after the switch point differs between servers. A history file alone is no evidence: a previous primary
        receives it too, and its WAL after the switch point may be the only copy.
        """
        if not is_segment(name):
            return False
        try:
            control = ControlFile.read(self._data)
            if control.in_recovery and self._has_newer_copy(name):
                return True
            history = (self.path / history_file(control.timeline)).read_text()
            segment = Segment.parse(name, (self.path / name).stat().st_size)
        except FileNotFoundError:
            return False
        current = Timeline.parse(control.timeline, history)
        return current.segment(segment.number, segment.size).timeline > segment.timeline

    def _has_newer_copy(self, name: str) -> bool:
        """True if this segment also exists on a newer timeline. A name begins with the timeline's eight digits."""
        return any(copy.name > name for copy in self.path.glob(f"{'?' * 8}{name[8:]}"))

    def is_standby(self) -> bool:
        """True until the server is promoted."""
        return (self._data / "standby.signal").exists()

    def is_running(self) -> bool:
        """True if the postmaster runs. A file that a killed one left behind does not count."""
        pid = PidFile.read(self._data).pid
        if pid is None:
            return False
        try:
            os.kill(pid, 0)
        except ProcessLookupError:
            return False
        except PermissionError:
            return True
        return True

    def accepts_writes(self) -> bool:
        """True for a primary that has finished its recovery."""
        is_recovering = self.is_standby() or self.is_restoring()
        return not is_recovering and self.is_running() and PidFile.read(self._data).status == "ready"

    def is_restoring(self) -> bool:
        """True during archive recovery that will end in a new timeline."""
        return (self._data / "recovery.signal").exists() and not self.is_standby()

    def is_stopping(self) -> bool:
        """True during shutdown, which waits for the file that is being archived."""
        return self.stopping_for() is not None

    def stopping_for(self) -> float | None:
        """Seconds since the server was told to stop; None when it was not."""
        if PidFile.read(self._data).status != "stopping":
            return None
        try:
            return time.time() - (self._data / "postmaster.pid").stat().st_mtime
        except FileNotFoundError:
            return None

    def mark(self, name: str) -> None:
        """Record that the file is durably archived."""
        if is_segment(name):
            # Never ``pg_wal`` itself, which is absent for an instant while it moves to another volume.
            self._marks.parent.mkdir(exist_ok=True)
            self._marks.mkdir(exist_ok=True)
            (self._marks / name).touch()

    def is_marked(self, name: str) -> bool:
        return (self._marks / name).exists()

    def clear_marks(self, but: frozenset[str] = frozenset()) -> None:
        """Remove all markers except those in ``but``."""
        with contextlib.suppress(FileNotFoundError):
            for name in set(os.listdir(self._marks)) - but:
                (self._marks / name).unlink(missing_ok=True)

    def clear_all_marks(self) -> None:
        """Remove all marks, also those for other locations."""
        shutil.rmtree(self.path / MARKS, ignore_errors=True)
