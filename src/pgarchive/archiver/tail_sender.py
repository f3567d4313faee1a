"""Uploads the written part of a primary's current WAL segment, so that the archive is only seconds behind.

It reads only files, and therefore also works while the server has no free connection. An idle server causes no upload.
Neither does one that completes its segments faster than the interval.

Invariant: a piece continues a series only if all earlier pages are as they were sent. Otherwise a new series begins.
"""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, NoReturn

from google_crc32c import extend as crc32c

from pgarchive import tails
from pgarchive.archiver.archived_until import last_known_end, note_archived_until
from pgarchive.archiver.disk import has_given_up
from pgarchive.archiver.tail_cleaner import TailCleaner
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.errors import ArchiveError, ConfigurationError, Postponed
from pgarchive.names import Segment, is_segment
from pgarchive.store import CHUNK
from pgarchive.system import numbers
from pgarchive.tails import Piece
from pgarchive.wal import WalArchive, written_end
from pgarchive.wal_records import PAGE

logger = logging.getLogger(__name__)

VARIABLE, INTERVAL = "PGARCHIVE_TAIL_SECONDS", 6.0
"""Seconds for which written WAL waits for its upload. 0 disables tails."""
TICK = 1.0
UNWRITTEN_FOR = 1.0
"""Seconds that may lie between a commit's timestamp and the write of its record, as with asynchronous commits."""
RETRY = 30.0
"""Most seconds between attempts while the archive lacks the previous segment, and PostgreSQL does not offer it."""


@dataclass(frozen=True)
class _Sent:
    """The last piece, the checksum of all pages before its last one, and that last page."""

    piece: Piece
    checksum: int
    last_page: bytes


def interval_of(variables: Mapping[str, str]) -> float:
    """Return the default for an invalid value, because the archiver has more to do than this."""
    try:
        return numbers.seconds(variables, VARIABLE, INTERVAL)
    except ConfigurationError as error:
        logger.error("%s. Until then %g is used", error, INTERVAL)
        return INTERVAL


class Series:
    """The pieces of the current segment that one store has got. Call :meth:`end_unless` before the other methods."""

    def __init__(self, directory: WalDirectory, archive: WalArchive) -> None:
        self._directory, self._archive = directory, archive
        self._sent: _Sent | None = None

    def end_unless(self, current: Segment | None) -> str:
        """End the series of any other segment, and return that segment's name, or ''."""
        if self._sent is None or self._sent.piece.segment == str(current):
            return ""
        ended, self._sent = self._sent.piece.segment, None
        return ended

    def end_if_lost(self) -> bool:
        """End the series and return True if the store lacks one of its pieces. Raises Unavailable."""
        if self._sent is None:
            return False
        last = self._sent.piece
        own = (piece for piece in tails.of_segment(self._archive.store, last.segment) if piece.series == last.series)
        if any(piece.time == last.time for piece in tails.joined(own).get(last.segment, ())):
            return False
        self._sent = None
        return True

    def is_sent(self, file: BinaryIO, segment: Segment) -> bool:
        if self._sent is None:
            return False
        end = self._sent.piece.end
        return _read(file, end - PAGE, PAGE) == self._sent.last_page and written_end(file, segment, end) == end

    def send(self, file: BinaryIO, segment: Segment) -> Piece | None:
        """Upload the next piece. Return None if nothing is written. Raises ArchiveError, OSError."""
        began, sent = time.time(), self._sent
        if sent and _checksum(file, 0, sent.piece.end - PAGE) != sent.checksum:
            sent = None
        start = sent.piece.end - PAGE if sent else 0
        if (end := written_end(file, segment, start)) <= start:
            self._sent = None
            return None
        # Each page is read for the record before it is read for the upload. A later change is thus always noticed.
        checksum = _checksum(file, start, end - PAGE, sent.checksum if sent else 0)
        last_page = _read(file, end - PAGE, PAGE)
        covers = int((began - UNWRITTEN_FOR) * 1000)
        piece = Piece(str(segment), sent.piece.series if sent else covers, covers, start, end)
        stored = self._archive.push_tail(piece, self._content(file, segment, start, end))
        self._sent = _Sent(piece, checksum, last_page)
        return stored

    def _content(self, file: BinaryIO, segment: Segment, start: int, end: int) -> Iterator[bytes]:
        yield from _pieces(file, start, end)
        if not (self._directory.path / str(segment)).exists():
            raise Postponed(f"{segment} was archived and reused while it was read")


