"""Selection of the backups for a recovery target, or of the nearest possible target.

Pure. A backup can reach a target if it finished before the target, its chain is complete, the target timeline contains
its end, and no WAL segment in between is missing. Finish times come from the backup's metadata, because object
timestamps change when a bucket is copied. An impossible target is rejected before anything is downloaded; PostgreSQL
would notice only after hours.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from pgarchive.contents import Contents, Run
from pgarchive.names import Timeline, format_lsn
from pgarchive.sentinel import Backup


@dataclass(frozen=True)
class Target:
    """A recovery target. Without ``time``, ``lsn`` or ``immediate``, it is the end of the archived WAL.

    ``timeline`` is None for the latest one. ``immediate`` stops as soon as the backup is consistent. A restore point
    (``name``) or ``transaction`` also needs ``lsn``, which ``target_search`` finds. ``inclusive`` stops just after the
    target instead of just before it.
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
        """True if recovery stops before the end of the archived WAL."""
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
    """A recovery window: any point in time from ``start`` to ``end`` can be restored.

    ``backup`` is its oldest backup. ``start_lsn`` and ``end_lsn`` are the same bounds as LSNs.
    """

    start: datetime
    end: datetime
    start_lsn: int
    end_lsn: int
    backup: str


def choose(contents: Contents, target: Target) -> Choice | Impossible:
    """Return the newest backup that can reach the target, with its chain.

    A target time may belong to an earlier history, from before the cluster's data was replaced. A history whose
    data was set aside at that time is used only if the target names its timeline.
    """
    if not contents.backups:
        return Impossible("the archive has no backup")
    if target.timeline not in (None, 1, *contents.timelines, *(backup.timeline for backup in contents.backups)):
        return Impossible(f"the archive knows no timeline {target.timeline}", _nearest(contents, Target()))
    timelines = contents.histories if target.time is not None else (contents.newest_timeline,)
    if target.timeline is not None:
        timelines = (contents.timeline(target.timeline),)
    choices = (_on(contents, timeline, target) for timeline in timelines if not _is_absent(contents, timeline, target))
    found = next((choice for choice in choices if choice is not None), None)
    return found or Impossible(_reason(contents, timelines[0], target), _nearest(contents, target))


def _is_absent(contents: Contents, timeline: Timeline, target: Target) -> bool:
    if target.time is None or target.timeline is not None:
        return False
    return any(absence.start < target.time < absence.end for absence in contents.absences_of(timeline))


def _on(contents: Contents, timeline: Timeline, target: Target) -> Choice | None:
    runs = contents.runs(timeline)
    for backup in sorted(contents.backups, key=lambda backup: (backup.finish_lsn, backup.finished), reverse=True):
        chain = contents.chain(backup)
        run = contents.run_of(backup, runs)
        if not chain or run is None or not timeline.includes(backup.timeline, backup.finish_lsn):
            continue
        # Recovery to the end must not stop at a gap, which would silently lose later commits.
        if _reaches(backup, run, target) and (target.is_limited or run == runs[-1]):
            return Choice(chain, timeline)
    return None


def _reaches(backup: Backup, run: Run, target: Target) -> bool:
    if target.time is not None:
        return backup.finished <= target.time <= run.ends
    if target.lsn is not None:
        return backup.finish_lsn <= target.lsn < run.last.end
    return True


def windows(contents: Contents, timeline: Timeline) -> Sequence[Window]:
    """Return the recovery windows, oldest first. Gaps in the WAL separate them."""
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
    """Return the windows of all histories, oldest first.

    Where they overlap, the most recently written history wins, as in :func:`choose`.
    """
    found: list[Window] = []
    for timeline in contents.histories:
        served = (part for window in windows(contents, timeline) for part in _served(contents, timeline, window))
        parts = (_beside(window, found) for window in served if window.start <= window.end)
        found += [part for part in parts if part.start <= part.end]
    return tuple(sorted(found, key=lambda window: window.start))


def _served(contents: Contents, timeline: Timeline, window: Window) -> Iterator[Window]:
    """Split a window at the absences of its history. A part may end before it starts."""
    for absence in contents.absences_of(timeline):
        yield replace(window, end=min(window.end, absence.start))
        window = replace(window, start=max(window.start, absence.end))
    yield window


def _beside(window: Window, others: Sequence[Window]) -> Window:
    """Trim the overlap with ``others``. If nothing remains, the result ends before it starts."""
    start = max((other.end for other in others if other.start <= window.start <= other.end), default=window.start)
    end = min((other.start for other in others if other.start <= window.end <= other.end), default=window.end)
    return replace(window, start=start, end=end)


def _reason(contents: Contents, timeline: Timeline, target: Target) -> str:
    if _is_absent(contents, timeline, target):
        return f"at {target}, the cluster had other data, which was rolled back later and has no backup for that time"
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
    """Return the window bound closest to the target, on the latest timeline if the requested one has none."""
    number = target.timeline
    possible = windows(contents, contents.timeline(number)) if number is not None else ()
    if not possible:
        number, possible = None, windows(contents, contents.newest_timeline)
    if number is None and target.time is not None:
        possible = all_windows(contents)
    if not possible:
        return None
    if target.time is not None:
        desired = target.time
        times = [timestamp for window in possible for timestamp in (window.start, window.end)]
        return Target(time=min(times, key=lambda timestamp: abs(timestamp - desired)), timeline=number)
    if target.lsn is not None:
        position = target.lsn
        limits = [limit for window in possible for limit in (window.start_lsn, window.end_lsn - 1)]
        return Target(lsn=min(limits, key=lambda limit: abs(limit - position)), timeline=number)
    return Target(timeline=number)
