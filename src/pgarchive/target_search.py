"""Locating a recovery target in the archived WAL.

PostgreSQL finds its target only by replay, hours into a large restore. Every target is therefore looked up first.

A time becomes the position of the last transaction up to it. Given the time, PostgreSQL would replay up to the first
commit after it, and ``DROP DATABASE`` acts before its commit. Without such a commit, the recovery would fail.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cache, partial

from pgarchive import replay_path
from pgarchive.archive import Archive
from pgarchive.choose import Choice, Impossible, Target, choose
from pgarchive.contents import Contents
from pgarchive.errors import Refused
from pgarchive.names import Timeline, is_history
from pgarchive.sentinel import Backup
from pgarchive.survey import survey, with_ends
from pgarchive.wal_reader import UnreadableWal, WalReader
from pgarchive.wal_records import PAGE, Kind, Mark, has

Answer = tuple[Choice, Target]
"""The backups to restore, and the recovery target to configure."""
Marks = Callable[[int], Iterator[Mark]]
"""Reads the marks of the segment with a number."""

_EPOCHLESS = 0xFFFFFFFF
"""WAL records contain the lower 32 bits of ``pg_current_xact_id``."""


@dataclass(frozen=True)
class _Scan:
    """A segment's first mark beyond the target, and before it the last record of a transaction and the last commit."""

    beyond: Mark | None
    transaction: Mark | None
    commit: Mark | None

    @property
    def is_telling(self) -> bool:
        """True if it shows on which side the target is. An early checkpoint does not: it has the time of its start."""
        return bool(self.beyond or self.transaction)


def find(archive: Archive, contents: Contents, target: Target) -> Answer | Impossible:
    """Find the way to a target that avoids all damage which shows without a download. Raises Unavailable."""
    contents = survey(archive, contents, target.timeline)
    answer = find_in_surveyed(archive, contents, target)
    if isinstance(answer, Impossible) and any(problem in answer.reason for problem in contents.denied):
        raise Refused(answer.reason)
    return answer


def find_in_surveyed(archive: Archive, contents: Contents, target: Target) -> Answer | Impossible:
    """Like :func:`find`, for the result of a survey."""
    contents, answer = _find_in_readable(archive, contents, target)
    if target.timeline is not None:
        return answer
    if not isinstance(answer, Impossible):
        return answer if answer[1].is_limited else _end_of_old_primary(archive, contents, target, answer)
    for timeline in contents.latest_timelines if target.time else ():
        for ancestor, fork in _lost_forks(contents, timeline):
            _, other = _find_in_readable(archive, with_ends(archive, contents.up_to(ancestor)), target)
            if not isinstance(other, Impossible) and _ends_before(other[0], ancestor, fork):
                return other
    return answer


