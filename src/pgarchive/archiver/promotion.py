"""Gives the archive's tail to a standby that is about to be promoted.

PostgreSQL replays the complete segments by itself. A tail cannot come through ``restore_command``: the standby would
keep it as a complete segment, in place of its own file, which may be longer. So the tail is written into ``pg_wal``, as
if it had been streamed.

Invariant: the standby's WAL is only extended, never shortened or replaced.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from pgarchive.archiver.control_file import ControlFile
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.durability import sync
from pgarchive.errors import ForeignContent, Missing
from pgarchive.names import Segment, Timeline, history_file, is_segment
from pgarchive.wal import WalArchive, written_end
from pgarchive.wal_records import PAGE, last_record

PAGE_HEADER = 24
"""Bytes at the start of each page but the first."""


def may_lack_tail(archive: WalArchive, data: Path) -> bool:
    """False if the standby has all WAL of the tails. That usually takes two requests. Raises ArchiveError, OSError."""
    directory = WalDirectory(data, "")
    current = directory.current()
    marked = (name.rpartition(".")[0] for name in os.listdir(directory.path / "archive_status"))
    newest = str(current) if current else max(filter(is_segment, marked), default="")
    if not newest:
        return True
    pieces = archive.tails_from(newest)
    own = [piece for piece in pieces if piece.segment[:8] == newest[:8]]
    # Data that was rolled back has higher timelines too, but never the next one.
    if own != pieces and archive.has(history_file(int(newest[:8], 16) + 1)):
        return True
    last = max(own, key=lambda piece: (piece.segment, piece.end, piece.time), default=None)
    if last is None or last.segment != newest:
        return last is not None
    if current is None:
        return False
    with (directory.path / newest).open("rb") as file:
        end = written_end(file, current, last.end - PAGE)
        page = os.pread(file.fileno(), PAGE, last.end - PAGE)
    if end != last.end:
        return end < last.end
    archived = archive.read_piece(last)[-PAGE:]
    return not page.startswith(archived.rstrip(b"\0"))


def supply_tail(archive: WalArchive, data: Path, replayed: int, size: int) -> int:
    """Write the tail that follows the position ``replayed``. ``size`` is that of a segment.

    Return a position. Once the replay is beyond it, the standby has all WAL of the archive.

    :raises ForeignContent: the standby has other WAL there.
    :raises ArchiveError: the archive cannot be read.
    """
    timeline = _latest_timeline(archive, data, replayed)
    number = replayed // size
    while archive.has(str(timeline.segment(number, size))):
        number += 1
    for segment, left in _versions(timeline, number, size):
        try:
            tail = b"".join(archive.read(str(segment), or_tail=True))
        except Missing:
            continue
        last = last_record(segment, tail)
        if last and last < left:
            _extend(data / "pg_wal" / str(segment), segment, tail, last)
            return last
    return (number - 1) * size


def _latest_timeline(archive: WalArchive, data: Path, replayed: int) -> Timeline:
    """Count upwards, as PostgreSQL does. The control file can be some timelines behind the replay."""
    directory = WalDirectory(data, "")
    reached = max(ControlFile.read(data).timeline, current.timeline if (current := directory.current()) else 0)
    own = latest = directory.timeline(reached)
    while following := archive.timeline(latest.number + 1):
        latest = following
    if not latest.includes(own.number, replayed):
        raise ForeignContent(f"timeline {latest.number} in {archive} does not continue this member's WAL")
    return latest


def _versions(timeline: Timeline, number: int, size: int) -> Iterator[tuple[Segment, int]]:
    """Yield the segment on each timeline that it is part of, newest first, and the position at which that part ends.

    A primary that was lost just after its promotion has uploaded nothing of its own timeline.
    """
    newest = timeline.segment(number, size)
    yield newest, newest.end
    for ancestor, left in reversed(timeline.ancestors):
        if left // size == number:
            yield Segment(ancestor, number, size), left


def _extend(file: Path, segment: Segment, tail: bytes, last: int) -> None:
    """Write the tail if its ``last`` record is new."""
    local = file.read_bytes() if file.exists() else b""
    if (own := last_record(segment, local)) is not None:
        if own >= last:
            return
        shared = _end_of_record(local, own - segment.start)
        if local[:shared] != tail[:shared]:
            raise ForeignContent(f"the archived {segment} does not continue this member's WAL")
    # Only intact records are written. A stream that still runs writes the same bytes there, and keeps its later ones.
    with open(os.open(file, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as stream:
        stream.truncate(segment.size)
        stream.write(tail[: _end_of_record(tail, last - segment.start)])
    sync(file)
    sync(file.parent)


def _end_of_record(content: bytes, at: int) -> int:
    remaining = int.from_bytes(content[at : at + 4], "little")
    while remaining > (room := PAGE - at % PAGE):
        remaining -= room
        at += room + PAGE_HEADER
    return at + remaining
