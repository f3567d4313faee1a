"""The verdict on each statement of a rehearsal."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from enum import StrEnum

from msgspec import Struct
from msgspec.structs import replace

from pgdiagnosis.migration.advice import BATCHES, COMMIT_SOONER, IN_QUIET_HOURS, UNOBSERVED, gentler
from pgdiagnosis.migration.holds import ALL, EXCLUSIVE, ROWS, UNKNOWN_TABLE, Hold, holds_of, may_lock_unseen
from pgdiagnosis.migration.measurements import Measurements, Record
from pgdiagnosis.migration.opaque import opaque_steps
from pgdiagnosis.migration.steps import Step, steps_of

MEASURABLE = 0.02
"""Seconds from which the samples show a statement's WAL and disk space."""


class Verdict(StrEnum):
    """The values appear in JSON, so they never change."""

    STALLS = "stalls"
    """It holds a blocking lock for more than half of the limit, so the guard would cancel the migration."""
    PROLONGS = "prolongs"
    """It is slow while an earlier statement's lock is held."""
    BRIEF = "brief"
    UNKNOWN = "unknown"
    """No lock was seen, but it runs code whose brief locks cannot be observed."""
    HARMLESS = "harmless"


class Lock(Struct, frozen=True):
    """A lock that ``blocks`` something for ``seconds``. ``rows`` is the number of locked rows, if that is known."""

    table: str
    blocks: str
    mode: str
    seconds: float
    rows: int | None = None


class JudgedStatement(Struct, frozen=True, kw_only=True):
    """A statement without its constants. Equal ones are added up in ``calls``, ``seconds`` and ``wal``."""

    verdict: Verdict
    statement: str
    seconds: float
    calls: int = 1
    locks: tuple[Lock, ...] = ()
    rewrites: tuple[str, ...] = ()
    scans: tuple[str, ...] = ()
    wal: int = 0
    disk: int = 0
    """Most bytes by which the database was larger while it ran."""
    error: str = ""
    advice: str = ""


def judge_statements(records: Iterable[Record], measured: Measurements, max_wait: float) -> list[JudgedStatement]:
    """Return a verdict for each distinct statement, in the order of their first calls."""
    steps = steps_of(records)
    holds = holds_of(steps, measured, max_wait / 2)
    own: dict[Step, list[Hold]] = defaultdict(list)
    for hold in holds:
        own[hold.step].append(hold)
    rewrites, names = _rewrites(steps, measured, own), {relation.name for relation in measured.relations.values()}
    long_holds = [hold for hold in holds if hold.end - hold.start > max_wait / 2]
    opaque = set(opaque_steps(steps, measured.opaque))
    found: dict[tuple[str, Verdict, str], JudgedStatement] = {}
    for step in steps:
        locks = _locks(step, own.get(step, ()), max_wait)
        verdict = _verdict(step, locks, long_holds, max_wait, is_opaque=step in opaque)
        judged = JudgedStatement(
            verdict=verdict,
            statement=step.text,
            seconds=round(step.seconds, 3),
            locks=locks,
            rewrites=tuple(sorted(rewrites.get(step, ()))),
            scans=tuple(sorted(({*step.scans, *_scans(step, measured)} & names) - rewrites.get(step, set()))),
            wal=_growth(measured.wal, step),
            disk=_growth(measured.disk, step),
            error=step.error,
            advice=_advice(step, verdict, locks),
        )
        key = (step.text, verdict, step.error)
        found[key] = _sum(found[key], judged) if key in found else judged
    return list(found.values())


def _locks(step: Step, holds: Iterable[Hold], max_wait: float) -> tuple[Lock, ...]:
    """Keep the longest hold of each kind on a table, unless one that blocks more is as long."""
    longest: dict[tuple[str, str], Lock] = {}
    for hold in sorted(holds, key=lambda hold: hold.end - hold.start):
        rows = step.rows.get(hold.table) if hold.blocks == ROWS else None
        seconds = round(max(0.0, hold.end - hold.start), 3)
        longest[hold.table, hold.blocks] = Lock(hold.table, hold.blocks, hold.mode, seconds, rows)

    def matters(lock: Lock) -> bool:
        stronger = longest.get((lock.table, ALL), lock)
        is_covered = stronger is not lock and stronger.seconds >= lock.seconds - MEASURABLE
        return not is_covered and (lock.blocks != ROWS or lock.seconds > max_wait / 2)

    return tuple(lock for _, lock in sorted(longest.items()) if matters(lock))


