"""Locating a recovery target in the archived WAL.

PostgreSQL finds its target only by replay, hours into a large restore. Restore points and transactions are therefore
looked up first. A target time needs a later transaction; without one, the server would replay everything and fail.

Invariant: a time without a later transaction is accepted only at the true end of the WAL, not if archiving lags.
"""

from __future__ import annotations

import logging
import struct
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime

from pgarchive.archive import Archive
from pgarchive.choose import Choice, Impossible, Target, choose
from pgarchive.contents import Contents, Run
from pgarchive.names import Segment, Timeline
from pgarchive.wal_records import StopPoint, has, is_full, last_record, stop_points

logger = logging.getLogger(__name__)

_EPOCHLESS = 0xFFFFFFFF
"""WAL records contain the lower 32 bits of ``pg_current_xact_id``."""


def find(archive: Archive, contents: Contents, target: Target) -> tuple[Choice, Target] | Impossible:
    """Return the backups to restore and the target to configure. Raises Damaged, Unavailable."""
    if target.name or target.transaction is not None:
        point = _look_up(archive, contents, target)
        if point is None:
            return Impossible(f"the archived WAL has no {target}")
        target = replace(target, lsn=point.lsn)
    choice = choose(contents, target)
    if isinstance(choice, Impossible):
        return choice
    choice = replace(choice, wal_size=_wal_size(contents, choice, target))
    return (choice, target) if target.time is None else _at(target.time, archive, contents, choice, target)


def _wal_size(contents: Contents, choice: Choice, target: Target) -> int:
    """Estimate the bytes to replay. For a target time, they end with the first segment that was archived after it."""
    size = contents.segment_size
    first = number = choice.chain[-1].start_lsn // size
    while archived := contents.segments.get(choice.timeline.segment(number, size)):
        number += 1
        if (target.time and archived > target.time) or (target.lsn and number * size > target.lsn):
            break
    return (number - first) * size


def _at(
    time: datetime, archive: Archive, contents: Contents, choice: Choice, target: Target
) -> tuple[Choice, Target] | Impossible:
    """Recovery stops at the first transaction after ``time``. If there is none, use an LSN as the target."""
    backup, runs, size = choice.chain[-1], contents.runs(choice.timeline), contents.segment_size
    run = contents.run_of(backup, runs)
    assert run is not None
    newest_first = _backwards(run, choice.timeline, backup.start_lsn // size)
    last = _last_transaction(archive, newest_first)
    if last and last.time > time:
        return choice, target
    reached = max(last.time, backup.finished) if last else backup.finished
    is_covered = time <= max(reached, run.tail.covers if run.tail else reached)
    if not is_covered and (run is not runs[-1] or is_full(read_segment(archive, run.last))):
        return Impossible(
            f"the archive lacks the WAL file {run.missing}, which is needed to get to {target}",
            Target(time=reached, timeline=target.timeline),
        )
    logger.warning(
        "the archived WAL has no transaction after %s (the last one ended before %s): all that it has now is restored",
        target,
        reached,
    )
    # Without an LSN, the server would also replay WAL that is archived later, past the target time.
    return choice, replace(target, time=None, lsn=_last_record(archive, newest_first), inclusive=True)


def _backwards(run: Run, timeline: Timeline, first: int) -> list[Segment]:
    """Return the run's segments from its tail down to number ``first``."""
    numbers = range(run.last.number + bool(run.tail), first - 1, -1)
    return [timeline.segment(number, run.last.size) for number in numbers]


def _last_transaction(archive: Archive, newest_first: list[Segment]) -> StopPoint | None:
    """Return the latest transaction by timestamp, which need not be the last one in WAL order."""
    for pair in _pairs(archive, newest_first):
        ended = [point for point in stop_points(pair) if not point.name]
        if ended:
            return max(ended, key=lambda point: point.time)
    return None


def _last_record(archive: Archive, newest_first: list[Segment]) -> int:
    positions = (last_record(segment, read_segment(archive, segment)) for segment in newest_first)
    return next(position for position in positions if position is not None)


def _look_up(archive: Archive, contents: Contents, target: Target) -> StopPoint | None:
    """The newest restore point of that name, or the end of that transaction."""
    timeline = contents.newest_timeline if target.timeline is None else contents.timeline(target.timeline)
    needle = f"{target.name}\0".encode() if target.name else struct.pack("<I", (target.transaction or 0) & _EPOCHLESS)
    for run in reversed(contents.runs(timeline)):
        for pair in _pairs(archive, _backwards(run, timeline, run.first.number)):
            if not any(has(segment, content, needle) for segment, content in pair):
                continue
            hits = [point for point in stop_points(pair) if _is(point, target)]
            if hits:
                return hits[-1]
    return None


def _is(point: StopPoint, target: Target) -> bool:
    if target.name:
        return point.name == target.name
    return not point.name and point.transaction == (target.transaction or 0) & _EPOCHLESS


def _pairs(archive: Archive, newest_first: list[Segment]) -> Iterator[list[tuple[Segment, bytes]]]:
    """Each segment with the one after it, in which its last record may end."""
    following: list[tuple[Segment, bytes]] = []
    for segment in newest_first:
        content = (segment, read_segment(archive, segment))
        yield [content, *following]
        following = [content]


def read_segment(archive: Archive, segment: Segment) -> bytes:
    """The whole segment, or its tail. Raises Missing, Damaged, Unavailable."""
    return b"".join(archive.wal.read(str(segment), or_tail=True))
