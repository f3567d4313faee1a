"""Retention: which backups and WAL files may be deleted, and in which order.

Pure. These invariants hold for every policy:

* a backup that stays keeps its whole chain, and the WAL from its start on, along every timeline that begins after it;
* a permanent backup stays, with its chain; if it is older than all others it keeps only the WAL up to its own end;
* a backup that cannot be restored does not count as one of those to keep;
* sentinels are deleted before their backup's files, increments before their parents, and WAL last. An interrupted
  deletion leaves complete backups and garbage, never a listed partial backup.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from pgarchive.contents import Contents
from pgarchive.names import BackupName, Segment, Timeline
from pgarchive.segment_index import SegmentIndex
from pgarchive.sentinel import Backup


@dataclass(frozen=True)
class Policy:
    """Keep at least ``backups`` restorable backups, and point-in-time recovery for the last ``window``.

    The Zalando operator uses ``BACKUP_NUM_TO_RETAIN`` for both, with a minimum of 2 (spec instance 1.13).
    """

    backups: int
    window: timedelta

    @classmethod
    def of_number_to_retain(cls, number: int) -> Policy:
        return cls(max(2, number), timedelta(days=max(2, number)))


@dataclass(frozen=True)
class Deletion:
    """Objects to delete, in this order: ``backups`` by name, then ``segments``."""

    backups: tuple[str, ...] = ()
    segments: tuple[Segment, ...] = ()


def expire(contents: Contents, policy: Policy, now: datetime, proved: Collection[str] = ()) -> Deletion:
    """Select what the policy no longer needs. Nothing expires until a backup predates the window.

    ``contents`` is surveyed. A backup in doubt does not count. While one of those to keep is in doubt, untested ones
    may have the same damage, so the newest of the ``proved`` backups stays too.

    The window ends no later than the store's timestamp of the newest WAL, so a fast local clock expires nothing early.
    """
    counted = _counted(contents)
    anchor = _anchor(counted, policy, store_time(contents, now))
    if anchor is None:
        return Deletion()
    since = anchor.finished
    if any(backup.name in contents.doubts and backup.finished >= since for backup in contents.backups):
        since = min(since, next((backup.finished for backup in counted if backup.name in proved), since))
    return keep(contents, [backup for backup in contents.backups if backup.finished >= since])


def _counted(contents: Contents) -> Sequence[Backup]:
    # Otherwise, nothing would expire in a bucket that freezes backups before the end of the window.
    flaws = {name: flaw for name, flaw in contents.flaws.items() if name not in contents.frozen}
    return [backup for backup in restorable(replace(contents, flaws=flaws)) if not contents.doubt_of(backup)]


def _anchor(counted: Sequence[Backup], policy: Policy, now: datetime) -> Backup | None:
    """Return the oldest backup that the policy needs, or None if the backups do not fulfill it yet."""
    return next((backup for backup in counted[policy.backups - 1 :] if backup.finished <= now - policy.window), None)


def expire_earlier(earlier: Contents, current: Contents, policy: Policy, now: datetime) -> Deletion:
    """Select all of an earlier major version but its permanent backups, once ``current`` alone fulfills the policy.

    Nothing expires while a current backup is in doubt, or if the earlier version has written within the window.
    """
    now = store_time(current, now)
    written = [*earlier.segments.values(), *(backup.finished for backup in earlier.backups)]
    if current.doubts or not _anchor(_counted(current), policy, now) or max(written, default=now) > now - policy.window:
        return Deletion()
    return _all_except(earlier, ())


def store_time(contents: Contents, now: datetime) -> datetime:
    """Return a time that has passed by both the local clock and the store's."""
    return min(now, max(contents.segments.values(), default=now))


def without_held(contents: Contents, deletion: Deletion, held: Collection[str]) -> Deletion:
    """Return the deletion without these backups, their chains and their WAL. A backup may be a predecessor's."""
    names = {*held, *_with_chains(contents, [one for one in contents.backups if one.name in held])}
    segments = deletion.segments
    for start in sorted(BackupName.parse(name).start for name in names):
        # A segment's name is its timeline in eight digits, and then its position.
        segments = tuple(one for one in segments if (name := str(one))[:8] < start[:8] or name[8:] < start[8:])
    return Deletion(tuple(name for name in deletion.backups if name not in names), segments)


