"""Sends the leader's current WAL and tails from ``pg_wal`` to the copy.

It does the same whether the first store works or not, because a provider may block the bucket long before it stops the
machines. It asks that store only for files that ``pg_wal`` lacks. No queue can overflow, and no upload waits for it.

Invariants:

* Files are copied in the order of a recovery, because one gap hides all later commits. The follower skips only what it
  cannot get, or a long backlog, and then records a gap for the comparison.
* The reported time comes from the copy's own uploads, and never from the first archive's progress.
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
from pgarchive.archiver.tail_cleaner import TailCleaner
from pgarchive.archiver.tail_sender import Series, interval_of
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.copy import stores
from pgarchive.copy.state import FOLLOWER, HEARTBEAT, VARIABLE, State
from pgarchive.errors import AlreadyStored, ArchiveError, ForeignContent, Missing
from pgarchive.names import WAL_DIRECTORY, Segment, Timeline, history_file, is_segment
from pgarchive.ownership.guard import require_owner
from pgarchive.store import CHUNK
from pgarchive.system.memory import SMALL_TRANSFER, Budget
from pgarchive.wal import WalArchive, open_archive

logger = logging.getLogger(__name__)

TICK, RETRY = 1.0, 5.0
BACKLOG = 256
"""The most archived segments that the follower catches up. The comparison copies more, and may start from a backup."""
FOR_FIRST = 5.0
"""Seconds that the first store has to answer before a download. A download from a hanging store takes a minute."""


class Follower:
    """Call :meth:`run`, or :meth:`step` every second, from one thread. ``variables`` are the first archive's."""

    def __init__(self, data: Path, first: WalArchive, variables: Mapping[str, str]) -> None:
        self._data, self._first, self._variables = data, first, variables
        self._directory, self._state = WalDirectory(data, ""), State(Path(variables[VARIABLE]))
        self._copy_variables: Mapping[str, str] = {}
        self._interval = interval_of(variables)
        self._timeline: Timeline | None = None
        self._next = 0
        """The number of the first segment on that timeline that the copy may lack."""
        self._covered = 0.0
        """The copy has the WAL from before this Unix time. 0 means unknown."""
        self._seen = (0.0, 0)
        """The time of an earlier step, and the number of the first incomplete segment then."""
        self._compared = 0.0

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
            self._timeline = None
            self._state.resign()
            return
        self._state.lead()
        # In this order, the copy has the WAL up to the time once it has the files.
        now, writes, size = time.time(), self._directory.accepts_writes(), self._directory.segment_size()
        unarchived = self._directory.first_unarchived(size) if size else None
        if unarchived is None:
            return
        # Only a primary knows that a waiting file stays on its timeline.
        is_stopping = self._directory.is_running() and self._directory.is_stopping()
        is_primary = writes or (is_stopping and not self._directory.is_standby())
        end = self._directory.first_incomplete(unarchived.size) if is_primary else unarchived
        timeline = self._directory.timeline(int(self._directory.segments()[-1][:8], 16))
        if end is None or (writes and timeline.number > 1 and not timeline.ancestors):
            # A promotion writes the history file a little later.
            return
        if timeline != self._timeline or unarchived.number - self._next > BACKLOG:
            self._begin(timeline, unarchived, end)
        while self._next < end.number:
            self._copy_segment(timeline.segment(self._next, end.size))
        if not (writes and self._interval):
            self._report(self._directory.waits_since(str(end)) or now, has_tails=False)
            return
        self._follow_tail(end, now)
        self._report(self._covered, has_tails=True)

    def _report(self, until: float, *, has_tails: bool) -> None:
        if until and not self._state.problem(HEARTBEAT):
            self._state.note_until(until, has_tails=has_tails)

    def _leads(self) -> bool:
        """A primary goes on while it stops, for its last file. Among standbys, only the leader has an inventory."""
        if self._directory.is_standby():
            return inventory.read(self._data, self._first.store) is not None
        has_led = self._timeline is not None and not self._directory.is_restoring()
        return has_led or self._directory.accepts_writes()

    def _begin(self, timeline: Timeline, unarchived: Segment, end: Segment) -> None:
        """Continue after the copy's last recent segment, or else with a new timeline or unarchived WAL."""
        earliest = timeline.segment(max(unarchived.number - BACKLOG, 1), end.size)
        stored = set(filter(is_segment, self._copy.names(after=str(earliest)[:-1])))
        numbers = range(earliest.number, end.number)
        if copied := [number for number in numbers if str(timeline.segment(number, end.size)) in stored]:
            self._next = copied[-1] + 1
        else:
            begun = timeline.start // end.size
            self._next = min(begun, unarchived.number) if begun in numbers else unarchived.number
            self._state.note_gap()
        self._copy_histories(timeline, timeline.segment(self._next, end.size).timeline)
        self._cleaner.add(str(timeline.segment(max(self._next - 1, 1), end.size)))
        self._timeline, self._covered, self._seen = timeline, 0.0, (0.0, 0)
        self._state.request_comparison()

    def _copy_histories(self, timeline: Timeline, oldest: int) -> None:
        """Raises ForeignContent if another member was promoted to the same timeline. Their WAL must not be mixed."""
        for name in (history_file(number) for number in sorted(timeline.numbers) if number >= max(oldest, 2)):
            if not self._copy.has(name):
                self._copy_file(name, is_local=(self._directory.path / name).exists())
        if timeline.ancestors and self._copy.timeline(timeline.number) not in (None, timeline):
            raise ForeignContent(f"timeline {timeline.number} in {self._copy} does not continue this member's WAL")

    def _copy_segment(self, segment: Segment) -> None:
        Budget().check(SMALL_TRANSFER)
        self._copy_file(str(segment), is_local=self._directory.has_begun(segment))
        self._next = segment.number + 1
        if self._series.end_unless(None):
            self._cleaner.add(str(segment))
        self._cleaner.step()

    def _copy_file(self, name: str, *, is_local: bool) -> None:
        """Take the file of a running server, or else the first archive's object.

        While the server is down, an upgrade may have replaced its data.
        """
        if is_local and self._directory.is_running():
            codec = self._copy.codec
            # PostgreSQL does not keep the file for the copy.
            with suppress(FileNotFoundError):
                with suppress(AlreadyStored):
                    self._copy.store.create(f"{WAL_DIRECTORY}/{name}{codec.suffix}", codec.encode(self._local(name)))
                return
        self._first.require_answer(FOR_FIRST)
        # In another cluster's archive, this name has other WAL.
        require_owner(self._first.store)
        try:
            stores.copy_wal(self._first, self._copy.store, name)
        except Missing as error:
            if self._directory.waits_since(name):
                raise
            logger.warning("the copy lacks a file: %s", error)
            self._state.note_gap()

    def _local(self, name: str) -> Iterator[bytes]:
        path = self._directory.path / name
        with path.open("rb", buffering=0) as file:
            while piece := file.read(CHUNK):
                yield piece
        # PostgreSQL renames the file before it writes to it again.
        path.stat()

    def _follow_tail(self, end: Segment, now: float) -> None:
        """Advance ``_covered``. The copy has all segments before ``end``, which was incomplete at the time ``now``."""
        (then, earlier_end), self._seen = self._seen, (now, end.number)
        if earlier_end < end.number:
            self._covered = max(self._covered, then)
        if self._directory.first_incomplete(end.size) != end:
            return
        self._series.end_unless(end)
        self._check_series()
        if not self._directory.has_begun(end):
            self._covered = now
            return
        with (self._directory.path / str(end)).open("rb", buffering=0) as file:
            is_due = now >= self._covered + self._interval
            if self._series.is_sent(file, end) or (is_due and self._series.send(file, end)):
                self._covered = now

    def _check_series(self) -> None:
        """Look for lost pieces whenever the stores are compared. No other store has them."""
        if (compared := self._state.compared_at) != self._compared:
            if self._series.end_if_lost():
                self._state.note_gap()
                self._covered = 0.0
            self._compared = compared
