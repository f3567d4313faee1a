"""Gives the archive's tail to a standby that is about to be promoted, and finds what a promotion leaves behind.

PostgreSQL replays the complete segments by itself. A tail cannot come through ``restore_command``: the standby would
keep it as a complete segment, in place of its own file, which may be longer. So the tail is written into ``pg_wal``, as
if it had been streamed.

Invariant: the standby's WAL is only extended, never shortened or replaced.
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path

from pgarchive import replay_path, tails
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.errors import Damaged, ForeignContent, Missing
from pgarchive.names import Segment, Timeline, history_file, is_segment
from pgarchive.system.durability import sync
from pgarchive.wal import WalArchive, written_end
from pgarchive.wal_records import PAGE, Kind, last_record, marks

PAGE_HEADER = 24
"""Bytes at the start of each page but the first."""


@dataclass(frozen=True)
class End:
    """A replay beyond ``position`` has all WAL that it can reach. ``problem`` says what hides later WAL, if any."""

    position: int
    problem: str = ""


def may_lack_tail(archive: WalArchive, data: Path) -> bool:
    """False if the standby has all archived WAL. That usually takes two requests. Raises ArchiveError, OSError."""
    directory = WalDirectory(data, "")
    current = directory.current()
    marked = (name.rpartition(".")[0] for name in os.listdir(directory.path / "archive_status"))
    newest = str(current) if current else max(filter(is_segment, marked), default="")
    if not newest:
        return True
    pieces = archive.tails_from(newest)
    own = [piece for piece in pieces if piece.segment[:8] == newest[:8]]
    # Data that was rolled back has higher timelines too, but never the next one.
    following = int(newest[:8], 16) + 1
    if own != pieces and (archive.has(history_file(following)) or archive.has_wal(following)):
        return True
    last = max(own, key=lambda piece: (piece.segment, piece.end, piece.time), default=None)
    if last is None:
        # A store that refuses lists no tails either. This listing then fails.
        complete = takewhile(lambda name: name[:8] == newest[:8], archive.names(after=newest[:-1]))
        return any(name > newest or name == str(current) for name in filter(is_segment, complete))
    if last.segment != newest:
        return True
    if current is None:
        return False
    with (directory.path / newest).open("rb") as file:
        end = written_end(file, current, last.end - PAGE)
        page = os.pread(file.fileno(), PAGE, last.end - PAGE)
    if end != last.end:
        return end < last.end
    archived = archive.read_piece(last)[-PAGE:]
    return not page.startswith(archived.rstrip(b"\0"))


def supply_tail(archive: WalArchive, data: Path, replayed: int, size: int) -> End:
    """Write the tail that follows the position ``replayed``. ``size`` is that of a segment.

    :raises ForeignContent: the standby has other WAL there.
    :raises ArchiveError: the archive cannot be read.
    """
    directory = WalDirectory(data, "")
    own = directory.timeline_before(replayed, size)
    latest = replay_path.latest_timeline(archive, own)
    timeline = replay_path.followed(latest, own.number, archive.has_wal)
    if not timeline.includes(own.number, replayed):
        raise ForeignContent(f"timeline {timeline.number} in {archive} does not continue this member's WAL")
    segment = _first_incomplete(archive, directory, timeline, timeline.segment(replayed // size, size))
    tail, damage = _read_tail(archive, segment)
    if last := last_record(segment, tail):
        _extend(directory.path / str(segment), segment, tail, last)
    problem = damage or _gap(archive, timeline, segment) or _lost_history(archive, latest.number + 1)
    return End(last or segment.start - size, problem)


def left_behind(archive: WalArchive, data: Path, number: int) -> str:
    """Describe the archived commits that the promotion to a timeline has missed, or return ''.

    Raises ArchiveError, OSError.
    """
    directory = WalDirectory(data, "")
    own, size = directory.timeline(number), directory.segment_size()
    if own.parent is None or size is None:
        return ""
    if archive.timeline(number) not in (None, own):
        return f"timeline {number} in {archive} does not continue this member's WAL"
    if sibling := max(filter(archive.has_wal, range(own.parent.number + 1, number)), default=0):
        return f"timeline {sibling} in {archive} does not continue this member's WAL"
    for name in archive.segments_from(Segment.at(own.start, own.parent.number, size)):
        found = marks(Segment.parse(name, size), archive.read(name, or_tail=True))
        if any(mark.kind is Kind.COMMIT and mark.lsn >= own.start for mark in found):
            return f"timeline {own.parent.number} in {archive} has later commits"
    return ""


def _first_incomplete(archive: WalArchive, directory: WalDirectory, timeline: Timeline, segment: Segment) -> Segment:
    """Return the first segment from this one on that neither the standby nor the archive has completely."""
    while True:
        following = timeline.segment(segment.number + 1, segment.size)
        if not (directory.has_begun(following) or archive.has(str(segment))):
            return segment
        segment = following


def _read_tail(archive: WalArchive, segment: Segment) -> tuple[bytes, str]:
    """Return the readable part of a tail, and the problem of the rest."""
    name = str(segment)
    try:
        content = b"".join(archive.read(name, or_tail=True))
    except Missing:
        content = b""
    except Damaged as error:
        return archive.read_sound_tail(name), str(error)
    problem = tails.broken(list(tails.of_segment(archive.store, name))).get(name, "")
    # The pieces are deleted one by one when a living source has completed the segment.
    return content, problem if problem and not archive.has(name) else ""


def _gap(archive: WalArchive, timeline: Timeline, last: Segment) -> str:
    """Name the ``last`` segment that a replay reaches if the timeline has WAL after it."""
    following = timeline.segment(last.number + 1, last.size)
    has_later_wal = last.timeline != timeline.number or any(archive.segments_from(following))
    return f"the archive lacks the WAL file {last}" if has_later_wal and not archive.has(str(last)) else ""


def _lost_history(archive: WalArchive, timeline: int) -> str:
    return f"the archive lacks the WAL file {history_file(timeline)}" if archive.has_wal(timeline) else ""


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