def _lost_forks(contents: Contents, timeline: Timeline) -> Iterator[tuple[int, int]]:
    """Yield the ancestors whose successor's first segment is lost, with the LSN of the promotion, newest first.

    That segment begins with the last WAL of the old primary, which may have archived it too.
    """
    missing = {run.missing.number for run in contents.runs(timeline)}
    return (fork for fork in reversed(timeline.ancestors) if fork[1] // contents.segment_size in missing)


def _ends_before(choice: Choice, timeline: int, fork: int) -> bool:
    return choice.timeline.number == timeline and choice.beyond is not None and choice.beyond < fork


def _end_of_old_primary(archive: Archive, contents: Contents, target: Target, answer: Answer) -> Answer | Impossible:
    """Return ``answer``, unless its timeline has no WAL yet. PostgreSQL would read the previous one's in its place."""
    choice = answer[0]
    timeline = replay_path.followed(choice.timeline, choice.chain[-1].timeline, partial(_has_wal, contents))
    if timeline == choice.timeline:
        return answer
    return find_in_surveyed(archive, with_ends(archive, contents.up_to(timeline.number)), target)


def _has_wal(contents: Contents, timeline: int) -> bool:
    has_tail = any(int(name[:8], 16) == timeline for name in contents.tails)
    return has_tail or bool(contents.index.numbers(timeline, 0, None))


def _find_in_readable(archive: Archive, contents: Contents, target: Target) -> tuple[Contents, Answer | Impossible]:
    """Search again after each file that turns out to be unreadable. Also return the contents without these."""
    while True:
        try:
            return contents, _find(archive, contents, target)
        except UnreadableWal as error:
            if archive.codec.is_write_only:
                return contents, Impossible(str(error), fix="set WALG_PGP_KEY to the secret key")
            contents = with_ends(archive, error.contents, target.timeline)


def _find(archive: Archive, contents: Contents, target: Target) -> Answer | Impossible:
    if target.name or target.transaction is not None:
        point = _look_up(archive, contents, target)
        if point is None:
            return Impossible("; ".join([f"the archived WAL has no {target}", *contents.unreadable.values()][:2]))
        target = replace(target, lsn=point.lsn)
    choice = choose(contents, target)
    if isinstance(choice, Impossible):
        return choice
    run = contents.run_of(choice.chain[-1], contents.runs(choice.timeline))
    assert run is not None
    return _locate(WalReader(archive, contents, choice.timeline, run), choice, target)


def _locate(reader: WalReader, choice: Choice, target: Target) -> Answer:
    """Complete a choice with what the WAL says about the target."""
    backup, size = choice.chain[-1], reader.contents.segment_size
    numbers = range(backup.start_lsn // size, reader.run.numbers.stop)
    scan = cache(partial(_scan, reader.marks, partial(_is_beyond, target, backup)))
    last = _boundary(numbers, scan, _guess(reader, numbers, target))
    beyond, backwards = scan(last).beyond, range(last, numbers.start - 1, -1)
    commit = next(filter(None, (scan(number).commit for number in backwards)), None)
    needed = (max(beyond.end, backup.finish_lsn) - 1) // size if beyond else last
    choice = replace(
        choice,
        wal_size=len(backwards) * size,
        last_commit=commit.time if commit else None,
        last_commit_lsn=commit.lsn if commit else 0,
        beyond=beyond.lsn if beyond else None,
        last_needed=str(reader.segment(needed)) if target.is_limited else "",
        substitutes=dict(_substitutes(reader, backup, needed)),
    )
    if target.time is None:
        return choice, target
    transaction = _last_transaction(scan, backwards)
    if transaction and transaction.lsn >= backup.finish_lsn:
        return choice, replace(target, lsn=transaction.lsn, inclusive=True)
    # The data is not consistent before the backup's last record.
    end = min(backup.finish_lsn, beyond.lsn) if beyond else backup.finish_lsn
    lsn = reader.record_before(end, numbers.start)
    return choice, target if lsn is None else replace(target, lsn=lsn, inclusive=True)


def end_before(time: datetime, numbers: range, marks: Marks) -> int | None:
    """Return where the last transaction before ``time`` ends in these segments, or 0; None if they end too early."""
    if not numbers:
        return None
    scan = cache(partial(_scan, marks, lambda mark: mark.time >= time))
    last = _boundary(numbers, scan, numbers[-1])
    if scan(last).beyond is None:
        return None
    transaction = _last_transaction(scan, range(last, numbers.start - 1, -1))
    return transaction.end if transaction else 0


def _last_transaction(scan: Callable[[int], _Scan], backwards: range) -> Mark | None:
    return next(filter(None, (scan(number).transaction for number in backwards)), None)


def _is_beyond(target: Target, backup: Backup, mark: Mark) -> bool:
    if mark.lsn < backup.start_lsn:
        return False
    if target.time is not None:
        return mark.time > target.time if target.inclusive else mark.time >= target.time
    if target.lsn is not None:
        return mark.lsn > target.lsn if target.inclusive else mark.lsn >= target.lsn
    return target.immediate and mark.lsn >= backup.finish_lsn


def _scan(marks: Marks, is_beyond: Callable[[Mark], bool], number: int) -> _Scan:
    beyond = transaction = commit = None
    for mark in marks(number):
        if beyond or is_beyond(mark):
            beyond = beyond or mark
        elif mark.kind is Kind.COMMIT:
            transaction = commit = mark
        elif mark.kind in (Kind.ABORT, Kind.PREPARE):
            transaction = mark
    return _Scan(beyond, transaction, commit)


def _guess(reader: WalReader, numbers: range, target: Target) -> int:
    """Return the segment that probably has the target. A wrong guess, as in a copied bucket, only costs time."""
    if target.time is not None:
        later = (number for number in numbers[:-1] if reader.contents.segments[reader.segment(number)] > target.time)
        return next(later, numbers[-1])
    if target.lsn is not None:
        return target.lsn // reader.contents.segment_size
    return numbers[0 if target.immediate else -1]


def _boundary(numbers: range, scan: Callable[[int], _Scan], guess: int) -> int:
    """Bisect for the first segment with a mark beyond the target. Return the last one if there is none."""
    low, high = numbers.start, numbers.stop
    while low < high:
        probe = next((near for near in (guess, guess - 1, guess + 1) if low <= near < high), (low + high) // 2)
        telling = next((number for number in range(probe, low, -1) if scan(number).is_telling), low)
        if scan(telling).beyond:
            high = telling
        else:
            low = probe + 1
    return min(high, numbers[-1])


def _substitutes(reader: WalReader, backup: Backup, last: int) -> Iterator[tuple[str, bytes]]:
    """Yield what recovery gets in place of unreadable files that it will ask for.

    It does not need such a history file. An empty one keeps the promoted server from using that timeline again.
    """
    for name in reader.contents.unreadable:
        if is_history(name) and int(name[:8], 16) >= backup.timeline:
            yield name, b""
        elif name == str(reader.segment(last)):
            yield name, b"".join(reader.content(last))


def _look_up(archive: Archive, contents: Contents, target: Target) -> Mark | None:
    """The newest restore point of that name, or the end of that transaction."""
    timeline = contents.newest_timeline if target.timeline is None else contents.timeline(target.timeline)
    needle = f"{target.name}\0".encode() if target.name else struct.pack("<I", (target.transaction or 0) & _EPOCHLESS)
    starts = [backup.start_lsn // contents.segment_size for backup in contents.backups if contents.chain(backup)]
    for run in reversed(contents.runs(timeline)):
        reader, next_page = WalReader(archive, contents, timeline, run), b""
        first = min((start for start in starts if start in run.numbers), default=run.numbers.stop)
        for number in reversed(range(first, run.numbers.stop)):
            content = b"".join(reader.content(number))
            candidates = reader.marks(number) if has(reader.segment(number), [content, next_page], needle) else ()
            if hits := [mark for mark in candidates if _is(mark, target)]:
                return hits[-1]
            next_page = content[:PAGE]
    return None


def _is(mark: Mark, target: Target) -> bool:
    if target.name:
        return mark.name == target.name
    return mark.kind in (Kind.COMMIT, Kind.ABORT) and mark.transaction == (target.transaction or 0) & _EPOCHLESS