class TailSender:
    """Call :meth:`run`, or :meth:`step` every second, from one thread."""

    def __init__(self, data: Path, archive: WalArchive, interval: float) -> None:
        self._archive, self._interval = archive, interval
        self._data, self._directory = data, WalDirectory(data, "")
        self._looked = self._covered = 0.0
        """Times of the last step as a primary, and of the archive's end. 0 means none and unknown."""
        self._begun: dict[str, float] = {}
        """For each unarchived segment, a time at which it had no WAL yet."""
        self._series = Series(self._directory, archive)
        self._follows = ""
        self._cleaner = TailCleaner(archive)
        self._next_attempt = self._pause = 0.0

    def run(self) -> NoReturn:
        problem = ""
        while True:
            try:
                self.step()
                problem = ""
            except (ArchiveError, OSError, ValueError) as error:
                if not (problem or isinstance(error, Postponed)):
                    logger.warning("the newest WAL is not archived: %s", problem := str(error))
            time.sleep(min(TICK, self._interval or TICK))

    def step(self) -> None:
        """Upload what is due, and note how far the archive reaches. Raises ArchiveError, OSError, ValueError."""
        previous_look, self._looked = self._looked, time.time()
        if not self._interval or not self._directory.accepts_writes():
            self._looked, self._begun = 0, {}
            self._next_attempt = self._pause = 0
            note_archived_until(self._data, None)
            return
        # In this order, a segment that is completed in between counts twice instead of never.
        current, waiting = self._directory.current(), self._directory.waiting()
        unarchived = [*filter(is_segment, waiting), *([str(current)] if current else [])]
        if not previous_look:
            # The WAL that the server starts with can have any age.
            self._covered = last_known_end(self._data)
            self._cleaner.add(min([*unarchived, *([str(current.plus(-1))] if current else [])], default=""))
        self._begun = {name: self._begun.get(name, previous_look) for name in unarchived}
        self._covered = min(max(self._covered, min(self._begun.values(), default=self._looked)), self._looked)
        # A request to a hanging store takes a minute.
        self._report()
        if not waiting:
            self._catch_up(current)
            self._report()

    def _report(self) -> None:
        """Discarded WAL no longer waits, but the archive ends before it until the next base backup."""
        until = last_known_end(self._data) if has_given_up(self._data) else self._covered
        note_archived_until(self._data, until or None)

    def _catch_up(self, current: Segment | None) -> None:
        if ended := self._series.end_unless(current):
            self._cleaner.add(ended)
        self._cleaner.step()
        if current:
            with (self._directory.path / str(current)).open("rb", buffering=0) as file:
                if self._series.is_sent(file, current):
                    self._covered = self._looked
                elif self._looked >= self._covered + self._interval and time.monotonic() >= self._next_attempt:
                    self._send(file, current)

    def _send(self, file: BinaryIO, segment: Segment) -> None:
        self._next_attempt = time.monotonic() + self._interval / 2
        if not self._follows_archive(segment):
            # A promotion causes this for an instant, so the first pauses are short.
            self._next_attempt = time.monotonic() + self._pause
            self._pause = min(2 * self._pause + TICK, RETRY)
            return
        self._pause = 0
        began = time.time()
        if self._series.send(file, segment):
            self._covered = began

    def _follows_archive(self, segment: Segment) -> bool:
        """True if the archive has the previous segment. If not, the tail is useless, or archiving is off."""
        if self._follows != str(segment):
            previous = self._directory.timeline(segment.timeline).segment(segment.number - 1, segment.size)
            self._follows = str(segment) if self._archive.has(str(previous)) else ""
        return bool(self._follows)


def _read(file: BinaryIO, start: int, length: int) -> bytes:
    return os.pread(file.fileno(), length, start)


def _pieces(file: BinaryIO, start: int, end: int) -> Iterator[bytes]:
    return (_read(file, at, min(CHUNK, end - at)) for at in range(start, end, CHUNK))


def _checksum(file: BinaryIO, start: int, end: int, checksum: int = 0) -> int:
    for piece in _pieces(file, start, end):
        checksum = crc32c(checksum, piece)
    return checksum
