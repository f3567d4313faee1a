"""Delete from an archive what ``retention`` found. An error of a list comes before the first deletion."""

from __future__ import annotations

import logging
from collections.abc import Iterator

from pgarchive.archive import Archive
from pgarchive.codec import split_name
from pgarchive.contents import Contents
from pgarchive.names import BACKUP_DIRECTORY, WAL_DIRECTORY, BackupName, Segment, is_segment
from pgarchive.retention import Deletion, rubbish

logger = logging.getLogger(__name__)


def remove(archive: Archive, contents: Contents, deletion: Deletion) -> None:
    """Raises Unavailable; the same call again deletes the rest."""
    wal = list(_wal_objects(archive, contents, deletion))
    for name in map(BackupName.parse, deletion.backups):
        files = [stored.name for stored in archive.store.tree(name.folder)]
        # Without it the rest is no backup, whatever is left after an error.
        archive.store.delete([name.sentinel])
        archive.store.delete(files)
        logger.info("deleted %s", name)
    archive.store.delete(wal)
    if wal:
        logger.info("deleted %d WAL files", len(wal))


def _wal_objects(archive: Archive, contents: Contents, deletion: Deletion) -> Iterator[str]:
    """The segments' objects, and what bears a segment's name: partial ones and labels of backups."""
    gone = set(deletion.segments)
    for stored in archive.store.tree(WAL_DIRECTORY) if gone else ():
        name, _ = split_name(stored.name.removeprefix(f"{WAL_DIRECTORY}/"))
        try:
            segment = Segment.parse(name[:24], contents.segment_size)
        except ValueError:
            continue
        # A whole segment that the look did not see has arrived since, and may be needed.
        left_over = not is_segment(name) and segment not in contents.segments and segment.plus(-1) in gone
        if segment in gone or left_over:
            yield stored.name


def remove_garbage(archive: Archive, contents: Contents) -> None:
    """What backups left that never came to their end. Raises Unavailable."""
    newest = {}
    for folder in archive.store.listing(BACKUP_DIRECTORY).directories:
        if times := [stored.modified for stored in archive.store.tree(folder)]:
            newest[folder.removeprefix(f"{BACKUP_DIRECTORY}/")] = max(times)
    for name in rubbish(newest, contents.by_name.keys()):
        archive.store.delete([stored.name for stored in archive.store.tree(f"{BACKUP_DIRECTORY}/{name}")])
        logger.info("deleted the unfinished %s", name)
