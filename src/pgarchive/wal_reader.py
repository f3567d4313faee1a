"""Reads the records of archived WAL, as a recovery along one timeline would get them.

Invariant: every file that is opened is read to its end, where its checksum is.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, replace

from pgarchive import tails, wal_records
from pgarchive.archive import Archive
from pgarchive.contents import Contents, Run, Tail
from pgarchive.errors import Damaged, Missing
from pgarchive.names import Segment, Timeline
from pgarchive.wal_records import Mark, Pieces


class UnreadableWal(Damaged):
    """A listed WAL file cannot be read. ``contents`` is the archive with this knowledge."""

    def __init__(self, problem: str, contents: Contents) -> None:
        super().__init__(problem)
        self.contents = contents


@dataclass(frozen=True)
class WalReader:
    """Reads the segments of ``run`` by their numbers. All methods raise UnreadableWal and Unavailable."""

    archive: Archive
    contents: Contents
    timeline: Timeline
    run: Run

    def segment(self, number: int) -> Segment:
        return self.timeline.segment(number, self.contents.segment_size)

    def marks(self, number: int) -> Iterator[Mark]:
        """Yield the marks that begin in a segment. They are certain only when the iteration has ended."""
        opened: list[Pieces] = []

        def onwards() -> Iterator[bytes | bytearray]:
            for following in range(number, self.run.numbers.stop):
                opened.append(self.content(following))
                yield from opened[-1]

        pieces = onwards()
        yield from wal_records.marks(self.segment(number), pieces, is_tail=number > self.run.last.number)
        deque(opened[-1], maxlen=0)

    def record_before(self, lsn: int, first: int) -> int | None:
        """Return the LSN of the last record that begins before ``lsn``, in a segment from number ``first`` on."""
        for number in range((lsn - 1) // self.contents.segment_size, first - 1, -1):
            pieces = self.content(number)
            earlier = deque((at for at in wal_records.positions(self.segment(number), pieces) if at < lsn), maxlen=1)
            deque(pieces, maxlen=0)
            if earlier:
                return earlier[0]
        return None

    def content(self, number: int) -> Iterator[bytes | bytearray]:
        """Yield the bytes of a segment, or of the sound part of its tail."""
        name, size = str(self.segment(number)), 0
        try:
            for piece in self._open(name, is_tail=number > self.run.last.number):
                size += len(piece)
                yield piece
            if size != self.contents.segment_size:
                raise Damaged(f"the WAL file {name} has {size} bytes instead of {self.contents.segment_size}")
        except (Damaged, Missing) as error:
            raise UnreadableWal(str(error), self._without(name, str(error))) from None

    def _open(self, name: str, *, is_tail: bool) -> Pieces:
        if name in self.contents.unreadable:
            return [tails.read(self.archive.store, self.archive.codec, name, self.contents.tails[name].covers)]
        return self.archive.wal.read(name, or_tail=is_tail)

    def _without(self, name: str, problem: str) -> Contents:
        """Return the contents in which only the sound pieces of its tail are left of this file."""
        left = dict(self.contents.tails)
        known = left.pop(name, None)
        # The contents may omit the tail of a complete segment.
        last = tails.last_sound(self.archive.store, self.archive.codec, name)
        if last and (name not in self.contents.unreadable or (known and last.covers < known.covers)):
            left[name] = Tail(last.end, last.covers)
        return replace(self.contents, tails=left, unreadable={**self.contents.unreadable, name: problem})
