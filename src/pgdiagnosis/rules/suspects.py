"""The statements that keep more sessions busy than usual, and the evidence about each.

When the CPU or the disk is short, every statement is slower. The blocks that a call touches do not depend on that, so
they tell the culprit from its victims.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cached_property

from pgdiagnosis.activity import Activity, Calls, Reads
from pgdiagnosis.causes import Cause, Fix, Kind
from pgdiagnosis.charging import statement_key
from pgdiagnosis.frames import Work
from pgdiagnosis.plans import Plan, Table
from pgdiagnosis.rules.comparison import MATTERS, MUCH, Comparison
from pgdiagnosis.sessions import Session
from pgdiagnosis.units import counted, duration, number, percent, quantity

SLOWER = 2
WASTE = 1000
"""Rows that a call must read, and fifty times those that it returns, to be wasteful."""
INDEX_WASTE = 50
"""Pages of indexes that a call must read to be wasteful."""
SLOW_PLANNING = 0.002
NO_PLAN = Plan(0)


@dataclass(frozen=True)
class Suspect:
    """A statement that keeps ``sessions`` more sessions busy than usual."""

    seen: Comparison
    key: str
    work: Work
    before: Work
    sessions: float

    @property
    def plan(self) -> Plan:
        return self.work.plan or NO_PLAN

    @property
    def previous_plan(self) -> Plan:
        return self.before.plan or NO_PLAN

    @property
    def has_new_plan(self) -> bool:
        return (
            bool(self.plan.outline and self.previous_plan.outline) and self.plan.outline != self.previous_plan.outline
        )

    @property
    def is_new(self) -> bool:
        return not (self.before.calls or self.before.busy)

    @property
    def is_slower(self) -> bool:
        return self.work.mean >= SLOWER * self.before.mean > 0

    @property
    def is_more_frequent(self) -> bool:
        now, usually = self.seen.calls(self.key)
        return now >= MUCH * usually > 0

    @property
    def blocks(self) -> float:
        """Blocks per call, or 0 if no call has finished."""
        return self.work.per_call(self.work.blocks)

    @property
    def is_costlier(self) -> bool:
        usually = self.before.per_call(self.before.blocks)
        return self._has_usual_blocks and self.blocks >= max(SLOWER * usually, usually + 20)

    @property
    def has_changed(self) -> bool:
        """True if the statement itself asks more of the server than usual."""
        return self.is_new or self.is_costlier or self.is_more_frequent or (self.is_slower and self.has_new_plan)

    @property
    def may_have_changed(self) -> bool:
        """Also true for a slower statement whose blocks are not known."""
        return self.has_changed or (self.is_slower and not (self.work.calls and self._has_usual_blocks))

    @property
    def unmeasured(self) -> float:
        """Seconds per call outside of its execution, which is mostly planning. 0 unless that is the larger part."""
        now = self.seen.now
        outside = self.work.per_call(now.sessions(self.work.busy) * now.seconds - self.work.seconds)
        return outside if outside >= max(SLOW_PLANNING, self.work.mean) else 0.0

    @cached_property
    def reads(self) -> Reads | None:
        """What each call reads of its busiest table.

        The counters of a table do not say who read it. So the table must account for this statement's blocks. One that
        no plan names counts only if this statement does most of the reading in its database.
        """
        now, work = self.seen.now, self.work
        if not (rate := now.per_second(work.blocks)):
            return None
        plans = (self.plan, *(inner.plan for inner in self.plan.inner))
        named = {(table.schema, table.name) for plan in plans for table in plan.tables}
        is_dominant = work.blocks >= sum(one.blocks for one in self._neighbours) / 2
        tables = [one for one in self._activity.tables if one.blocks >= rate / MUCH]
        hidden = [one for one in tables[:1] if is_dominant and one.blocks <= MUCH * rate]
        for one in [one for one in tables if (one.schema, one.name) in named] + hidden:
            share = min(1.0, rate / one.blocks) / now.per_second(work.calls)
            return Reads(one.schema, one.name, *(figure * share for figure in one.figures))
        return None

    @property
    def waste(self) -> Reads | None:
        """The :attr:`reads`, if they are far more rows than the statement returns or changes."""
        enough = max(WASTE, 50 * self.work.per_call(self.work.rows))
        return self.reads if self.reads and self.reads.rows >= enough else None

    @property
    def index_waste(self) -> Reads | None:
        """The :attr:`reads`, if they are mostly pages of indexes, and far more than its rows need."""
        reads = self.reads
        return reads if reads and reads.index_blocks >= max(INDEX_WASTE, reads.blocks / 2, reads.rows / 20) else None

    @cached_property
    def function(self) -> Calls | None:
        """The function in which the statement spends most of its time."""
        text, spent = self.work.text.lower(), self.seen.now.weight(self.work)
        may_write = self.plan.writes or not text.startswith("select")
        is_dominant = spent >= sum(map(self.seen.now.weight, self._neighbours)) / 2
        for function in self._activity.functions:
            may_call = may_write if function.is_trigger else is_dominant or function.name.lower() in text
            if may_call and function.seconds >= spent / MUCH:
                return function
        return None

    @property
    def tables(self) -> list[Table]:
        """The plan's tables that have rows of their own."""
        return [table for table in self.plan.tables if not table.partitions]

    def cause(self, kind: Kind, title: str, detail: str, *fixes: Fix) -> Cause:
        """Build a cause whose sentence starts with the statement's duration, and that has all the evidence."""
        usually = "" if self.is_new else f" instead of {duration(self.before.mean)}"
        subject = f"A {'new ' if self.is_new and self.seen.usual.samples else ''}statement of {self.work.client}"
        sentence = f"{subject} takes {duration(self.work.mean)}{usually}{detail and ': '}{detail}."
        objects = [*([self.function.name] if self.function else []), *(table.name for table in self.plan.tables)]
        return Cause(kind, title, sentence, self.sessions, self.work.text, self.evidence, fixes, tuple(objects))

    def sql(self, statement: str, note: str) -> Fix:
        return Fix(statement, note, self.work.database)

    @property
    def evidence(self) -> tuple[str, ...]:
        return (*self._figures(), *self._plans())

    @property
    def _has_usual_blocks(self) -> bool:
        """A statement may usually touch none, but frames of older pods have none at all."""
        return bool(self.before.calls) and any(work.blocks for work in self.seen.usual.statements.values())

    @property
    def _activity(self) -> Activity:
        return self.seen.now.state.activity.get(self.work.database, Activity())

    @property
    def _neighbours(self) -> list[Work]:
        return [work for work in self.seen.now.statements.values() if work.database == self.work.database]

    def _figures(self) -> Iterator[str]:
        work, before = self.work, self.before
        if not work.calls:
            yield "no call has finished, so its blocks and rows are not counted yet"
        else:
            now, usually = self.seen.calls(self.key)
            yield f"{quantity(now, 'call')} per second" + ("" if self.is_new else f", usually {number(usually)}")
        if work.blocks:
            yield f"each call touches {_cost(work)}" + (f", usually {_cost(before)}" if self._has_usual_blocks else "")
        if (reads := self.reads) and reads.rows >= 1:
            how = "by sequential scans" if reads.scanned > reads.rows / 2 else "through indexes"
            yield f"each call reads about {counted(reads.rows, 'row')} of {reads.name}, {how}"
        if reads := self.index_waste:
            yield f"{number(reads.index_blocks)} of its blocks belong to the indexes of {reads.name}"
        if function := self.function:
            yield f"{function} takes {duration(function.seconds / max(function.calls, 0.001))} per call"
        event, samples = max(work.events.items(), key=lambda item: item[1], default=("", 0))
        if samples and samples >= (work.busy + work.blocked) / MUCH:
            yield f"waits for {event} in {percent(samples / (work.busy + work.blocked))} of the samples"

    def _plans(self) -> Iterator[str]:
        if self.plan.outline:
            yield f"plan: {self.plan}"
        if self.plan.problem:
            yield f"no plan: {self.plan.problem}"
        if self.previous_plan.outline not in ((), self.plan.outline):
            yield f"plan before: {self.previous_plan}"
        for inner in self.plan.inner:
            if not inner.function or (self.function and inner.function == self.function.id):
                yield f"plan in {inner.origin}: {inner.plan}"


