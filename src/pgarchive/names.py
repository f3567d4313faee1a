"""Names in an archive: LSNs, segments, timelines and base backups.

Pure. A position in the WAL (LSN) is an integer, as in the archive's JSON. The size of a segment is a property of
the cluster (``initdb --wal-segsize``), so nothing here assumes 16 MB unless its caller does.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from pgjobs.values import parse_lsn

STATE_DIRECTORY = "archiver"
"""Local directory next to the data directory, for prefetched WAL, notes and the backup request."""
WAL_DIRECTORY = "wal_005"
BACKUP_DIRECTORY = "basebackups_005"
SENTINEL_SUFFIX = "_backup_stop_sentinel.json"

SEGMENT_SIZE = 16 * 1024 * 1024
"""Default size of a WAL segment, in bytes."""

_SEGMENT = re.compile(r"[0-9A-F]{24}")
_WAL_FILE = re.compile(r"[0-9A-F]{8}\.history|[0-9A-F]{24}(\.partial|\.[0-9A-F]{8}\.backup)?")
_BACKUP = re.compile(r"base_(?P<start>[0-9A-F]{24})(?:_D_(?P<parent>[0-9A-F]{24})|_(?P<offset>[0-9A-F]{8}))?")


def is_wal_file(name: str) -> bool:
    """True for the files that PostgreSQL archives: segments, partial segments, and history and backup files."""
    return _WAL_FILE.fullmatch(name) is not None


def is_segment(name: str) -> bool:
    """True for the name of a complete segment."""
    return _SEGMENT.fullmatch(name) is not None


def is_history(name: str) -> bool:
    """True for the name of a timeline history file."""
    return name.endswith(".history")


@dataclass(frozen=True, order=True, slots=True)
class Segment:
    """One WAL segment. Ordered by timeline, then position; ``str`` gives the file's name.

    ``number`` counts from the beginning of the WAL; ``size`` is in bytes.
    """

    timeline: int
    number: int
    size: int = SEGMENT_SIZE

    @classmethod
    def at(cls, lsn: int, timeline: int, size: int = SEGMENT_SIZE) -> Segment:
        """The segment that holds the byte at this position."""
        return cls(timeline, lsn // size, size)

    @classmethod
    def parse(cls, name: str, size: int = SEGMENT_SIZE) -> Segment:
        """Raises ValueError for anything but the name of a whole segment."""
        if not is_segment(name):
            raise ValueError(f"{name!r} is not the name of a WAL segment")
        timeline, high, low = (int(name[start : start + 8], 16) for start in (0, 8, 16))
        if low >= _per_high(size):
            raise ValueError(f"{name!r} is not the name of a WAL segment of {size} bytes")
        return cls(timeline, high * _per_high(size) + low, size)

    @property
    def start(self) -> int:
        """Position of its first byte."""
        return self.number * self.size

    @property
    def end(self) -> int:
        """Position after its last byte, where the next segment starts."""
        return self.start + self.size

    def plus(self, count: int) -> Segment:
        """Return the segment ``count`` positions later on the same timeline. ``count`` may be negative."""
        return Segment(self.timeline, self.number + count, self.size)

    def __str__(self) -> str:
        high, low = divmod(self.number, _per_high(self.size))
        return f"{self.timeline:08X}{high:08X}{low:08X}"


def _per_high(size: int) -> int:
    """Segments per 4 GB: the last eight digits of a name count up to here."""
    return (1 << 32) // size


@dataclass(frozen=True)
class Timeline:
    """A timeline and its history.

    ``ancestors`` holds (timeline, switch point) pairs, oldest first, as in a history file.
    """

    number: int
    ancestors: tuple[tuple[int, int], ...] = ()

    @classmethod
    def parse(cls, number: int, history: str) -> Timeline:
        """From the content of ``<number>.history``. Raises ValueError."""
        ancestors = []
        for line in history.splitlines():
            fields = line.partition("#")[0].split()
            if fields:
                if len(fields) < 2 or not fields[0].isdecimal():
                    raise ValueError(f"{history_file(number)}: cannot read the line {line!r}")
                ancestors.append((int(fields[0]), parse_lsn(fields[1])))
        return cls(number, tuple(ancestors))

    @property
    def start(self) -> int:
        """The position at which it begins; 0 for the first one."""
        return self.ancestors[-1][1] if self.ancestors else 0

    @property
    def parent(self) -> Timeline | None:
        """The timeline on which the promotion happened."""
        return Timeline(self.ancestors[-1][0], self.ancestors[:-1]) if self.ancestors else None

    @property
    def numbers(self) -> frozenset[int]:
        """The numbers of this timeline and its ancestors."""
        return frozenset((self.number, *(ancestor for ancestor, _ in self.ancestors)))

    def includes(self, timeline: int, lsn: int) -> bool:
        """True if this timeline's history contains ``lsn`` on ``timeline``."""
        return timeline == self.number or any(ancestor == timeline and lsn <= left for ancestor, left in self.ancestors)

    def segment(self, number: int, size: int = SEGMENT_SIZE) -> Segment:
        """The segment of this number that recovery reads.

        Where a timeline was left inside a segment, the newer one has that segment too, with the older part copied into
        it, and PostgreSQL reads the newer.
        """
        return Segment(next(own for own, first, _ in reversed(self.spans(size)) if first <= number), number, size)

    def spans(self, size: int = SEGMENT_SIZE) -> Sequence[tuple[int, int, int | None]]:
        """Return each ancestor and this timeline, with the numbers of its first segment and of the next one's."""
        firsts = [left // size for _, left in self.ancestors]
        numbers = [*(ancestor for ancestor, _ in self.ancestors), self.number]
        return list(zip(numbers, [0, *firsts], [*firsts, None], strict=True))

    def segments(self, start: int, end: int, size: int = SEGMENT_SIZE) -> Iterable[Segment]:
        """All segments that recovery reads to get from one position to another one, in order. Lazy."""
        return (self.segment(number, size) for number in range(start // size, max(start, end - 1) // size + 1))


def history_file(timeline: int) -> str:
    return f"{timeline:08X}.history"


@dataclass(frozen=True)
class BackupName:
    """The name of a base backup: where it starts, and for an increment where its parent starts.

    ``start`` and ``parent`` are names of segments. ``offset``, eight hexadecimal digits, stands in names of WAL-E.
    """

    start: str
    parent: str = ""
    offset: str = ""

    @classmethod
    def parse(cls, name: str) -> BackupName:
        """Raises ValueError."""
        match = _BACKUP.fullmatch(name)
        if match is None:
            raise ValueError(f"{name!r} is not the name of a base backup, such as base_000000010000000000000002")
        return cls(match["start"], match["parent"] or "", match["offset"] or "")

    @property
    def timeline(self) -> int:
        return int(self.start[:8], 16)

    @property
    def sentinel(self) -> str:
        """Name of the object that marks the backup as complete."""
        return f"{BACKUP_DIRECTORY}/{self}{SENTINEL_SUFFIX}"

    @property
    def directory(self) -> str:
        """Prefix of all other objects of the backup."""
        return f"{BACKUP_DIRECTORY}/{self}"

    def __str__(self) -> str:
        return (
            f"base_{self.start}"
            + (f"_D_{self.parent}" if self.parent else "")
            + (f"_{self.offset}" if self.offset else "")
        )
