"""Statements that keep more sessions busy than usual, because each call has more to do.

A statement that is only slower may be a victim of the CPU or the disk. So each rule needs evidence in the statement's
own plan, tables or counters. The first rule that applies wins.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from msgspec.structs import replace

from pgdiagnosis.causes import Cause, Change, Fix, Kind, set_field
from pgdiagnosis.frames import Work
from pgdiagnosis.plans import LARGE, Plan, create_index
from pgdiagnosis.rules.comparison import MATTERS, MUCH, Comparison
from pgdiagnosis.rules.locks import terminate
from pgdiagnosis.rules.storage import floods_wal
from pgdiagnosis.sql_text import identifier
from pgdiagnosis.units import counted, duration, number, percent, size

SLOWER = 2
BLOCK = 8192
WARMING_UP = 1800
"""Seconds after a start in which reads from disk are blamed on the cache."""
OLD_TRANSACTION = 10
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
    def former_plan(self) -> Plan:
        return self.before.plan or NO_PLAN

    @property
    def is_new(self) -> bool:
        return not (self.before.calls or self.before.busy)

    @property
    def is_slower(self) -> bool:
        return self.work.mean >= SLOWER * self.before.mean > 0

    def cause(self, kind: Kind, title: str, detail: str, *fixes: Fix) -> Cause:
        """Build a cause whose sentence starts with the statement's duration, and whose evidence is its plans."""
        usually = "" if self.is_new else f" instead of {duration(self.before.mean)}"
        subject = f"A {'new ' if self.is_new and self.seen.usual.samples else ''}statement of {self.work.client}"
        sentence = f"{subject} takes {duration(self.work.mean)}{usually}{detail and ': '}{detail}."
        evidence = [f"plan: {self.plan}"] if self.plan.outline else []
        if self.plan.problem:
            evidence.append(f"no plan: {self.plan.problem}")
        if self.former_plan.outline not in ((), self.plan.outline):
            evidence.append(f"plan before: {self.former_plan}")
        tables = tuple(table.name for table in self.plan.tables)
        return Cause(kind, title, sentence, self.sessions, self.work.text, tuple(evidence), fixes, tables)

    def sql(self, statement: str, note: str) -> Fix:
        return Fix(statement, note, self.work.database)


def suspects(seen: Comparison) -> Iterator[Suspect]:
    """Yield the statements that are new or slower, and keep enough sessions busy."""
    for key, work in seen.now.statements.items():
        suspect = Suspect(seen, key, work, seen.before(key), seen.more_busy(key))
        if suspect.sessions >= MATTERS and (suspect.is_new or suspect.is_slower):
            yield suspect


def explained(suspect: Suspect) -> Cause | None:
    """Return the cause that lies in the statement itself, if there is one."""
    return next(filter(None, (rule(suspect) for rule in _RULES)), None)


def unexplained(suspect: Suspect) -> Cause:
    """Describe a slower statement for which no rule has found a reason."""
    advice = Fix("", "run it with EXPLAIN (ANALYZE, BUFFERS); put a write between BEGIN and ROLLBACK")
    title = f"a statement of {suspect.work.client} is slower than usual"
    return suspect.cause(Kind.SLOW_STATEMENT, title, "", advice)


def _dropped_index(suspect: Suspect) -> Cause | None:
    for scan in suspect.former_plan.scans:
        table, former = suspect.plan.table(scan), suspect.former_plan.table(scan)
        for index in scan.indexes:
            columns = former.indexes.get(index) if former else None
            if table and columns and columns not in table.indexes.values():
                cause = suspect.cause(
                    Kind.DROPPED_INDEX,
                    f"table {table.name} no longer has an index on {', '.join(columns)}",
                    f"it used the index {index}",
                    suspect.sql(create_index(table, columns), "reads and writes continue meanwhile"),
                )
                return replace(cause, objects=(index, table.name))
    return None


def _dead_rows(suspect: Suspect) -> Cause | None:
    table = max(suspect.plan.tables, key=lambda table: table.dead_rows, default=None)
    if table is None or table.dead_rows < max(LARGE, table.rows):
        return None
    if suspect.is_new and suspect.plan.writes and floods_wal(suspect.seen):
        # A bulk write leaves these rows behind itself.
        return None
    now = suspect.seen.now
    detail = f"{table.name} has {number(table.dead_rows)} dead and {number(table.rows)} live rows in {size(table.size)}"
    vacuum = suspect.sql(f"VACUUM (ANALYZE) {table.sql}", "reads and writes continue meanwhile")
    holder = now.state.oldest
    if holder and holder.transaction_age >= max(OLD_TRANSACTION, MUCH * suspect.work.longest) and table.autovacuum:
        detail += f", and {holder} has had a transaction open for {duration(holder.transaction_age)}"
        title = f"an old transaction of {holder.client} keeps dead rows in {table.name}"
        return suspect.cause(Kind.OLD_SNAPSHOT, title, detail, terminate(holder), vacuum)
    last = f"last vacuumed {duration(now.end - table.vacuumed)} ago" if table.vacuumed else "never vacuumed"
    setting = "SET (autovacuum_vacuum_scale_factor = 0.01)" if table.autovacuum else "RESET (autovacuum_enabled)"
    note = "makes autovacuum start earlier" if table.autovacuum else "autovacuum is off for this table"
    tuning = suspect.sql(f"ALTER TABLE {table.sql} {setting}", note)
    title = f"vacuum does not keep up with table {table.name}"
    return suspect.cause(Kind.VACUUM_BEHIND, title, f"{detail}, and was {last}", vacuum, tuning)