def _verdict(
    step: Step, locks: Sequence[Lock], long_holds: Sequence[Hold], max_wait: float, *, is_opaque: bool
) -> Verdict:
    if any(lock.seconds > max_wait / 2 for lock in locks):
        return Verdict.STALLS
    middle = (step.start + step.end) / 2
    if step.seconds > max_wait / 10 and any(hold.start < middle < hold.end for hold in long_holds):
        return Verdict.PROLONGS
    if locks:
        return Verdict.BRIEF
    return Verdict.UNKNOWN if is_opaque else Verdict.HARMLESS


def _advice(step: Step, verdict: Verdict, locks: Sequence[Lock]) -> str:
    if verdict is Verdict.HARMLESS:
        return ""
    if verdict is Verdict.UNKNOWN:
        return UNOBSERVED
    if verdict is Verdict.BRIEF:
        return "run it with pgherd migrate, because clients queue behind it while it waits for its lock"
    if verdict is Verdict.PROLONGS:
        return "move it into a transaction of its own, so that it runs without the earlier lock"
    if step.seconds < max(lock.seconds for lock in locks) / 4:
        return COMMIT_SOONER
    return gentler(step.text) or (BATCHES if all(lock.blocks == ROWS for lock in locks) else IN_QUIET_HOURS)


def _rewrites(steps: Sequence[Step], measured: Measurements, holds: dict[Step, list[Hold]]) -> dict[Step, set[str]]:
    """A table with a new file was rewritten. If no mark shows when, the likeliest statement has done it."""
    found: dict[Step, set[str]] = defaultdict(set)
    files = {oid: relation.file for oid, relation in measured.relations.items() if relation.kind in "rm"}
    for step in steps:
        for mark in step.marks:
            for oid, _, file in mark.locks:
                if file and files.get(oid, file) != file and not mark.is_start:
                    found[step].add(measured.relations[oid].name)
                    files[oid] = file
    suspects = [step for step in steps if step in holds and may_lock_unseen(step, measured)]
    for oid, file in files.items():
        name = measured.relations[oid].name
        if measured.files.get(oid) not in (None, file, measured.relations[oid].file):
            tables = (name, UNKNOWN_TABLE)
            able = [one for one in suspects if any(h.table in tables and h.mode == EXCLUSIVE for h in holds[one])]
            able = [one for one in able if one.text[:4].upper() != "LOCK"]
            if (likeliest := max(able, key=lambda one: one.names(name), default=None)) is not None:
                found[likeliest].update([name] if "TRUNCATE" not in likeliest.source.upper() else [])
    return found


def _scans(step: Step, measured: Measurements) -> Iterator[str]:
    first, last = (step.marks[0].read, step.marks[-1].read) if step.marks else ({}, {})
    for oid, rows in last.items():
        if rows > first.get(oid, 0) and oid in measured.relations:
            yield measured.relations[oid].name


def _growth(totals: Sequence[tuple[float, int]], step: Step) -> int:
    """Return how far a total rose above its value at the statement's start.

    The start lies between two samples, and the lower one counts: the earlier can include a copy that is gone by then.
    """
    if step.seconds < MEASURABLE or not totals:
        return 0
    first = max(0, bisect_right(totals, step.start, key=lambda total: total[0]) - 1)
    last = bisect_right(totals, step.end + MEASURABLE, key=lambda total: total[0])
    during = [total for _, total in totals[first + 1 : last]]
    return max(during) - min(totals[first][1], during[0]) if during else 0


def _sum(earlier: JudgedStatement, later: JudgedStatement) -> JudgedStatement:
    worst = max(earlier, later, key=lambda one: max((lock.seconds for lock in one.locks), default=0))
    return replace(
        worst,
        calls=earlier.calls + 1,
        seconds=round(earlier.seconds + later.seconds, 3),
        wal=earlier.wal + later.wal,
        disk=max(earlier.disk, later.disk),
    )
