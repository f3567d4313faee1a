"""Deletion of the objects that ``retention`` selected. Segments are listed before anything is deleted."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import takewhile

from pgarchive import holds, tails
from pgarchive.archive import Archive
from pgarchive.codec.codec import split_name
from pgarchive.contents import Contents
from pgarchive.errors import Refused
from pgarchive.expiry.retention import Deletion, garbage, sparing, without_held
from pgarchive.names import BACKUP_DIRECTORY, WAL_DIRECTORY, BackupName, Segment, is_segment

logger = logging.getLogger(__name__)


def unheld(archive: Archive, contents: Contents, deletion: Deletion, now: datetime | None = None) -> Deletion:
    """Return the part of the deletion that no running restore reads. Raises Unavailable."""
    return without_held(contents, deletion, holds.held(archive.store, now or datetime.now(UTC)))


def remove(archive: Archive, contents: Contents, deletion: Deletion, now: datetime | None = None) -> Deletion:
    """Carry out a deletion, except for what is held at the time ``now``. Return what was deleted.

    If the store protects a backup, its chain and its WAL stay too. Refused is raised after all else is deleted. Also
    raises Unavailable; a retry deletes the rest.
    """
    wal = list(_wal_objects(archive, contents, deletion))
    refusal = None
    selected = deletion
    holds.delete_expired(archive.store, now or datetime.now(UTC))
    if deletion == Deletion():
        return deletion
    deletion = unheld(archive, contents, deletion, now)
    for name in selected.backups:
        try:
            if name in deletion.backups:  # neither held nor the parent of a protected one
                _remove_backup(archive, BackupName.parse(name))
                # That can take minutes, in which a restore may have begun.
                deletion = unheld(archive, contents, deletion, now)
        except Refused as error:
            refusal, deletion = error, sparing(contents, deletion, contents.by_name[name])
    if deletion != selected:
        wal = list(_wal_objects(archive, contents, deletion))
    # A store that keeps its backups keeps all their tails too, which are too many to list in vain.
    wal[:0] = _tail_objects(archive, contents, deletion)
    archive.store.delete(wal)
    if wal:
        logger.info("deleted %d WAL files", len(wal))
    if refusal:
        raise refusal
    return deletion


def _remove_backup(archive: Archive, name: BackupName) -> None:
    files = [stored.name for stored in archive.store.tree(name.directory)]
    # Delete the sentinel first, so that an error never leaves a partial backup listed.
    archive.store.delete([name.sentinel])
    archive.store.delete(files)
    logger.info("deleted %s", name)


def _tail_objects(archive: Archive, contents: Contents, deletion: Deletion) -> Iterator[str]:
    """Yield the tails of the deleted segments, and those that count only after one of them."""
    gone = set(deletion.segments)
    followers = {str(segment.plus(1)) for segment in gone if segment.plus(1) not in gone}
    last = max(followers, default="")
    for piece in takewhile(lambda piece: piece.segment <= last, tails.listed(archive.store)) if gone else ():
        if piece.segment in followers or Segment.parse(piece.segment, contents.segment_size) in gone:
            yield piece.name


def _wal_objects(archive: Archive, contents: Contents, deletion: Deletion) -> Iterator[str]:
    """Yield the objects of the deleted segments, including partial segments and backup history files."""
    gone = set(deletion.segments)
    last = max(gone).plus(1) if gone else None
    keeps_none = gone.issuperset(contents.segments) and set(deletion.backups).issuperset(contents.by_name)
    for stored in archive.store.tree(WAL_DIRECTORY) if last else ():
        name, _ = split_name(stored.name.removeprefix(f"{WAL_DIRECTORY}/"))
        try:
            segment = Segment.parse(name[:24], contents.segment_size)
        except ValueError:
            continue
        if last and segment > last and not keeps_none:
            return
        # A complete segment that is not in the snapshot arrived later and may be needed.
        is_incomplete = not is_segment(name) and segment not in contents.segments
        if segment in gone or (is_incomplete and (keeps_none or segment.plus(-1) in gone)):
            yield stored.name


def remove_garbage(archive: Archive, contents: Contents) -> None:
    """Delete the remains of unfinished backups. Raises Unavailable."""
    # A backup whose sentinel is damaged or lost may still be repaired.
    parents = {backup.parent.name for backup in contents.backups if backup.parent}
    known = {*contents.by_name, *contents.unreadable, *parents}
    names = [one.removeprefix(f"{BACKUP_DIRECTORY}/") for one in archive.store.listing(BACKUP_DIRECTORY).directories]
    if known.issuperset(names):
        return
    newest = {}
    for name in names:
        if times := [stored.modified for stored in archive.store.tree(f"{BACKUP_DIRECTORY}/{name}")]:
            newest[name] = max(times)
    for name in garbage(newest, known):
        archive.store.delete([stored.name for stored in archive.store.tree(f"{BACKUP_DIRECTORY}/{name}")])
        logger.info("deleted the unfinished %s", name)
