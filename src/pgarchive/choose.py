"""Which backups lead to a moment, or why none does, and what the nearest possible moment is.

Pure. A backup leads to a moment when it was finished before it (by the times inside the archive; the store's own times
change when a bucket is copied), when its whole chain is there, when the wanted timeline passes its end, and when no
WAL segment is missing in between. An impossible target is refused here, before anything is fetched: PostgreSQL would
notice it after hours.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from pgarchive.contents import Contents, Run
from pgarchive.names import Timeline, format_lsn
from pgarchive.sentinel import Backup


@dataclass(frozen=True)
class Target:
    """Where recovery shall end. Without ``time``, ``lsn`` and ``immediate``: at the end of the archived WAL.

    ``timeline``: its number, None for the newest. ``immediate``: as soon as the backup is consistent. For a restore
    point (``name``) or a ``transaction`` the choice needs its position in ``lsn``, which ``target_search`` looks
    up. ``inclusive``: whether what happened exactly there is still part of the result.
    """

    time: datetime | None = None
    lsn: int | None = None
    name: str = ""
    transaction: int | None = None
    immediate: bool = False
    timeline: int | None = None
    inclusive: bool = True

    @property
    def is_limited(self) -> bool:
        """Whether recovery shall end before the end of the archived WAL."""
        return self.time is not None or self.lsn is not None or self.immediate

    def __str__(self) -> str:
        place = f" on timeline {self.timeline}" if self.timeline else ""
        if self.time is not None:
            return f"{self.time.astimezone(UTC).isoformat(sep=' ')}{place}"
        if self.name:
            return f"restore point {self.name}{place}"
        if self.transaction is not None:
            return f"transaction {self.transaction}{place}"
        if self.lsn is not None:
            return f"position {format_lsn(self.lsn)}{place}"
        return ("the end of a backup" if self.immediate else "the end of the archive") + place


@dataclass(frozen=True)
class Choice:
    """``chain``: the backups to restore, the full one first. ``timeline``: the one that recovery has to follow."""

    chain: tuple[Backup, ...]
    timeline: Timeline
    wal_size: int = 0
    """Estimated bytes of WAL to replay; 0 if unknown."""


@dataclass(frozen=True)
class Impossible:
    """``nearest`` is the closest target that is possible, None when the archive can restore nothing."""

    reason: str
    nearest: Target | None = None


@dataclass(frozen=True)
class Window:
    """Any moment from ``start`` to ``end`` can be restored, on the timeline that was asked for.

    ``backup`` is the oldest one that leads there. ``start_lsn`` and ``end_lsn`` are the same limits as positions.
    """

    start: datetime
    end: datetime
    start_lsn: int
    end_lsn: int
    backup: str


def choose(contents: Contents, target: Target) -> Choice | Impossible:
    """The newest backup that leads to the target, with its chain.

    A time may lie in an earlier history than the newest one, of data that were exchanged since.
    """
    if not contents.backups:
        return Impossible("the archive has no backup")
    if target.timeline not in (None, 1, *contents.timelines, *(backup.timeline for backup in contents.backups)):
        return Impossible(f"the archive knows no timeline {target.timeline}", _nearest(contents, Target()))
    timelines = contents.histories if target.time is not None else (contents.newest_timeline,)
    if target.timeline is not None:
        timelines = (contents.timeline(target.timeline),)
    choices = (_on(contents, timeline, target) for timeline in timelines)
    found = next((choice for choice in choices if choice is not None), None)
    return found or Impossible(_reason(contents, timelines[0], target), _nearest(contents, target))


def _on(contents: Contents, timeline: Timeline, target: Target) -> Choice | None:
    runs = contents.runs(timeline)
    for backup in sorted(contents.backups, key=lambda backup: (backup.finish_lsn, backup.finished), reverse=True):
        chain = contents.chain(backup)
        run = contents.run_of(backup, runs)
        if not chain or run is None or not timeline.includes(backup.timeline, backup.finish_lsn):
            continue
        # To the end means past no gap: what was committed after it would be missing without a word.
        if _leads(backup, run, target) and (target.is_limited or run == runs[-1]):
            return Choice(chain, timeline)
    return None


def _leads(backup: Backup, run: Run, target: Target) -> bool:
    if target.time is not None:
        return backup.finished <= target.time <= run.ends
    if target.lsn is not None:
        return backup.finish_lsn <= target.lsn < run.last.end
    return True


def windows(contents: Contents, timeline: Timeline) -> Sequence[Window]:
    """All moments that can be restored, oldest first. Between two windows lies a gap in the WAL."""
    runs = contents.runs(timeline)
    found: dict[Run, Window] = {}
    for backup in sorted(contents.backups, key=lambda backup: backup.finish_lsn):
        run = contents.run_of(backup, runs)
        if (
            run
            and run not in found
            and contents.chain(backup)
            and timeline.includes(backup.timeline, backup.finish_lsn)
        ):
            end = max(run.ends, backup.finished)
            found[run] = Window(backup.finished, end, backup.finish_lsn, run.last.end, backup.name)
    return tuple(found.values())


def all_windows(contents: Contents) -> Sequence[Window]:
    """Those of all histories, oldest first. Where two have the same moment, the one counts that was written last, as in
    :func:`choose`."""
    found: list[Window] = []
    for timeline in contents.histories:
        parts = (_beside(window, found) for window in windows(contents, timeline))
        found += [part for part in parts if part.start <= part.end]
    return tuple(sorted(found, key=lambda window: window.start))


def _beside(window: Window, others: Sequence[Window]) -> Window:
    """What is left of it; nothing when it ends before it starts."""
    start = max((other.end for other in others if other.start <= window.start <= other.end), default=window.start)
    end = min((other.start for other in others if other.start <= window.end <= other.end), default=window.end)
    return replace(window, start=start, end=end)


def _reason(contents: Contents, timeline: Timeline, target: Target) -> str:
    possible = windows(contents, timeline)
    if not possible:
        return f"no backup on timeline {timeline.number} has all its WAL and all backups that it is based on"
    if _before(target, possible[0]):
        return f"no backup was finished before {target}"
    reached = [window for window in possible if not _before(target, window)][-1]
    missing = timeline.segment(reached.end_lsn // contents.segment_size, contents.segment_size)
    return f"the archive lacks the WAL file {missing}, which is needed to get to {target}"


def _before(target: Target, window: Window) -> bool:
    if target.time is not None:
        return target.time < window.start
    return target.lsn is not None and target.lsn < window.start_lsn


def _nearest(contents: Contents, target: Target) -> Target | None:
    """The limit of a window that is closest to the target; on the newest timeline when the wanted one has none."""
    number = target.timeline
    possible = windows(contents, contents.timeline(number)) if number is not None else ()
    if not possible:
        number, possible = None, windows(contents, contents.newest_timeline)
    if number is None and target.time is not None:
        possible = all_windows(contents)
    if not possible:
        return None
    if target.time is not None:
        wanted = target.time
        times = [moment for window in possible for moment in (window.start, window.end)]
        return Target(time=min(times, key=lambda moment: abs(moment - wanted)), timeline=number)
    if target.lsn is not None:
        position = target.lsn
        limits = [limit for window in possible for limit in (window.start_lsn, window.end_lsn - 1)]
        return Target(lsn=min(limits, key=lambda limit: abs(limit - position)), timeline=number)
    return Target(timeline=number)
