"""A snapshot of an archive's contents.

Pure. Recovery reads a timeline's segments in order and stops at the first missing one. The WAL is therefore described
as runs: sequences of segments without a gap.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property

from pgarchive.history import Generation, History
from pgarchive.locate import periods
from pgarchive.names import SEGMENT_SIZE, BackupName, Segment, Timeline
from pgarchive.segment_index import SegmentIndex
from pgarchive.sentinel import Backup

SEGMENT_SIZES = tuple(1 << power for power in range(20, 31))
"""Bytes that ``initdb --wal-segsize`` allows: 1 MB to 1 GB."""


@dataclass(frozen=True)
class Tail:
    """The first ``length`` bytes of an incomplete segment. They have all WAL that was written before ``covers``."""

    length: int
    covers: datetime


@dataclass(frozen=True)
class Run:
    """Consecutive segments. ``stored`` is when ``last`` was uploaded, an upper bound for its records.

    ``tail`` is what the archive has of the next segment.
    """

    first: Segment
    last: Segment
    stored: datetime
    tail: Tail | None = None

    @property
    def ends(self) -> datetime:
        return max(self.stored, self.tail.covers) if self.tail else self.stored

    @property
    def end_lsn(self) -> int:
        return self.last.end + (self.tail.length if self.tail else 0)

    @property
    def missing(self) -> Segment:
        """The segment that recovery would need next."""
        return self.last.plus(1)


@dataclass(frozen=True)
class Branch:
    """A generation's backups, oldest first, and the latest timeline that is related to them.

    A generation has several branches if a cluster was cloned from the same source again, under the same prefix.
    """

    generation: Generation
    timeline: Timeline
    backups: tuple[Backup, ...]


@dataclass(frozen=True)
class Contents:
    """``segments`` maps complete segments to their upload time. ``timelines`` are those with a history file.

    ``segment_size`` is in bytes; see ``segment_size_of``. ``major`` is the version whose directory this is, or 0.
    ``tails`` are by the name of their segment.
    """

    backups: tuple[Backup, ...]
    segments: Mapping[Segment, datetime] = field(default_factory=dict)
    timelines: Mapping[int, Timeline] = field(default_factory=dict)
    segment_size: int = SEGMENT_SIZE
    major: int = 0
    history: History = field(default_factory=History)
    tails: Mapping[str, Tail] = field(default_factory=dict)

    @cached_property
    def index(self) -> SegmentIndex:
        return self.segments if isinstance(self.segments, SegmentIndex) else SegmentIndex(self.segments.items())

    @cached_property
    def by_name(self) -> Mapping[str, Backup]:
        return {backup.name: backup for backup in self.backups}

    @cached_property
    def latest_timelines(self) -> tuple[Timeline, ...]:
        """The latest of each set of related timelines, highest first. New data starts a set of its own."""
        found: list[Timeline] = []
        for number in sorted({*self.timelines, *(backup.timeline for backup in self.backups)} or {1}, reverse=True):
            timeline = self.timeline(number)
            if not any(timeline.numbers & other.numbers for other in found):
                found.append(timeline)
        return tuple(found)

    @cached_property
    def branches(self) -> tuple[Branch, ...]:
        """The backups by generation and timeline, in the order of their first backup."""
        found = []
        for timeline in self.latest_timelines:
            related = [one for one in self.backups if self.timeline(one.timeline).numbers & timeline.numbers]
            # WAL-E stores no identifier. Its backups belong to the data that was backed up next.
            known = next((str(backup.system_identifier) for backup in related if backup.system_identifier), "")
            grouped: dict[str, list[Backup]] = {}
            for backup in related:
                identifier = str(backup.system_identifier or known or related[0].finished.isoformat())
                grouped.setdefault(identifier, []).append(backup)
            found += [Branch(Generation(key, own[-1].major), timeline, tuple(own)) for key, own in grouped.items()]
        return tuple(sorted(found, key=lambda branch: branch.backups[0].finished))

    def branches_of(self, generation: Generation) -> Sequence[Branch]:
        """Return the generation's branches, oldest first; none if it has no backup here."""
        return [branch for branch in self.branches if branch.generation.identifier == generation.identifier]

    @cached_property
    def current_branch(self) -> Branch | None:
        """The branch of the last generation that wrote to this directory. None if that one has no backup yet."""
        for period in reversed(periods(self.history)):
            if branches := self.branches_of(period.generation):
                return branches[-1]
            if self.major in (0, period.generation.major):
                break
        return None

    @property
    def newest_timeline(self) -> Timeline:
        """The timeline of :attr:`current_branch`, or else the highest one."""
        return self.current_branch.timeline if self.current_branch else self.latest_timelines[0]

    def timeline(self, number: int) -> Timeline:
        """Return the timeline with its ancestors, if the archive has its history file."""
        return self.timelines.get(number, Timeline(number))

    def chain(self, backup: Backup) -> tuple[Backup, ...] | None:
        """Return the backups needed to restore this one, the full backup first; None if one is missing."""
        chain = [backup]
        while parent := chain[0].parent:
            known = self.by_name.get(parent.name)
            if known is None or known in chain:
                return None
            chain.insert(0, known)
        return tuple(chain)

    def runs(self, timeline: Timeline) -> Sequence[Run]:
        """The segments that recovery along this timeline can read, in order."""
        size, bounds = self.segment_size, list[list[int]]()
        for span in timeline.spans(size):
            for number in self.index.numbers(*span):
                if bounds and bounds[-1][1] + 1 == number:
                    bounds[-1][1] = number
                else:
                    bounds.append([number, number])
        ends = ([timeline.segment(number, size) for number in (first, last, last + 1)] for first, last in bounds)
        return [Run(first, last, self.segments[last], self.tails.get(str(after))) for first, last, after in ends]

    def run_of(self, backup: Backup, runs: Sequence[Run]) -> Run | None:
        """The run that makes this backup consistent. None when a segment that it needs is missing."""
        first, last = (
            backup.start_lsn // self.segment_size,
            max(backup.start_lsn, backup.finish_lsn - 1) // self.segment_size,
        )
        position = bisect_right(runs, first, key=lambda run: run.first.number) - 1
        return runs[position] if position >= 0 and runs[position].last.number >= last else None


def segment_size_of(backups: Sequence[Backup]) -> int:
    """Infer the segment size in bytes from the names and start LSNs of the backups.

    Several sizes match a start in the first segment of a 4 GB range. The default size is then preferred.
    """
    possible = [
        size
        for size in SEGMENT_SIZES
        if all(
            str(Segment.at(backup.start_lsn, backup.timeline, size)) == BackupName.parse(backup.name).start
            for backup in backups
        )
    ]
    return SEGMENT_SIZE if SEGMENT_SIZE in possible or not possible else possible[0]
