"""The last WAL of a standby cluster's backup, stored as a tail.

Only the source can complete a segment, and a quiet one may not do so for days.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from pgarchive import tails
from pgarchive.contents import Tail
from pgarchive.errors import Refused
from pgarchive.names import Segment, Timeline
from pgarchive.sentinel import Backup
from pgarchive.store import CHUNK
from pgarchive.wal import WalArchive
from pgarchive.wal_records import PAGE


def send(archive: WalArchive, data: Path, backup: Backup, received: int, segment_size: int) -> None:
    """Store the backup's last segment up to the position ``received``, unless it is complete. Raises Unavailable."""
    segment = Segment.at(backup.finish_lsn - 1, backup.timeline, segment_size)
    # Without a stream, the position is one byte before the end of a record, which is even.
    length = received + received % 2 - segment.start
    if length >= segment.size:
        return
    covers = int(backup.finished.timestamp() * 1000) + 1
    piece = tails.Piece(str(segment), covers, covers, 0, length + -length % PAGE)
    # If a bucket's policy denies tails, the backup waits for the complete segment.
    with suppress(Refused):
        archive.push_tail(piece, _pages(data / "pg_wal" / str(segment), length))


def _pages(file: Path, length: int) -> Iterator[bytes]:
    """Fill the last page with zeros. A standby's file has the bytes of an earlier use there."""
    with file.open("rb") as stream:
        for at in range(0, length, CHUNK):
            yield stream.read(min(CHUNK, length - at))
    yield bytes(-length % PAGE)


def is_stored(archive: WalArchive, backup: Backup, segment: Segment) -> bool:
    """True if the segment's tail has the end of the backup, and follows an archived segment. Raises Unavailable."""
    pieces = tails.joined(tails.of_segment(archive.store, str(segment))).get(str(segment))
    if not pieces or not Tail(pieces[-1].end, pieces[-1].covers).completes(backup, segment):
        return False
    timeline = archive.timeline(segment.timeline) or Timeline(segment.timeline)
    return archive.has(str(timeline.segment(segment.number - 1, segment.size)))
