"""A snapshot of an archive's contents.

Pure. Recovery reads a timeline's segments in order and stops at the first missing one. The WAL is therefore described
as runs: sequences of segments without a gap.
"""

from __future__ import annotations

import contextlib
from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property

from pgarchive.history import Generation, History
from pgarchive.locate import periods
from pgarchive.names import SEGMENT_SIZE, BackupName, Segment, Timeline, history_file, is_wal_file
from pgarchive.segment_index import SegmentIndex
from pgarchive.sentinel import Backup
from pgjobs.server_versions import SOUND_INCREMENTS, ServerVersion

SEGMENT_SIZES = tuple(1 << power for power in range(20, 31))
"""Bytes that ``initdb --wal-segsize`` allows: 1 MB to 1 GB."""
RELATED = 100
"""A promotion skips fewer timelines than this. Unrelated data begins much further away."""


@dataclass(frozen=True)
class Tail:
    """The first ``length`` bytes of an incomplete segment. They have all WAL that was written before ``covers``."""

    length: int
    covers: datetime

    def completes(self, backup: Backup, segment: Segment) -> bool:
        """True if it has the end of the backup. The length alone does not tell, because the last page may grow."""
        return backup.finish_lsn <= segment.start + self.length and backup.finished <= self.covers


@dataclass(frozen=True)
class Run:
    """Consecutive segments, with all commits up to the time ``reaches``.

    ``missing`` is the segment that recovery would need next, and ``tail`` is what the archive has of it.
    """

    first: Segment
    last: Segment
    missing: Segment
    reaches: datetime
    tail: Tail | None = None

    @property
    def ends(self) -> datetime:
        return max(self.reaches, self.tail.covers) if self.tail else self.reaches

    @property
    def end_lsn(self) -> int:
        return self.last.end + (self.tail.length if self.tail else 0)

    @property
    def numbers(self) -> range:
        """The numbers of its segments, including the tail."""
        return range(self.first.number, self.missing.number + bool(self.tail))


@dataclass(frozen=True)
class Branch:
    """A generation's backups, oldest first, and the latest timeline that is related to them.

    A generation has several branches if a cluster was cloned from the same source again, under the same prefix.
    """

    generation: Generation
    timeline: Timeline
    backups: tuple[Backup, ...]


@dataclass(frozen=True, order=True)
class ProofAttempt:
    """The last attempt to prove the backup that was finished at ``backup``. ``stored`` is by the store's clock."""

    stored: datetime
    backup: datetime
    passed: bool


