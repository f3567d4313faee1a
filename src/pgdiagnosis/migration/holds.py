"""Finds the locks that keep clients waiting, how long they are held, and the statements that take them.

Event triggers see each lock of a DDL command, however brief. Samples see all other locks, and when they end.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from pgdiagnosis.migration.measurements import UNTRIGGERED, Measurements, Relation, Span
from pgdiagnosis.migration.scripts import TOOL_TABLES
from pgdiagnosis.migration.steps import Step

EXCLUSIVE = "AccessExclusiveLock"
ALL, WRITES, ROWS = "reads and writes", "writes", "changes of some rows"
INSERTS = "inserts"
BLOCKS = {EXCLUSIVE: ALL} | dict.fromkeys(("ExclusiveLock", "ShareRowExclusiveLock", "ShareLock"), WRITES)
LOG_PRECISION = 0.001
"""The times of the log are cut to milliseconds, so several statements can seem to start together."""
ENDED = "/0"
"""Ends the ID of a transaction in a sample that falls between its end and the release of its locks."""
UNKNOWN_TABLE = "the tables that it names"
_OF_TOOLS = re.compile(rf".*\.({TOOL_TABLES})")
"""No application waits for these."""
_CHANGES_ROWS = re.compile(r"\b(UPDATE|DELETE|MERGE|FOR (KEY )?SHARE)\b", re.IGNORECASE)
_UNTRIGGERED = re.compile(rf"\b(?:{UNTRIGGERED})", re.IGNORECASE)
_PLAIN = re.compile(r"BEGIN|START|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE|SET|SHOW", re.IGNORECASE)


@dataclass(frozen=True)
class Hold:
    """From ``start`` to ``end``, a lock of ``step`` blocks something on a table."""

    step: Step
    table: str
    blocks: str
    mode: str
    start: float
    end: float


class _Session:
    def __init__(self, steps: Sequence[Step]) -> None:
        self._steps, self._starts = steps, [step.start for step in steps]

    def between(self, start: float, end: float) -> Sequence[Step]:
        """Return the statements that ran in that time, and the last one before it."""
        first = bisect_left(self._starts, start - LOG_PRECISION) - 1
        return self._steps[max(0, first) : bisect_right(self._starts, end)]


def holds_of(steps: Sequence[Step], measured: Measurements, least: float) -> list[Hold]:
    """Return the holds. Row locks count only if they last ``least`` seconds."""
    by_pid = defaultdict(list)
    for step in steps:
        by_pid[step.pid].append(step)
    sessions = {pid: _Session(own) for pid, own in by_pid.items()}
    found: list[Hold] = []
    for span, marked in _spans(steps, measured.spans):
        relation, session = measured.relations.get(span.relation), sessions.get(span.pid)
        if not relation or not session or _OF_TOOLS.fullmatch(relation.name):
            continue
        if owner := marked or _owner(span, relation, session):
            if span.mode in BLOCKS:
                found += _on_table(span, relation, owner, session)
            elif span.after - span.before >= least:
                found += _on_rows(span, relation, owner, session)
    known = {hold.step for hold in found if hold.blocks != ROWS}
    unseen = (step for step in steps if step not in known and may_lock_unseen(step, measured))
    tables = {one.name.partition(".")[2]: one.name for one in measured.relations.values() if one.kind in "rpm"}
    for step in unseen:
        named = sorted({tables[word] for word in re.findall(r"\w+", step.text) if word in tables})
        found += [Hold(step, table, ALL, EXCLUSIVE, step.start, step.end) for table in named or [UNKNOWN_TABLE]]
    return [*found, *_through_sequences(found, measured)]


def _through_sequences(holds: Sequence[Hold], measured: Measurements) -> Iterator[Hold]:
    """Yield a hold on each table whose inserts wait for a locked sequence."""
    for hold in holds:
        for table in measured.sequences.get(hold.table, ()):
            yield Hold(hold.step, table, INSERTS, hold.mode, hold.start, hold.end)


def may_lock_unseen(step: Step, measured: Measurements) -> bool:
    """True if the statement, or a function that it names, has a command that fires no event trigger."""
    if _UNTRIGGERED.match(step.text):
        return not any(_OF_TOOLS.fullmatch(f".{word}") for word in re.findall(r"\w+", step.text))
    is_block = step.text[:3].upper() == "DO " and _UNTRIGGERED.search(step.source)
    return bool(is_block) or (not step.is_ddl and any(step.names(f".{name}") for name in measured.lockers))


def _spans(steps: Sequence[Step], sampled: Sequence[Span]) -> Iterator[tuple[Span, Step | None]]:
    """Add the marks to the samples. A lock that first appears at the end of a command comes with that command."""
    marked: dict[tuple[int, str, int, str], tuple[Span, Step | None]] = {}
    previous: dict[int, float] = {}
    for step in steps:
        for mark in step.marks:
            for relation, mode, _ in mark.locks:
                key = (step.pid, step.transaction, relation, mode)
                new = Span(*key, previous.get(step.pid, 0), mark.entered, 0), None if mark.is_start else step
                marked.setdefault(key, new)[0].after = mark.left
            previous[step.pid] = mark.left
    for span in (span for span in sampled if not span.transaction.endswith(ENDED)):
        seen, owner = marked.pop((span.pid, span.transaction, span.relation, span.mode), (span, None))
        yield replace(span, before=max(span.before, seen.before), first=min(span.first, seen.first)), owner
    yield from marked.values()


def _owner(span: Span, relation: Relation, session: _Session) -> Step | None:
    """Choose among the statements that ran while the lock appeared."""
    steps = [step for step in session.between(span.before, span.first) if step.end + LOG_PRECISION >= span.before]
    steps = [step for step in steps if not _PLAIN.match(step.text)]
    steps = [step for step in steps if step.transaction == span.transaction] or steps

    def likelihood(step: Step) -> tuple[bool, bool]:
        may_lock = bool(step.marks or _UNTRIGGERED.search(step.source)) == (span.mode in BLOCKS)
        return may_lock, step.names(relation.name)

    return max(steps, key=likelihood, default=None)


def _on_table(span: Span, relation: Relation, owner: Step, session: _Session) -> Iterator[Hold]:
    """A later command on the same table needs no new lock, but it blocks clients all the same."""
    # REINDEX also locks its index, which the migration itself may have created.
    blocks = ALL if owner.text[:7].upper() == "REINDEX" else BLOCKS[span.mode]
    if relation.kind in "iI" and (span.mode != EXCLUSIVE or "CONCURRENTLY" in owner.text.upper()):
        return  # no client uses an index while a concurrent command locks it
    if relation.kind == "m" and blocks == WRITES:
        return
    start = max(span.before, owner.start)
    yield Hold(owner, relation.name, blocks, span.mode, start, span.after)
    for step in session.between(start, span.after):
        is_later = step is not owner and step.start >= owner.start and step.transaction == span.transaction
        if is_later and step.is_ddl and step.names(relation.name):
            yield Hold(step, relation.name, blocks, span.mode, step.start, span.after)


def _on_rows(span: Span, relation: Relation, owner: Step, session: _Session) -> Iterator[Hold]:
    """New rows block no client, except that a foreign key locks the rows that they refer to."""

    def locks_rows(step: Step) -> bool:
        if relation.name in step.rows:
            return step.rows[relation.name] > 0
        if step.is_ddl or step.start < owner.start or (step is not owner and step.transaction != span.transaction):
            return False
        if _CHANGES_ROWS.search(step.source):
            return step is owner or step.names(relation.name)
        only_adds = span.mode == "RowExclusiveLock" and re.match(r"INSERT|COPY|DO ", step.text, re.IGNORECASE)
        return step is owner and not only_adds

    if relation.kind in "rp" and (step := next(filter(locks_rows, session.between(span.before, span.after)), None)):
        yield Hold(step, relation.name, ROWS, span.mode, max(span.before, step.start), span.after)
