"""Copies the leader's current WAL and tails, seconds after the first archive has them.

The names come from ``pg_wal``, so it does not matter which member or program has uploaded a file. No queue can
overflow, and no upload waits for this thread. While the first store is late, files and tails come from ``pg_wal`` too,
because a provider may block the bucket long before it stops the machines.

Invariant: files are copied in the order of a recovery, because one gap hides all later commits. The follower skips
only what it cannot get, or a long backlog, and then requests a comparison.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import NoReturn

from pgarchive import inventory
from pgarchive.archiver.archived_until import archived_until
from pgarchive.archiver.tail_cleaner import TailCleaner
from pgarchive.archiver.tail_sender import Series, interval_of
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.copy import stores
from pgarchive.copy.state import FOLLOWER, HEARTBEAT, VARIABLE, State
from pgarchive.errors import AlreadyStored, ArchiveError, ForeignContent, Missing
from pgarchive.memory import SMALL_TRANSFER, Budget
from pgarchive.names import WAL_DIRECTORY, Segment, Timeline, history_file, is_segment
from pgarchive.ownership.guard import require_owner
from pgarchive.store import CHUNK
from pgarchive.tails import Piece
from pgarchive.wal import WalArchive, open_archive

logger = logging.getLogger(__name__)

TICK, RETRY = 1.0, 5.0
BACKLOG = 256
"""The most segments that the follower catches up. The comparison copies more, and may start from a newer backup."""
FOR_FIRST = 10.0
"""Seconds that the first store has to take written WAL. Then the copy gets it from ``pg_wal``."""


class Follower:
    """Call :meth:`run`, or :meth:`step` every second, from one thread. ``variables`` are the first archive's."""

    def __init__(self, data: Path, first: WalArchive, variables: Mapping[str, str]) -> None:
        self._data, self._first, self._variables = data, first, variables
        self._directory, self._state = WalDirectory(data, ""), State(Path(variables[VARIABLE]))
        self._copy_variables: Mapping[str, str] = {}
        self._timeline: Timeline | None = None
        self._next = 0
        """The number of the first segment on that timeline that the copy may lack."""
        self._pieces: tuple[Piece, ...] = ()
        self._copied: set[Piece] = set()
        self._interval, self._sent_at = interval_of(variables), 0.0
        self._writable_since: float | None = None

    @cached_property
    def _copy(self) -> WalArchive:
        self._copy_variables = stores.variables_for_data(self._variables)
        return open_archive(self._copy_variables)

    @cached_property
    def _cleaner(self) -> TailCleaner:
        return TailCleaner(self._copy)

    @cached_property
    def _series(self) -> Series:
        return Series(self._directory, self._copy)

    def add(self, piece: Piece) -> None:
        """Note a piece that the first archive has got. Another thread calls this, and never waits."""
        self._pieces = (*(one for one in self._pieces if one.series == piece.series), piece)

    def run(self) -> NoReturn:
        while True:
            problem = ""
            try:
                self.step()
            except (ArchiveError, OSError, ValueError) as error:
                problem = stores.explain(error, self._copy_variables)
            if self._state.note_problem(FOLLOWER, problem):
                logger.warning("the copy %s", f"gets no WAL: {problem}" if problem else "gets WAL again")
            time.sleep(RETRY if problem else TICK)

    def step(self) -> None:
        """Copy what is due, and note how far the copy reaches. Raises ArchiveError, OSError, ValueError."""
        if not self._leads():
            self._timeline = self._writable_since = None
            self._state.resign()
            return
        self._state.lead()
        # In this order, the copy has at least the WAL up to the time once it has the files.
        now = time.time()
        until, pieces = archived_until(self._data) or now, self._pieces
        is_late = self._is_first_late(until, now)
        size = self._directory.segment_size()
        end = self._directory.first_unarchived(size) if size else None
        if end is None:
            return
        timeline = self._directory.timeline(int(self._directory.segments()[-1][:8], 16))
        if 0 < self._waiting_for(history_file(timeline.number)) <= FOR_FIRST:
            return
        if timeline != self._timeline or end.number - self._next > BACKLOG:
            self._begin(timeline, end)
        while self._is_due(segment := timeline.segment(self._next, end.size), end, 0 if is_late else FOR_FIRST):
            self._copy_segment(segment)
        if is_late:
            has_all, until = self._send_tail(segment), now
        else:
            has_all = self._copy_tail(segment, pieces)
        if has_all and not self._state.problem(HEARTBEAT):
            self._state.note_until(max(until, self._state.until or 0))

    def _is_first_late(self, until: float, now: float) -> bool:
        """After a start or a promotion, the first store gets the full time again."""
        self._writable_since = (self._writable_since or now) if self._directory.accepts_writes() else None
        return max(until, self._writable_since or now) < now - max(FOR_FIRST, 1.5 * self._interval)

    def _leads(self) -> bool:
        """A primary goes on while it stops, for its last file. Among standbys, only the leader has an inventory."""
        if self._directory.is_standby():
            return inventory.read(self._data, self._first.store) is not None
        has_led = self._timeline is not None and not self._directory.is_restoring()
        return has_led or self._directory.accepts_writes()

    def _begin(self, timeline: Timeline, end: Segment) -> None:
        """Continue after the copy's last recent segment, or else with a new timeline's first, or with the present."""
        self._state.request_comparison()
        earliest = timeline.segment(max(end.number - BACKLOG, 1), end.size)
        stored = set(filter(is_segment, self._copy.names(after=str(earliest)[:-1])))
        numbers = range(earliest.number, end.number)
        copied = [number for number in numbers if str(timeline.segment(number, end.size)) in stored]
        begun = timeline.start // end.size
        self._next = copied[-1] + 1 if copied else begun if begun in numbers else end.number
        self._copy_histories(timeline, timeline.segment(self._next, end.size).timeline)
        self._cleaner.add(str(timeline.segment(max(self._next - 1, 1), end.size)))
        self._timeline = timeline

    def _copy_histories(self, timeline: Timeline, oldest: int) -> None:
        """Raises ForeignContent if another member was promoted to the same timeline. Their WAL must not be mixed."""
        for number in sorted(number for number in timeline.numbers if number >= max(oldest, 2)):
            self._copy_file(history_file(number))
        if timeline.ancestors and self._copy.timeline(timeline.number) not in (None, timeline):
            raise ForeignContent(f"timeline {timeline.number} in {self._copy} does not continue this member's WAL")

    def _is_due(self, segment: Segment, end: Segment, for_first: float) -> bool:
        if segment.number < end.number:
            return True
        return self._waiting_for(str(segment)) > for_first and self._directory.accepts_writes()

    def _waiting_for(self, name: str) -> float:
        """Return the seconds for which the first archive has not taken a complete file, or 0."""
        since = self._directory.waits_since(name)
        return time.time() - since if since else 0

    def _copy_segment(self, segment: Segment) -> None:
        Budget().check(SMALL_TRANSFER)
        self._copy_file(str(segment))
        self._next = segment.number + 1
        if self._series.end_unless(None) or self._copied:
            self._copied.clear()
            self._cleaner.add(str(segment))
        self._cleaner.step()

    def _copy_file(self, name: str) -> None:
        """Take the first archive's object, or else the file of a running primary.

        While the server is down, an upgrade may have replaced its data.
        """
        try:
            stored, content = self._of_first(name)
        except ArchiveError as error:
            if not (self._directory.accepts_writes() and (self._directory.path / name).exists()):
                if not isinstance(error, Missing):
                    raise
                logger.warning("the copy lacks a file: %s", error)
                self._state.request_comparison()
                return
            codec = self._copy.codec
            stored, content = f"{WAL_DIRECTORY}/{name}{codec.suffix}", codec.encode(self._local(name))
        with suppress(AlreadyStored):
            self._copy.store.create(stored, content)

    def _of_first(self, name: str) -> tuple[str, Iterator[bytes]]:
        if self._directory.waits_since(name):
            raise Missing(f"{name} is not in {self._first}")
        # In another cluster's archive, this name has other WAL.
        require_owner(self._first.store)
        stored, content = self._first.stored(name)
        return stored, stores.downloaded(content)

    def _local(self, name: str) -> Iterator[bytes]:
        path = self._directory.path / name
        with path.open("rb", buffering=0) as file:
            while piece := file.read(CHUNK):
                yield piece
        # PostgreSQL does not keep the file for the copy, and renames it before it writes to it again.
        path.stat()

    def _copy_tail(self, segment: Segment, pieces: tuple[Piece, ...]) -> bool:
        """Return False if the copy lacks one of these pieces, and its segment too."""
        for piece in pieces:
            if piece in self._copied or piece.segment < str(segment):
                continue
            if piece.segment != str(segment):
                return False
            try:
                stores.copy_small(self._first.store, self._copy.store, piece.name)
            except Missing:
                return False
            self._copied.add(piece)
        return True

    def _send_tail(self, segment: Segment) -> bool:
        """Upload the written part of this segment in a series of its own. Return True if the copy has all WAL."""
        current = self._directory.current()
        if current != segment:
            # Nothing was written since the previous segment was completed.
            return current is None and str(segment) not in self._directory.waiting()
        self._series.end_unless(segment)
        with (self._directory.path / str(segment)).open("rb", buffering=0) as file:
            if self._series.is_sent(file, segment):
                return True
            if time.monotonic() < self._sent_at + self._interval:
                return False
            self._sent_at = time.monotonic()
            return self._series.send(file, segment) is not None
