"""Detects that no base backup leads to the primary's current data, because WAL is missing from the archive.

Archiving itself can succeed while that is so. ``pg_rewind`` and a new copy of the data skip WAL that this server never
archives, and in a standby cluster no other member does either. Without this check, nothing written after a promotion
could be restored until the next scheduled backup.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import chain
from pathlib import Path

from psycopg.conninfo import make_conninfo

from pgarchive import server
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.choose import windows
from pgarchive.contents import Contents
from pgarchive.names import Segment, Timeline, is_segment
from pgarchive.segment_index import SegmentIndex
from pgherd_instance.postgres import connection
from pgjobs.values import parse_lsn

CURRENT_SEGMENT = "SELECT pg_walfile_name(pg_current_wal_flush_lsn())"
REPLAYED = "SELECT pg_last_wal_replay_lsn()::text"


@dataclass(frozen=True)
class UnarchivedWal:
    """The leader's timeline, its ``current`` segment, and the complete segments that are ``waiting`` for upload."""

    timeline: Timeline
    current: Segment
    waiting: tuple[Segment, ...]


def unarchived_wal(data: Path, *, is_standby_leader: bool) -> UnarchivedWal | None:
    """Ask the local server. Returns None for a replica, and raises ServerError if the server does not answer.

    Call this before listing the archive. A segment that is uploaded in between then counts twice instead of never.
    """
    with server.connect(make_conninfo(**connection.local())) as session, server.refusal("cannot read the position"):
        identity = server.identify(session)
        if identity.in_recovery and not is_standby_leader:
            return None
        ((position,),) = session.execute(REPLAYED if identity.in_recovery else CURRENT_SEGMENT).fetchall()
    wal, size = WalDirectory(data, ""), identity.segment_size
    if identity.in_recovery:
        newest = wal.timeline(Segment.parse(wal.segments()[-1], size).timeline)
        current = newest.segment((parse_lsn(str(position)) - 1) // size, size)
    else:
        current = Segment.parse(str(position), size)
    waiting = tuple(Segment.parse(file, size) for file in (*wal.forgotten(), *wal.waiting()) if is_segment(file))
    return UnarchivedWal(wal.timeline(current.timeline), current, waiting)


def has_gap(contents: Contents, wal: UnarchivedWal) -> bool:
    """True if no backup would reach the primary's position even after it has uploaded all of its WAL."""
    uploads = [(segment, datetime.now(UTC)) for segment in (*wal.waiting, wal.current)]
    complete = replace(contents, segments=SegmentIndex(chain(contents.segments.items(), uploads)))
    return not any(window.end_lsn >= wal.current.end for window in windows(complete, wal.timeline))


def first_missing(contents: Contents, wal: UnarchivedWal) -> Segment | None:
    """Return the first segment since the newest backup that is neither archived nor waiting."""
    newest, waiting = contents.backups[-1], set(wal.waiting)
    if not wal.timeline.includes(newest.timeline, newest.finish_lsn):
        return None
    numbers = range(newest.start_lsn // wal.current.size, wal.current.number)
    needed = (wal.timeline.segment(number, wal.current.size) for number in numbers)
    return next((one for one in needed if one not in contents.segments and one not in waiting), None)
