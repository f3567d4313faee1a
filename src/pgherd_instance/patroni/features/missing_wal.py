"""Detects that the WAL which a member needs to follow its leader no longer exists.

If a member was down for longer than its slot was kept, the leader may have removed that WAL. PostgreSQL then requests
it every five seconds, forever. Patroni does not notice, because the histories match.

The member needs the segment in which its own WAL ends. It is missing if neither the leader nor the archive has it. To
rule out an archive outage, the archive must be able to return the leader's latest archived segment.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from pathlib import Path
from typing import Any

from pgarchive.names import Segment, is_segment

OLDEST = """
SELECT pg_catalog.min(pg_catalog.right(name, 16)) FROM pg_catalog.pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'
"""
PAGE = struct.Struct("<HHIQ")
"""Start of each WAL page: magic, flags, timeline and page address (`XLogPageHeaderData`)."""


def missing_wal(wal: Path, control: dict[str, str], leader: Any, is_archived: Callable[[str], bool] | None) -> str:
    """Return the name of the missing segment, or '' if none is missing or this cannot be determined.

    ``control`` is the local pg_controldata output and ``leader`` is a cursor. ``is_archived`` is None without an
    archive.
    """
    size, page = int(control["Bytes per WAL segment"]), int(control["WAL block size"])
    newest = _newest_segment(wal, size)
    leader.execute(OLDEST)
    oldest = leader.fetchone()[0]
    if newest is None or not oldest:
        return ""
    is_full = _position(wal / str(newest), size - page) == newest.end - page
    name = str(newest.plus(1) if is_full else newest)
    if name[8:] >= oldest:
        return ""
    if is_archived is None:
        return name
    leader.execute("SELECT last_archived_wal FROM pg_catalog.pg_stat_archiver")
    latest = leader.fetchone()[0]
    if not latest or is_archived(name):
        return ""
    # The segment in which the leader's timeline begins is archived under that timeline only.
    return "" if is_archived(latest[:8] + name[8:]) or not is_archived(latest) else name


def _newest_segment(wal: Path, size: int) -> Segment | None:
    """Return the last segment whose content matches its name. Recycled segments still have old content."""
    segments = [Segment.parse(file.name, size) for file in wal.iterdir() if is_segment(file.name)]
    segments.sort(key=lambda segment: (segment.number, segment.timeline), reverse=True)
    return next((segment for segment in segments if _position(wal / str(segment), 0) == segment.start), None)


def _position(file: Path, offset: int) -> int:
    """Return the address in the header of the page at ``offset``, or -1 if there is no such page."""
    with file.open("rb") as content:
        content.seek(offset)
        head = content.read(PAGE.size)
    return int(PAGE.unpack(head)[3]) if len(head) == PAGE.size else -1
