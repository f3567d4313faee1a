"""Compares the position at which a replay has ended with its plan.

PostgreSQL takes the first record that it cannot read for the end of the WAL, and promotes. Files that are each sound
can cause that, if two servers have written different WAL under the same names.

In this module, a replay with an ``end`` has applied exactly the records that begin before that position.
"""

from __future__ import annotations

from datetime import datetime

from pgarchive import wal_records
from pgarchive.catalog import Found
from pgarchive.choose import Choice, Impossible, Target
from pgarchive.contents import Contents
from pgarchive.errors import Missing
from pgarchive.names import Segment
from pgarchive.target_search import find, find_in_surveyed
from pgarchive.wal_reader import WalReader
from pgarchive.wal_records import FIRST_RECORD, PAGE
from pgjobs.values import SHORT_REPLAY, format_lsn


def is_short(found: Found, end: int) -> bool:
    """True if the plan needs a record that the replay has not applied. Raises ArchiveError."""
    return _needs_more(found.choice, found.limit, end) and (found.limit.is_limited or not _ends_torn(found, end))


def _needs_more(choice: Choice, limit: Target, end: int) -> bool:
    return choice.chain[-1].start_lsn < end <= max(choice.last_commit_lsn, limit.lsn or 0)


def _ends_torn(found: Found, end: int) -> bool:
    """True if the next record continues into the last page of the tail, where it may have been incomplete.

    No later commit was acknowledged then. The plan knows this only of records that begin in the tail.
    """
    contents, choice = found.directory.contents, found.choice
    run = contents.run_of(choice.chain[-1], contents.runs(choice.timeline))
    if run is None or run.tail is None or end >= run.missing.start:
        return False
    reader = WalReader(found.directory.archive, contents, choice.timeline, run)
    first = next(wal_records.positions(run.missing, reader.content(run.missing.number)), 0)
    if first <= max(run.end_lsn - PAGE, run.missing.start + FIRST_RECORD):
        return False
    torn = reader.record_before(run.missing.start, run.first.number) or 0
    return (reader.record_before(torn, run.first.number) or 0) < end <= torn


def files_at(contents: Contents, choice: Choice, end: int) -> str:
    """Identify the WAL files around a position. As long as this stays the same, another replay ends there too."""
    files = [_segment(contents, choice, end - 1 + ahead * contents.segment_size) for ahead in (0, 1)]
    return ", ".join(f"{file} {contents.segments.get(file) or str(file) in contents.tails}" for file in files)


def last_commit(found: Found, contents: Contents, end: int) -> datetime | None:
    """Return the time of the last commit that was replayed, or None if there is none. Raises ArchiveError."""
    choice = found.choice
    position = Target(lsn=end - 1, timeline=choice.timeline.number, backup=choice.chain[-1].name)
    answer = find_in_surveyed(found.directory.archive, contents, position)
    if isinstance(answer, Impossible):
        raise Missing(answer.reason)
    return answer[0].last_commit


def refusal(found: Found, end: int, cause: str) -> Impossible:
    """Describe a short replay, with the latest time that is known to need no more WAL. Raises ArchiveError."""
    archive, contents, backup = found.directory.archive, found.directory.contents, found.choice.chain[-1]
    place = f"{format_lsn(end)} in {_segment(contents, found.choice, end)}"
    reason = f"{SHORT_REPLAY} {place}, before {found.limit}: {cause or 'PostgreSQL found no further WAL'}"
    commit = last_commit(found, contents, end) if end > backup.finish_lsn else None
    # The WAL after the break can have earlier times, if its writer ran beside the other one.
    for time in filter(None, (commit, backup.finished, backup.started)):
        nearest = Target(time=time, timeline=found.limit.timeline)
        answer = find(archive, contents, nearest)
        if not isinstance(answer, Impossible) and not _needs_more(*answer, end):
            return Impossible(reason, nearest)
    return Impossible(reason)


def _segment(contents: Contents, choice: Choice, lsn: int) -> Segment:
    return choice.timeline.segment(lsn // contents.segment_size, contents.segment_size)