def sparing(contents: Contents, deletion: Deletion, backup: Backup) -> Deletion:
    """Return the deletion without this backup, its chain and its WAL."""
    chain = _with_chains(contents, [backup])
    segments = tuple(one for one in deletion.segments if one.timeline < backup.timeline or one.end <= backup.start_lsn)
    return Deletion(tuple(name for name in deletion.backups if name not in chain), segments)


def remaining(contents: Contents, deletion: Deletion) -> Contents:
    """Return the contents after the deletion."""
    gone = set(deletion.segments)
    segments = SegmentIndex(entry for entry in contents.segments.items() if entry[0] not in gone)
    backups = tuple(backup for backup in contents.backups if backup.name not in deletion.backups)
    return replace(contents, backups=backups, segments=segments)


def restorable(contents: Contents) -> Sequence[Backup]:
    """Return the restorable, non-permanent backups of the current generation, newest first."""
    if contents.current_branch is None:
        return ()
    timeline = contents.current_branch.timeline
    runs = contents.runs(timeline)
    return sorted(
        (
            backup
            for backup in contents.current_branch.backups
            if not backup.permanent
            and contents.chain(backup)
            and contents.run_of(backup, runs)
            and timeline.includes(backup.timeline, backup.finish_lsn)
        ),
        key=lambda backup: backup.finished,
        reverse=True,
    )


def keep(contents: Contents, desired: Collection[Backup]) -> Deletion:
    """Select everything that neither these backups nor permanent ones need. If none is given, select nothing."""
    return _all_except(contents, desired) if desired else Deletion()


def _all_except(contents: Contents, desired: Collection[Backup]) -> Deletion:
    kept = _with_chains(contents, desired)
    pinned = _with_chains(contents, [backup for backup in contents.backups if backup.permanent])
    gone = [backup for backup in contents.backups if backup.name not in kept | pinned]
    gone.sort(key=lambda backup: (backup.parent.count if backup.parent else 0, backup.finished), reverse=True)
    return Deletion(
        tuple(backup.name for backup in gone),
        tuple(
            _unneeded(contents, [contents.by_name[name] for name in kept], [contents.by_name[name] for name in pinned])
        ),
    )


def _with_chains(contents: Contents, backups: Iterable[Backup]) -> set[str]:
    """Return the names of the backups and their ancestors, even for broken chains."""
    names: set[str] = set()
    for backup in backups:
        current: Backup | None = backup
        while current and current.name not in names:
            names.add(current.name)
            current = contents.by_name.get(current.parent.name) if current.parent else None
    return names


def _unneeded(contents: Contents, kept: Sequence[Backup], pinned: Sequence[Backup]) -> Iterable[Segment]:
    """Yield the segments that no retained backup needs.

    A segment is useful only to backups that start before it, on the same or an older timeline.
    """
    size = contents.segment_size
    starts: dict[int, int] = {}
    for backup in kept:
        first = _first_needed(contents, backup)
        starts[first.timeline] = min(first.number, starts.get(first.timeline, first.number))
    own = [(_first_needed(contents, backup), backup.finish_lsn // size) for backup in pinned]
    for segment in contents.index:
        if any(timeline <= segment.timeline and number <= segment.number for timeline, number in starts.items()):
            continue
        if not any(start.timeline <= segment.timeline and start.number <= segment.number <= end for start, end in own):
            yield segment


def _first_needed(contents: Contents, backup: Backup) -> Segment:
    """Return the segment in which the backup starts, or the one before, because a tail counts only after a segment."""
    first = Segment.at(backup.start_lsn, backup.timeline, contents.segment_size)
    if first in contents.segments or str(first) not in contents.tails:
        return first
    return contents.timelines.get(first.timeline, Timeline(first.timeline)).segment(first.number - 1, first.size)


def garbage(directories: Mapping[str, datetime], backups: Collection[str]) -> Sequence[str]:
    """Return the directories of unfinished backups. ``directories`` maps each to its newest timestamp.

    Those modified in the last day may still be in progress. The day is measured from the newest of the store's
    timestamps, because the local clock may be ahead.
    """
    end = max(directories.values(), default=None)
    return [
        name for name, newest in directories.items() if end and name not in backups and end - newest > timedelta(days=1)
    ]
