"""Detects data that has diverged from the leader's history.

Patroni compares timeline numbers, which is not enough: two members that were promoted independently both have timeline
2. The one that loses the leader lock then starts as a replica, with rows that no other member has. It may never stream.
Worse, it may: a clean shutdown pads the WAL segment, the leader later reaches the next segment, and the replica then
applies changes to pages that differ from the leader's.

So if Patroni sees no need for a rewind, two more conditions are checked:

* **Our timeline history** must be a prefix of the leader's.
* **Our latest checkpoint** must be in the leader's WAL, at the same position and with the same checksum. This detects
  two promotions at the same position, because a checkpoint contains its time. If the leader has already removed that
  WAL, no replica can stream from there, so skipping the check is safe.

``pg_rewind`` cannot fix this, because it also compares numbers. The member is reinitialized (``reinitialize``).
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from pgarchive.names import Segment, history_file
from pgjobs.values import parse_lsn

RECORD_HEADER = 24
"""Size in bytes. The last four are the checksum of the whole record."""
LONGEST_HISTORY = 1 << 20
READ = "SELECT pg_catalog.pg_read_binary_file(%s, %s, %s, true)"
POSITION = "SELECT pg_catalog.pg_walfile_name(lsn), lsn FROM pg_catalog.pg_current_wal_flush_lsn() AS lsn"


def divergence(control: dict[str, str], wal: Path, leader: Any) -> str:
    """Return how the local data has diverged, or '' if it has not or this cannot be determined.

    ``control`` is the local pg_controldata output, ``wal`` is ``pg_wal``, and ``leader`` is a cursor on the leader.
    """
    timeline = int(control["Latest checkpoint's TimeLineID"])
    own_history = parents(_local(wal / history_file(timeline), 0, LONGEST_HISTORY))
    leader.execute(POSITION)
    leader_segment, leader_position = leader.fetchone()
    leader_timeline = int(leader_segment[:8], 16)
    leader_history = parents(_at(leader, history_file(leader_timeline), 0, LONGEST_HISTORY))
    # Timeline 1 has no file, and a file that is missing proves nothing.
    if own_history and leader_history and own_history != leader_history[: len(own_history)]:
        return f"timeline {timeline} has a different parent on the leader"
    checkpoint = parse_lsn(control["Latest checkpoint location"])
    if timeline == leader_timeline and checkpoint >= parse_lsn(leader_position):
        return "the last local checkpoint is ahead of the leader's WAL"
    segment = Segment.at(checkpoint, timeline, int(control["Bytes per WAL segment"]))
    is_lacking = differs(wal, leader, segment, checkpoint, RECORD_HEADER)
    return "the leader's WAL lacks the last local checkpoint" if is_lacking else ""


def differs(wal: Path, leader: Any, segment: Segment, lsn: int, length: int) -> bool:
    """True if both have this segment, with different bytes at ``lsn``."""
    ours = _local(wal / str(segment), lsn - segment.start, length)
    theirs = _at(leader, str(segment), lsn - segment.start, length)
    return bool(ours and theirs and ours != theirs)


def parents(history: bytes) -> Sequence[tuple[str, str]]:
    """Return (timeline, switch point) for each line of a history file, without the free-text reason."""
    lines = (line.split() for line in history.decode(errors="replace").splitlines())
    return [(words[0], words[1]) for words in lines if len(words) > 1 and words[0].isdigit()]


def _local(file: Path, offset: int, length: int) -> bytes:
    """Read only this part. The memory of a whole segment would stay with Patroni."""
    try:
        with file.open("rb") as stream:
            stream.seek(offset)
            return stream.read(length)
    except FileNotFoundError:
        return b""


def _at(leader: Any, file: str, offset: int, length: int) -> bytes:
    leader.execute(READ, (f"pg_wal/{file}", offset, length))
    return bytes(leader.fetchone()[0] or b"")
