"""Archiving on a standby.

If a primary fails, the WAL that it had not yet archived leaves a gap that no restore can cross. Its standbys have that
WAL, but with ``archive_mode = on`` they remove it at a checkpoint, at the latest during promotion. All members
therefore use ``archive_mode = always``, so that a standby keeps each file until it is acknowledged.

Invariant: a standby's file is acknowledged once it is in the archive, whichever member uploaded it. The standby uploads
a file itself if it is still missing after a minute: the primary is down or cannot reach the store. It uploads at once
after a promotion, and when a backup of a standby cluster waits.

There are two exceptions: WAL is dropped while the archive has no backup, and ``pg_basebackup`` acknowledges the
segments that it copies. In a standby cluster, no primary archives them either. ``recall_wal`` makes up for both when a
backup needs these segments.

The price is one more request per file and standby, and a failed archive also fills the standbys' volumes. A nearly full
standby discards its WAL, and requests a base backup if it is promoted.
"""

from __future__ import annotations

import time

from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.errors import Postponed
from pgarchive.names import Segment, history_file
from pgarchive.wal import WalArchive

FOR_PRIMARY = 60.0
"""Seconds that the primary has to archive a file after the standby has received all of it."""
SHORTEST_PAUSE, LONGEST_PAUSE = 0.25, 5.0
"""Seconds between checks of the archive."""


def is_settled(archive: WalArchive, directory: WalDirectory, name: str) -> bool:
    """True if this server may forget the file without sending it. On a standby, waits for the primary.

    A server that does not run has no primary: before ``pg_rewind``, Patroni archives what only this member may have,
    and the member follows the new primary only afterwards.

    :raises Unavailable: it is not known; PostgreSQL keeps the file and asks again.
    :raises Postponed: the server stops.
    """
    if directory.is_restoring():
        # What a restore reads comes from an archive, perhaps of another cluster.
        return True
    pause, next_check = SHORTEST_PAUSE, 0.0
    # A timeline's last segment becomes ready just before the standby switches to the next timeline.
    while not directory.is_outdated(name):
        if not (directory.is_standby() and directory.is_running()):
            return False
        if directory.is_stopping():
            raise Postponed(f"{name} is left to the primary; this standby stops")
        if directory.is_urged(name) or time.monotonic() >= next_check:
            if archive.has(name):
                return True
            if directory.is_urged(name) or time.time() > directory.waits_since(name) + FOR_PRIMARY:
                # WAL is useless without a base backup, as in a standby cluster whose source has the archive.
                return not archive.has_backups()
            next_check = time.monotonic() + pause
            pause = min(2 * pause, LONGEST_PAUSE)
        # A promotion is noticed at once.
        time.sleep(SHORTEST_PAUSE)
    return True


def recall_wal(archive: WalArchive, directory: WalDirectory, first: Segment, received: int) -> None:
    """Mark the complete segments from ``first`` on as ready, unless the archive has them. Raises Unavailable.

    A standby's backup starts at its last restartpoint, so PostgreSQL still has them. Its files are written up to the
    position ``received``. If the timeline of ``first`` begins later, its ancestors have the earlier segments, and its
    history file is needed too.
    """
    timeline = directory.timeline(first.timeline)
    needed = [history_file(timeline.number)] if timeline.start >= first.end else []
    for name in directory.segments():
        segment = Segment.parse(name, first.size)
        is_replayed = segment.number >= first.number and segment == timeline.segment(segment.number, first.size)
        if is_replayed and (segment.end <= received or directory.is_acknowledged(name)):
            needed.append(name)
    for name in needed:
        if not directory.waits_since(name) and not archive.has(name):
            directory.make_ready(name)
