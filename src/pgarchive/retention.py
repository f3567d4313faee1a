"""Which backups and WAL files may go, and in which order.

Pure. Invariants, whatever is asked for:

* a backup that stays keeps its whole chain, and the WAL from its start on, along every timeline that begins after it;
* a permanent backup stays, with its chain; if it is older than all others it keeps only the WAL up to its own end;
* a backup that cannot be restored does not count as one of those to keep;
* sentinels go before the files of their backups, increments before what they are based on, and WAL goes last. An
  interrupted deletion leaves whole backups and rubbish, never half a backup that a list shows.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from pgarchive.contents import Contents
from pgarchive.names import Segment
from pgarchive.sentinel import Backup


@dataclass(frozen=True)
class Policy:
    """At least ``backups`` restorable backups stay, and every moment of the last ``window`` stays restorable.

    The reference reads ``BACKUP_NUM_TO_RETAIN`` as both, at least 2 (spec instance 1.13).
    """

    backups: int
    window: timedelta

    @classmethod
    def of_number_to_retain(cls, number: int) -> Policy:
        return cls(max(2, number), timedelta(days=max(2, number)))


@dataclass(frozen=True)
class Deletion:
    """What goes, in this order: ``backups`` by name, then ``segments``."""

    backups: tuple[str, ...] = ()
    segments: tuple[Segment, ...] = ()


def expire(contents: Contents, policy: Policy, now: datetime, unsound: Collection[str] = ()) -> Deletion:
    """What the policy does not need any more. Nothing while no backup is old enough to reach the window's start.

    ``unsound``: names of backups that somebody tried to restore in vain (``pgarchive.proof``). They do not count.

    The window ends with the newest WAL, whose time is the store's. A clock that is ahead here makes no backup older.
    """
    start = min(now, max(contents.segments.values(), default=now)) - policy.window
    counted = [backup for backup in restorable(contents) if backup.name not in unsound]
    anchor = next((backup for backup in counted[policy.backups - 1 :] if backup.finished <= start), None)
    if anchor is None:
        return Deletion()
    return keep(contents, [backup for backup in contents.backups if backup.finished >= anchor.finished])


def restorable(contents: Contents) -> Sequence[Backup]:
    """Backups that lead to the present, newest first, without permanent ones."""
    timeline = contents.newest_timeline
    runs = contents.runs(timeline)
    return sorted(
        (
            backup
            for backup in contents.backups
            if not backup.permanent
            and contents.chain(backup)
            and contents.run_of(backup, runs)
            and timeline.includes(backup.timeline, backup.finish_lsn)
        ),
        key=lambda backup: backup.finished,
        reverse=True,
    )


def keep(contents: Contents, wanted: Collection[Backup]) -> Deletion:
    """Delete all that is needed neither by these backups nor by permanent ones. Nothing when none is wanted."""
    if not wanted:
        return Deletion()
    kept = _with_chains(contents, wanted)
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
    """Their names and those of all backups that they are based on, also where a part of the chain is gone."""
    names: set[str] = set()
    for backup in backups:
        current: Backup | None = backup
        while current and current.name not in names:
            names.add(current.name)
            current = contents.by_name.get(current.parent.name) if current.parent else None
    return names


def _unneeded(contents: Contents, kept: Sequence[Backup], pinned: Sequence[Backup]) -> Iterable[Segment]:
    """Recovery only goes forward, in position and in timeline. So a segment is of use to backups that start before it,
    on its own timeline or an older one."""
    size = contents.segment_size
    starts: dict[int, int] = {}
    for backup in kept:
        number = backup.start_lsn // size
        starts[backup.timeline] = min(number, starts.get(backup.timeline, number))
    for segment in sorted(contents.segments):
        if any(timeline <= segment.timeline and number <= segment.number for timeline, number in starts.items()):
            continue
        if not any(
            backup.timeline <= segment.timeline
            and backup.start_lsn // size <= segment.number <= backup.finish_lsn // size
            for backup in pinned
        ):
            yield segment


def rubbish(directories: Mapping[str, datetime], backups: Collection[str]) -> Sequence[str]:
    """Folders of backups that never came to their end. ``directories`` has the newest time in each.

    Those of the last day may belong to a backup that is being made. The day ends with the newest of these times, which
    are the store's: the clock here may be ahead.
    """
    end = max(directories.values(), default=None)
    return [
        name for name, newest in directories.items() if end and name not in backups and end - newest > timedelta(days=1)
    ]