def _temporary_files(suspect: Suspect) -> Cause | None:
    work, before = suspect.work, suspect.before
    written = work.per_call(work.temporary) * BLOCK
    lowered = next((change for change in reversed(suspect.seen.changes) if change.setting == "work_mem"), None)
    if not written or written < MUCH * before.per_call(before.temporary) * BLOCK or (suspect.is_new and not lowered):
        return None
    value = lowered.old if lowered else f"{2 * suspect.seen.now.state.work_mem // 1024}kB"
    fix = set_field(f"postgresql.parameters.work_mem={value}", "ALTER SYSTEM overrides this; reset it there first")
    detail = f"each call writes {size(written)} of temporary files"
    cause = suspect.cause(Kind.TEMPORARY_FILES, "sorts and hashes no longer fit into work_mem", detail, fix)
    return replace(cause, objects=("work_mem",))


def _more_rows(suspect: Suspect) -> Cause | None:
    rows, usually = suspect.work.per_call(suspect.work.rows), suspect.before.per_call(suspect.before.rows)
    if not suspect.before.calls or rows < max(1000, 10 * usually):
        return None
    return suspect.cause(
        Kind.MORE_ROWS,
        f"a statement of {suspect.work.client} handles far more rows than usual",
        f"each call returns or changes {counted(rows, 'row')} instead of {number(usually)}",
        Fix("", "add a LIMIT, or work in batches"),
    )


def _changed_plan(suspect: Suspect) -> Cause | None:
    plan, former = suspect.plan, suspect.former_plan
    if not (plan.tables and former.outline) or plan.outline == former.outline:
        return None
    table = max(plan.tables, key=lambda table: table.analyzed or 0)
    columns = dict.fromkeys(column for scan in plan.scans if plan.table(scan) == table for column in scan.columns)
    targets = ", ".join(f"ALTER {identifier(column)} SET STATISTICS 1000" for column in columns)
    finer = [suspect.sql(f"ALTER TABLE {table.sql} {targets}", "makes ANALYZE read a larger sample")] if targets else []
    analyze = suspect.sql(f"ANALYZE {table.sql}", "updates the planner's statistics")
    title = f"the plan of a statement on {table.name} has changed"
    cause = suspect.cause(Kind.CHANGED_PLAN, title, "it has a new plan", *finer, analyze)
    if table.analyzed and table.analyzed > former.at:
        return replace(cause, change=Change(table.analyzed, "ANALYZE", f"ANALYZE {table.sql}"))
    return cause


def _cold_cache(suspect: Suspect) -> Cause | None:
    now, work, before = suspect.seen.now, suspect.work, suspect.before
    read, usually = work.per_call(work.read), before.per_call(before.read)
    if suspect.is_new or now.end - now.state.started > WARMING_UP or read < max(0.5, MUCH * usually):
        return None
    if suspect.seen.usual.start > now.state.started:
        return None
    detail = f"each call reads {number(read)} blocks from outside shared_buffers instead of {number(usually)}"
    advice = Fix("", "this ends by itself; pg_prewarm loads a table sooner")
    cause = suspect.cause(Kind.COLD_CACHE, "the cache is cold after a restart", detail, advice)
    return replace(cause, objects=("PostgreSQL started",))


def _missing_index(suspect: Suspect) -> Cause | None:
    plan = suspect.plan
    # If the statement had this plan while it was quick, the cause lies elsewhere.
    if not plan.missing_index or (suspect.former_plan.missing_index and not suspect.is_new):
        return None
    scan, table = plan.missing_index
    return suspect.cause(
        Kind.MISSING_INDEX,
        f"table {table.name} has no index on {', '.join(scan.columns)}",
        f"it reads all {counted(table.rows, 'row')} of {table.name} to find about {number(scan.rows)}",
        suspect.sql(create_index(table, scan.columns), index_note(plan)),
    )


def index_note(plan: Plan) -> str:
    """Say whether hypopg has verified the missing index."""
    if plan.cost_with_index is None:
        return "reads and writes continue meanwhile"
    return f"hypopg estimates that it saves {percent(1 - plan.cost_with_index / plan.cost)} of the cost"


_RULES: tuple[Callable[[Suspect], Cause | None], ...] = (
    _dropped_index,
    _dead_rows,
    _more_rows,
    _temporary_files,
    _changed_plan,
    _cold_cache,
    _missing_index,
)