@dataclass(frozen=True)
class Contents:
    """``segments`` maps complete segments to their upload time. ``timelines`` are those with a history file.

    ``segment_size`` is in bytes; see ``segment_size_of``. ``major`` is the version whose directory this is, or 0.
    ``tails`` are by the name of their segment. :mod:`pgarchive.survey` completes the fields after them.
    """

    backups: tuple[Backup, ...]
    segments: Mapping[Segment, datetime] = field(default_factory=dict)
    timelines: Mapping[int, Timeline] = field(default_factory=dict)
    segment_size: int = SEGMENT_SIZE
    major: int = 0
    history: History = field(default_factory=History)
    tails: Mapping[str, Tail] = field(default_factory=dict)
    unreadable: Mapping[str, str] = field(default_factory=dict)
    """The problem of each WAL file or sentinel that cannot be read, by the name of the file or the backup."""
    empty: frozenset[Segment] = frozenset()
    """The segments whose object has no bytes. A store refuses to read a range of such an object."""
    flaws: Mapping[str, str] = field(default_factory=dict)
    """The problem of each backup that cannot be restored."""
    doubts: Mapping[str, str] = field(default_factory=dict)
    """The problem of each backup whose data is corrupt. It is still better than none."""
    damaged: frozenset[str] = frozenset()
    """Those of the backups in doubt whose download has failed. They are in no recovery window."""
    denied: frozenset[str] = frozenset()
    """Those of the problems above that are the store's refusals, and no damage."""
    frozen: frozenset[str] = frozenset()
    """The backups whose flaw is their storage class. The user can retrieve them."""
    earlier_key: frozenset[str] = frozenset()
    """The backups that only an earlier key reads."""
    last_proof: ProofAttempt | None = None
    """The latest attempt among all backups."""
    of_walg: frozenset[str] = frozenset()
    """The backups that WAL-G is known to have taken. It finds changed blocks without PostgreSQL's WAL summaries."""
    ends: Mapping[Segment, datetime] = field(default_factory=dict)
    """The time that each run reaches, by its ``missing`` segment. Without it, the last upload is an upper bound."""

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
        """Return the backups needed to restore this one, the full backup first; None if one is missing or flawed."""
        return None if self.flaw_of(backup) else self.links(backup)

    def flaw_of(self, backup: Backup) -> str:
        """Return why the backup's chain cannot be restored, or ''."""
        links = self.links(backup)
        if gone := links[0].parent:
            return self.unreadable.get(gone.name, f"the archive lacks {gone.name}, on which {backup.name} is based")
        return next((self.flaws[link.name] for link in links if link.name in self.flaws), "")

    def doubt_of(self, backup: Backup) -> str:
        """Return why the data in the backup's chain is in doubt, or ''."""
        return self.corruption_of(backup) or self.distrust_of(backup)

    def corruption_of(self, backup: Backup) -> str:
        """Return the corruption that was found in the backup's chain, or ''."""
        return next((self.doubts[link.name] for link in self.links(backup) if link.name in self.doubts), "")

    def distrust_of(self, backup: Backup) -> str:
        """Return why an increment in the backup's chain may lack changes, or ''. No checksum or proof shows that."""
        links = self.links(backup)
        for length, link in enumerate(links, 1):
            if not link.parent or link.name in self.of_walg:
                continue
            if defect := increment_defect(min(one.server_version for one in links[:length])):
                return f"{link.name} is not trusted: {defect}"
        return ""

    def is_damaged(self, backup: Backup) -> bool:
        """True if a download has found damage in the backup's chain."""
        return any(link.name in self.damaged for link in self.links(backup))

    def links(self, backup: Backup) -> tuple[Backup, ...]:
        """Return as much of the chain as is listed, oldest first."""
        links = {backup.name: backup}
        while (parent := backup.parent) and parent.name in self.by_name and parent.name not in links:
            backup = links[parent.name] = self.by_name[parent.name]
        return tuple(reversed(links.values()))

    @property
    def damaged_sentinels(self) -> Sequence[str]:
        """The problems of the backups that are not listed because their sentinel cannot be read."""
        return [problem for name, problem in self.unreadable.items() if not is_wal_file(name)]

    def runs(self, timeline: Timeline) -> Sequence[Run]:
        """The segments that recovery along this timeline can read, in order."""
        size, bounds = self.segment_size, list[list[int]]()
        unreadable = self._numbers_on(timeline, self.unreadable)
        for span in timeline.spans(size):
            for number in self.index.numbers(*span):
                if number in unreadable:
                    continue
                if bounds and bounds[-1][1] + 1 == number:
                    bounds[-1][1] = number
                else:
                    bounds.append([number, number])
        edges = ([timeline.segment(number, size) for number in (first, last, last + 1)] for first, last in bounds)
        return [
            Run(first, last, after, self.ends.get(after, self.segments[last]), self.tails.get(str(after)))
            for first, last, after in edges
        ]

    def is_cut_off(self, timeline: Timeline, run: Run) -> bool:
        """True if the archive has later WAL of this timeline, to which recovery cannot get from the run."""
        after = run.missing.number
        spans = timeline.spans(self.segment_size)
        return (
            any(self.index.numbers(number, max(first, after), end) for number, first, end in spans)
            or any(number > after for number in self._numbers_on(timeline, self.tails))
            or any(number >= after for number in self._numbers_on(timeline, self.unreadable))
        )

    def up_to(self, timeline: int) -> Contents:
        """Return the contents without the backups and the history files of later timelines."""
        backups = tuple(backup for backup in self.backups if backup.timeline <= timeline)
        timelines = {number: one for number, one in self.timelines.items() if number <= timeline}
        return replace(self, backups=backups, timelines=timelines)

    def lost_history(self, timeline: Timeline, after: Backup) -> str:
        """Return the history file without which recovery cannot follow a promotion after that backup, or ''."""
        named = {int(name[:8], 16) for name in (*self.tails, *self.unreadable) if is_wal_file(name)}
        known = {backup.timeline for backup in self.backups if backup.finished < after.finished}
        known.update(*(one.numbers for one in self.timelines.values()))
        for number in range(timeline.number + RELATED, timeline.number, -1):
            if number not in known and (number in named or self.index.numbers(number, 0, None)):
                return history_file(number)
        return ""

    def _numbers_on(self, timeline: Timeline, names: Iterable[str]) -> set[int]:
        """Return the numbers of those files that are segments which recovery along this timeline reads."""
        found = set()
        for name in names:
            with contextlib.suppress(ValueError):
                segment = Segment.parse(name, self.segment_size)
                if segment == timeline.segment(segment.number, self.segment_size):
                    found.add(segment.number)
        return found

    def run_of(self, backup: Backup, runs: Sequence[Run]) -> Run | None:
        """The run that makes this backup consistent. None when a segment that it needs is missing."""
        first, last = (
            backup.start_lsn // self.segment_size,
            max(backup.start_lsn, backup.finish_lsn - 1) // self.segment_size,
        )
        position = bisect_right(runs, first, key=lambda run: run.first.number) - 1
        if position < 0:
            return None
        run = runs[position]
        return run if run.last.number >= last or (run.tail and run.tail.completes(backup, run.missing)) else None

    def ends_in_tail(self, backup: Backup, runs: Sequence[Run]) -> bool:
        """True if only a recovery that reads tails makes this backup consistent."""
        run = self.run_of(backup, runs)
        return run is not None and backup.finish_lsn > run.last.end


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


def increment_defect(server_version: int) -> str:
    """Return why no chain with increments may contain a backup of this version, or ''."""
    version = ServerVersion.from_number(server_version)
    fixed = version.first_with(SOUND_INCREMENTS)
    if fixed is None or version >= fixed:
        return ""
    return f"incremental backups of PostgreSQL {version} can lack changes, which {fixed} fixes"