def suspects(seen: Comparison) -> list[Suspect]:
    """Return the statements that keep enough sessions busy, and are new, slower or part of a queue.

    The likely culprits come first.
    """
    found = (
        Suspect(seen, key, work, seen.before(key), seen.more_busy(key)) for key, work in seen.now.statements.items()
    )
    kept = (
        one
        for one in map(_with_its_queue, found)
        if one.sessions >= MATTERS
        if one.is_new or one.is_slower or one.unmeasured or (one.is_more_frequent and seen.cpu_queue)
    )
    return sorted(kept, key=lambda one: (not one.has_changed, -one.sessions))


def _with_its_queue(suspect: Suspect) -> Suspect:
    """Calls that lock the same rows run one at a time. If each does far more work, that also explains their waits."""
    now, work = suspect.seen.now, suspect.work
    queues_behind_itself = any(_key(one.victim) == _key(one.session) == suspect.key for one in now.blockers.values())
    if not (queues_behind_itself and suspect.is_costlier):
        return suspect
    return replace(suspect, sessions=suspect.sessions + now.sessions(work.blocked))


def _key(session: Session) -> str:
    return statement_key(session.database, session.query_id, session.query)


def _cost(work: Work) -> str:
    return f"{quantity(work.per_call(work.blocks), 'block')} for {quantity(work.per_call(work.rows), 'row')}"
