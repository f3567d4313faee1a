"""Turns the listings of an archive and its copy into the objects to copy, in their order.

Pure. Invariants:

* A sentinel follows its parent, its parts and its WAL. So an interrupted copy lists no partial backup.
* The latest data becomes restorable first.
* Nothing is copied that the copy's retention would delete. Only permanent backups may be older than its first chain.
* WAL is compared by name, because the same file has other bytes after each encryption.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from pgarchive.contents import Contents
from pgarchive.names import BackupName, Segment, is_history
from pgarchive.sentinel import Backup

OF_ONE_STORE = ("proof.json", "not-tested.txt", "damage.json")
"""Documents of a backup that describe the bytes in their own store."""


@dataclass(frozen=True)
class Side:
    """One store. ``backups`` has the size of each object in each backup's directory, also of unfinished ones."""

    contents: Contents
    backups: Mapping[str, Mapping[str, int]] = field(default_factory=dict)


def wanted_backups(first: Contents, copy: Side, expired: Collection[str] = ()) -> Sequence[Backup]:
    """Return the backups that the copy should have: the newest sound chain, and then the others, parents first.

    ``first`` is surveyed. ``expired`` are the backups that the copy's retention does not keep.
    """
    runs = {branch: first.runs(branch.timeline) for branch in first.branches}
    sound = [
        backup
        for branch in first.branches
        for backup in branch.backups
        if first.chain(backup) and not first.is_damaged(backup) and copy.contents.major in (0, backup.major)
        if first.run_of(backup, runs[branch])
    ]
    sound.sort(key=lambda backup: backup.finished)
    current = [backup for backup in sound if first.current_branch and backup in first.current_branch.backups]
    trusted = [backup for backup in current if not first.doubt_of(backup)]
    newest = (trusted or current or sound)[-1:]
    begun = [backup for backup in sound if copy.backups.get(backup.name)]
    times = [backup.finished for backup in (*copy.contents.backups, *begun) if not backup.permanent]
    since = min((*times, *(backup.finished for backup in newest)), default=None)
    others = [backup for backup in sound if backup in begun or backup.permanent or (since and backup.finished >= since)]
    kept = [backup for backup in others if backup.name not in expired]
    return tuple({link.name: link for backup in (*newest, *kept) for link in first.links(backup)}.values())


def missing_objects(first: Side, copy: Side, wanted: Sequence[Backup], wal: Mapping[str, str]) -> Sequence[str]:
    """Return the names of the objects to copy.

    ``wal`` maps the objects of WAL and tails that the copy lacks to the names of their files.
    """
    ordered = sorted(wal, key=lambda name: (wal[name], name))
    kept = [backup for backup in (*wanted, *copy.contents.backups) if not backup.permanent]
    newest = max(wanted, key=lambda backup: backup.finished, default=None)
    found = [name for name in ordered if is_history(wal[name])]
    files = [name for name in ordered if not is_history(wal[name])]
    if not first.contents.backups and not kept:
        # A successor's WAL continues the backups of its predecessor.
        return [*found, *files]
    found += _after(files, wal, [newest] if newest else [])
    for backup in wanted:
        last = Segment.at(max(backup.start_lsn, backup.finish_lsn - 1), backup.timeline, first.contents.segment_size)
        found += (name for name in _after(files, wal, [backup]) if wal[name][8:24] <= str(last)[8:])
        found += _of_backup(backup, first, copy)
    found += _after(files, wal, kept)
    return tuple(dict.fromkeys(found))


def _after(objects: Iterable[str], wal: Mapping[str, str], backups: Iterable[Backup]) -> Iterator[str]:
    """Yield the objects that a recovery from one of the backups can read. A name is a timeline and a position."""
    starts: dict[str, str] = {}
    for start in sorted(BackupName.parse(backup.name).start for backup in backups):
        starts.setdefault(start[:8], start[8:])
    for name in objects:
        if any(wal[name][:8] >= timeline and wal[name][8:24] >= position for timeline, position in starts.items()):
            yield name


def _of_backup(backup: Backup, first: Side, copy: Side) -> Iterator[str]:
    listed, present = copy.contents.by_name.get(backup.name), copy.backups.get(backup.name, {})
    if listed and listed.finished != backup.finished:
        # A standby can take two backups with one name.
        return
    for name, size in first.backups.get(backup.name, {}).items():
        is_left_over = not listed and present.get(name) != size
        if (name not in present or is_left_over) and not name.endswith(OF_ONE_STORE):
            yield name
    if not listed:
        yield BackupName.parse(backup.name).sentinel
