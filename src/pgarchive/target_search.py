"""Where in the archived WAL a moment lies, by reading the WAL.

The server finds its target only by replaying up to it, hours after the start of a large restore. So a restore point
and a transaction are looked up first, and with a time it is made sure that something is committed after it: without
that the server would replay everything and then refuse.

Invariant: a time without a later transaction is accepted only where the WAL ends, not where the archive lags behind it.
"""

from __future__ import annotations

import logging
import struct
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime

from pgarchive.archive import Archive
from pgarchive.choose import Choice, Impossible, Target, choose
from pgarchive.contents import Contents
from pgarchive.errors import Missing
from pgarchive.names import WAL_DIRECTORY, Segment
from pgarchive.wal_records import Moment, has, is_full, last_record, moments

logger = logging.getLogger(__name__)

_EPOCHLESS = 0xFFFFFFFF
"""WAL has the lower half of what ``pg_current_xact_id`` says."""


def find(archive: Archive, contents: Contents, target: Target) -> tuple[Choice, Target] | Impossible:
    """What to restore, and the target to give to the server. Raises Damaged, Unavailable."""
    if target.name or target.transaction is not None:
        moment = _look_up(archive, contents, target)
        if moment is None:
            return Impossible(f"the archived WAL has no {target}")
        target = replace(target, lsn=moment.lsn)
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
    """The server ends at the first transaction after the time. Where there is none, it gets a position."""
    backup, runs, size = choice.chain[-1], contents.runs(choice.timeline), contents.segment_size
    run = contents.run_of(backup, runs)
    assert run is not None
    numbers = range(run.last.number, backup.start_lsn // size - 1, -1)
    newest_first = [choice.timeline.segment(number, size) for number in numbers]
    last = _last_transaction(archive, newest_first)
    if last and last.time > time:
        return choice, target
    reached = max(last.time, backup.finished) if last else backup.finished
    if time > reached and (run is not runs[-1] or is_full(read_segment(archive, run.last))):
        return Impossible(
            f"the archive lacks the WAL file {run.missing}, which is needed to get to {target}",
            Target(time=reached, timeline=target.timeline),
        )
    logger.warning(
        "the archived WAL has no transaction after %s (the last one ended before %s): all that it has now is restored",
        target,
        reached,
    )
    # Without a position the server would go on with what is archived meanwhile, which is from after that time.
    return choice, replace(target, time=None, lsn=_last_record(archive, newest_first), inclusive=True)


def _last_transaction(archive: Archive, newest_first: list[Segment]) -> Moment | None:
    """The last one by its time: clocks differ, and ends change places."""
    for pair in _pairs(archive, newest_first):
        ended = [moment for moment in moments(pair) if not moment.name]
        if ended:
            return max(ended, key=lambda moment: moment.time)
    return None


def _last_record(archive: Archive, newest_first: list[Segment]) -> int:
    positions = (last_record(segment, read_segment(archive, segment)) for segment in newest_first)
    return next(position for position in positions if position is not None)


def _look_up(archive: Archive, contents: Contents, target: Target) -> Moment | None:
    """The newest restore point of that name, or the end of that transaction."""
    timeline = contents.newest_timeline if target.timeline is None else contents.timeline(target.timeline)
    needle = f"{target.name}\0".encode() if target.name else struct.pack("<I", (target.transaction or 0) & _EPOCHLESS)
    for run in reversed(contents.runs(timeline)):
        numbers = range(run.last.number, run.first.number - 1, -1)
        for pair in _pairs(archive, [timeline.segment(number, contents.segment_size) for number in numbers]):
            if not any(has(segment, content, needle) for segment, content in pair):
                continue
            hits = [moment for moment in moments(pair) if _is(moment, target)]
            if hits:
                return hits[-1]
    return None


def _is(moment: Moment, target: Target) -> bool:
    if target.name:
        return moment.name == target.name
    return not moment.name and moment.transaction == (target.transaction or 0) & _EPOCHLESS


def _pairs(archive: Archive, newest_first: list[Segment]) -> Iterator[list[tuple[Segment, bytes]]]:
    """Each segment with the one after it, in which its last record may end."""
    following: list[tuple[Segment, bytes]] = []
    for segment in newest_first:
        content = (segment, read_segment(archive, segment))
        yield [content, *following]
        following = [content]


def read_segment(archive: Archive, segment: Segment) -> bytes:
    """The whole segment. Raises Missing, Damaged, Unavailable."""
    for name in archive.codec.names(f"{WAL_DIRECTORY}/{segment}"):
        try:
            stored = archive.store.read(name)
        except Missing:
            continue
        return b"".join(archive.codec.decode(name, stored))
    raise Missing(f"{segment} is not in {archive.store}")
