"""Explains one statement by its own plan, tables and counters. The first rule that applies wins."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence

from msgspec.structs import replace

from pgdiagnosis.causes import ALTER_SYSTEM, Cause, Change, Fix, Kind, set_field
from pgdiagnosis.indexes import SELECTIVE
from pgdiagnosis.plans import LARGE, Plan, Table
from pgdiagnosis.rules import reads, vacuum
from pgdiagnosis.rules.comparison import MUCH
from pgdiagnosis.rules.suspects import WASTE, Suspect
from pgdiagnosis.units import counted, duration, number, percent, quantity, size
from pgjobs.sql_quoting import readable_identifier

WARMING_UP = 1800
"""Seconds after a start in which reads from disk are blamed on the cache."""
MANY_SCANS, MANY_VALUES = 8, 150
"""Size of a statement from which planning it takes milliseconds."""
OUTGROWN = 10
"""Factor of growth from which a table's statistics say nothing about most of its rows."""
_PLANNER_SETTING = re.compile(
    r"enable_\w+|(?!jit_)\w+_cost|\w+_collapse_limit|effective_cache_size|plan_cache_mode|cursor_tuple_fraction"
)
_NEW_SESSIONS = "applies to new connections, so restart the application"


def explained(suspect: Suspect) -> Cause | None:
    """Return the cause that lies in the statement itself, if there is one."""
    rules = (rule for rule, needs_change in _RULES if suspect.may_have_changed or not needs_change)
    cause = next(filter(None, (rule(suspect) for rule in rules)), None)
    if cause and suspect.is_more_frequent and not suspect.is_costlier:
        return replace(cause, title=f"{cause.title}, and the statement runs far more often than usual")
    return cause


def unexplained(suspect: Suspect) -> Cause:
    """Show the evidence about a statement for which no rule has found a reason."""
    advice = Fix("", "run it with EXPLAIN (ANALYZE, BUFFERS); put a write between BEGIN and ROLLBACK")
    title = f"no cause found for a {'new' if suspect.is_new else 'slow'} statement of {suspect.work.client}"
    return suspect.cause(Kind.SLOW_STATEMENT, title, "", advice)


def _reversal(suspect: Suspect, setting: str) -> tuple[Fix, ...]:
    """Return the fixes that undo the latest change of a setting at the place where it was made, or none."""
    of_role = re.compile(rf"(ALTER (?:ROLE|USER|DATABASE) [\w\" ]+?) SET {setting}\b", re.IGNORECASE)
    for change in reversed(suspect.seen.changes):
        if found := of_role.match(change.what):
            return (suspect.sql(f"{found[1]} RESET {setting}", _NEW_SESSIONS),)
        if change.setting == setting and change.by == ALTER_SYSTEM:
            reset = suspect.sql(f"ALTER SYSTEM RESET {setting}", "returns to the manifest's value")
            return reset, suspect.sql("SELECT pg_reload_conf()", "")
        if change.setting == setting:
            return (set_field(f"postgresql.parameters.{setting}={change.old}", "needs no restart"),)
    return ()


def _for_role(suspect: Suspect, assignment: str) -> Fix:
    if not suspect.work.role:
        return Fix("", f"SET {assignment} for this statement")
    return suspect.sql(f"ALTER ROLE {readable_identifier(suspect.work.role)} SET {assignment}", _NEW_SESSIONS)


def _temporary_files(suspect: Suspect) -> Cause | None:
    work, before, state = suspect.work, suspect.before, suspect.seen.now.state
    written = work.per_call(work.temporary) * reads.BLOCK
    if not written or written < MUCH * before.per_call(before.temporary) * reads.BLOCK:
        return None
    # Rows take about three times as much space in memory as in a file.
    megabytes = math.ceil(max(MUCH * written, 2 * state.work_mem) / 2**20)
    fits = megabytes * 2**20 * math.ceil(suspect.sessions) <= (state.memory_limit or 2**32) / 4
    fewer = Fix("", "sort or group fewer rows, because the memory limit has no room for more work_mem")
    fixes = _reversal(suspect, "work_mem") or (_for_role(suspect, f"work_mem = '{megabytes}MB'") if fits else fewer,)
    detail = f"each call writes {size(written)} of temporary files"
    cause = suspect.cause(Kind.TEMPORARY_FILES, "sorts and hashes do not fit into work_mem", detail, *fixes)
    return replace(cause, objects=("work_mem",))


def _less_memory(suspect: Suspect) -> Cause | None:
    return _temporary_files(suspect) if _reversal(suspect, "work_mem") else None


def _new_temporary_files(suspect: Suspect) -> Cause | None:
    """Files are often an effect, as of a sort that an index would avoid. For a new statement, they come even later."""
    return None if suspect.is_new else _temporary_files(suspect)


def _more_rows(suspect: Suspect) -> Cause | None:
    rows, usually = suspect.work.per_call(suspect.work.rows), suspect.before.per_call(suspect.before.rows)
    if not suspect.before.calls or rows < max(WASTE, 10 * usually):
        return None
    return suspect.cause(
        Kind.MORE_ROWS,
        f"a statement of {suspect.work.client} handles far more rows than usual",
        f"each call returns or changes {counted(rows, 'row')} instead of {number(usually)}",
        Fix("", "add a LIMIT, or work in batches"),
    )


def _many_rows(suspect: Suspect) -> Cause | None:
    rows = suspect.work.per_call(suspect.work.rows)
    holds_up = suspect.seen.cpu_queue or (suspect.sessions >= 2 and suspect.seen.has_baseline)
    if not suspect.is_new or suspect.plan.writes or rows < 10 * WASTE or not holds_up:
        return None
    title = f"a new statement of {suspect.work.client} returns very many rows"
    detail = f"each call returns {counted(rows, 'row')}"
    return suspect.cause(Kind.MORE_ROWS, title, detail, Fix("", "add a LIMIT, or filter the rows in the statement"))


def _compilation(suspect: Suspect) -> Cause | None:
    work, before = suspect.work, suspect.before
    if not work.compiling or work.compiling < work.seconds / 2 or before.compiling > before.seconds / 2:
        return None
    detail = f"JIT compilation takes {percent(min(1, work.compiling / work.seconds))} of that"
    fix = set_field("postgresql.parameters.jit=off", "needs no restart")
    cause = suspect.cause(Kind.COMPILATION, f"JIT slows a statement of {work.client} down", detail, fix)
    return replace(cause, objects=("jit", "jit_above_cost"))


def _differing_settings(suspect: Suspect) -> list[str]:
    """Return the settings that differ between the usual plan and a new one."""
    now, before = suspect.plan.settings, suspect.previous_plan.settings
    return [name for name in sorted({*now, *before}) if suspect.has_new_plan and now.get(name) != before.get(name)]


def _changed_setting(suspect: Suspect) -> Cause | None:
    names = [name for name in _differing_settings(suspect) if _reversal(suspect, name)]
    return _blame_settings(suspect, names, "has changed") if names else None


def _preceding_setting(suspect: Suspect) -> Cause | None:
    """Suspect a setting if only the change or only its effect on the plan is known.

    A cheap statement may never have been examined, and a new pod has not seen the previous value.
    """
    names = _differing_settings(suspect)
    if not names and ((suspect.waste and suspect.is_costlier) or _passes_over_index(suspect)):
        changes = (change for change in suspect.seen.changes if _PLANNER_SETTING.fullmatch(change.setting))
        names = sorted({change.setting for change in changes if _may_have_changed_plan(suspect, change)})
    return _blame_settings(suspect, names, "has probably changed") if names else None


def _may_have_changed_plan(suspect: Suspect, change: Change) -> bool:
    """False if the plans from before and after the change are equal, or if the plan changed only later."""
    before, now = suspect.previous_plan, suspect.plan
    if not (before.outline and now.outline):
        return True
    return suspect.has_new_plan == (before.at < change.at <= now.at)


def _passes_over_index(suspect: Suspect) -> bool:
    """True if the plan scans a large table for a few rows, although an index leads to them."""
    return any(
        keys[0] in scan.columns and name not in table.special
        for scan in suspect.plan.scans
        if scan.sequential and (table := suspect.plan.table(scan))
        if table.rows >= LARGE and scan.rows <= SELECTIVE * table.rows
        for name, keys in table.indexes.items()
    )


def _blame_settings(suspect: Suspect, names: Sequence[str], verb: str) -> Cause:
    recorded = {change.setting: change.what for change in suspect.seen.changes}
    details: list[str] = []
    fixes: list[Fix] = []
    for name in names:
        details.append(recorded.get(name) or f"{name} is now {suspect.plan.settings.get(name, 'at its default')}")
        advice = Fix("", f"set {name} back to {suspect.previous_plan.settings.get(name, 'its default')}")
        fixes += _reversal(suspect, name) or (advice,)
    title = f"a change of {' or '.join(names)} {verb} the plan of a statement"
    return replace(suspect.cause(Kind.CHANGED_PLAN, title, "; ".join(details), *fixes), objects=tuple(names))


def _is_underestimated(suspect: Suspect) -> bool:
    """A plan's cost is at least the blocks that it expects."""
    plan = suspect.plan
    # The cost omits large values, and without a condition or a join there is nothing to estimate.
    blocks = suspect.blocks - suspect.reads.toast_blocks if suspect.reads else 0
    return blocks >= max(100, MUCH * plan.cost) and any(scan.terms or scan.joined for scan in plan.scans)


def _stale_statistics(suspect: Suspect, share: float = 0.2) -> Cause | None:
    """Blame old statistics only if that share of a table has changed, and the plan shows their effect."""
    plan = suspect.plan
    stale = [table for table in suspect.tables if table.changed_rows >= max(WASTE, share * table.rows)]
    if not stale or not (plan.repeated or suspect.has_new_plan or _is_underestimated(suspect)):
        return None
    if all(scan.rows <= 1 for scan in plan.scans) and reads.ignored_index(suspect):
        return None  # these statistics already lead to the best plan, but the sessions run another one
    table = max(stale, key=lambda table: table.changed_rows / max(1.0, table.rows))
    fixes = [suspect.sql(f"ANALYZE {', '.join(one.sql for one in stale)}", "updates the planner's statistics")]
    if not table.autovacuum:
        fixes.append(suspect.sql(f"ALTER TABLE {table.sql} RESET (autovacuum_enabled)", "keeps them up to date"))
    detail = f"{number(table.changed_rows)} rows of {table.name} have changed since its last ANALYZE"
    return suspect.cause(Kind.STALE_STATISTICS, f"the statistics of table {table.name} are stale", detail, *fixes)


def _outgrown_statistics(suspect: Suspect) -> Cause | None:
    """The proposal of an index relies on the planner's estimates, so these come first if they are far off."""
    has_grown = any(table.rows >= OUTGROWN * table.counted_rows > 0 for table in suspect.tables)
    return _stale_statistics(suspect) if has_grown and _is_underestimated(suspect) else None


def _has_new_estimate(suspect: Suspect, table: Table) -> bool:
    """True if the share of the rows that the planner expects has jumped. Otherwise a new sample changes nothing."""

    def share(plan: Plan) -> float:
        own = plan.named(table.schema, table.name)
        rows = max((scan.rows for scan in plan.scans if own and plan.table(scan) == own), default=0)
        return max(1.0, rows) / max(1.0, own.rows if own else 0)

    now, before = share(suspect.plan), share(suspect.previous_plan)
    return max(now, before) >= 10 * min(now, before)


def _changed_plan(suspect: Suspect) -> Cause | None:
    plan = suspect.plan
    if not (suspect.tables and suspect.has_new_plan):
        return None
    table = max(suspect.tables, key=lambda table: table.analyzed or 0)
    title = f"the plan of a statement on {table.name} has changed"
    if not table.analyzed or table.analyzed < suspect.previous_plan.at or not _has_new_estimate(suspect, table):
        # A small batch is enough if the statement asks for its new values.
        if _is_underestimated(suspect) and (cause := _stale_statistics(suspect, share=0)):
            return cause
        advice = Fix("", "compare both plans with the recent changes of its tables, views and policies")
        return suspect.cause(Kind.CHANGED_PLAN, title, "it has a new plan", advice)
    columns = dict.fromkeys(column for scan in plan.scans if plan.table(scan) == table for column in scan.columns)
    targets = ", ".join(f"ALTER {readable_identifier(column)} SET STATISTICS 1000" for column in columns)
    finer = [suspect.sql(f"ALTER TABLE {table.sql} {targets}", "makes ANALYZE read a larger sample")] if targets else []
    analyze = suspect.sql(f"ANALYZE {table.sql}", "updates the planner's statistics")
    cause = suspect.cause(Kind.CHANGED_PLAN, title, "it has a new plan", *finer, analyze)
    return replace(cause, change=Change(table.analyzed, "ANALYZE", f"ANALYZE {table.sql}"))


def _new_indexes(suspect: Suspect) -> Cause | None:
    reads = suspect.reads
    if not (reads and suspect.plan.writes and suspect.is_costlier and reads.index_blocks >= reads.blocks / 2):
        return None
    creation = re.compile(rf"CREATE (UNIQUE )?INDEX .*\bON [\w\" .]*\b{re.escape(reads.name)}\b", re.IGNORECASE)
    if not (created := [change for change in suspect.seen.changes if creation.match(change.what)]):
        return None
    title = f"new indexes make each write to {reads.name} more expensive"
    advice = Fix("", "drop those that no statement needs; an update of an indexed column must write to all indexes")
    detail = f"each call touches {quantity(reads.index_blocks, 'page')} of indexes"
    return replace(suspect.cause(Kind.COSTLY_WRITES, title, detail, advice), change=created[-1])


def _cold_cache(suspect: Suspect) -> Cause | None:
    now, work, before = suspect.seen.now, suspect.work, suspect.before
    read, usually = work.per_call(work.read), before.per_call(before.read)
    if suspect.is_new or now.end - now.state.started > WARMING_UP or read < max(0.5, MUCH * usually):
        return None
    if suspect.seen.usual.start > now.state.started or suspect.is_costlier:
        return None
    detail = f"each call reads {quantity(read, 'block')} from outside shared_buffers instead of {number(usually)}"
    advice = Fix("", "this ends by itself; pg_prewarm loads a table sooner")
    cause = suspect.cause(Kind.COLD_CACHE, "the cache is cold after a restart", detail, advice)
    return replace(cause, objects=("PostgreSQL started",))


def _slow_function(suspect: Suspect) -> Cause | None:
    """A function that has become slower touches no more blocks, but takes more CPU or waits."""
    seen, function = suspect.seen, suspect.function
    if not function or not (suspect.has_changed or seen.uses_more_cpu or not seen.cpu_queue):
        return None
    if suspect.is_new and suspect.sessions < 2 and not seen.cpu_queue:
        return None
    times = function.calls / max(0.001, seen.calls(suspect.key)[0])
    detail, advice = f"most of that is spent in the {function}", "make the function cheaper, or move it out of the call"
    if suspect.work.calls and times >= 100:
        detail = f"it calls the {function} about {quantity(times, 'time')}"
        advice = "do not call it for each row: use a join, or (SELECT function()) if its arguments are the same"
    return suspect.cause(Kind.SLOW_FUNCTION, f"the {function} slows a statement down", detail, Fix("", advice))


def _slow_planning(suspect: Suspect) -> Cause | None:
    has_many_values = suspect.work.text.count("$") >= MANY_VALUES or "/*, ... */" in suspect.work.text
    if not suspect.unmeasured or not (has_many_values or suspect.plan.relations >= MANY_SCANS):
        return None
    if not (suspect.has_changed or suspect.seen.uses_more_cpu) or not suspect.seen.has_baseline:
        return None
    advice = "pass the values as one array, with = ANY($1)" if has_many_values else "use a prepared statement"
    detail = f"parsing and planning take another {duration(suspect.unmeasured)}"
    title = f"a statement of {suspect.work.client} takes longer to plan than to run"
    return suspect.cause(Kind.SLOW_PLANNING, title, detail, Fix("", advice))


_RULES: tuple[tuple[Callable[[Suspect], Cause | None], bool], ...] = (
    (reads.dropped_index, False),
    (vacuum.dead_rows, True),
    (_more_rows, False),
    (_less_memory, False),
    (_changed_setting, True),
    (_compilation, False),
    (_cold_cache, False),
    (vacuum.empty_pages, True),
    (reads.hidden_column, True),
    (_outgrown_statistics, True),
    (reads.missing_index, True),
    (reads.deep_offset, True),
    (_new_temporary_files, False),
    (_new_indexes, True),
    (vacuum.worn_index, True),
    (vacuum.unmarked_pages, True),
    (reads.endless_recursion, True),
    (_preceding_setting, True),
    (_stale_statistics, True),
    (reads.ignored_index, True),
    (reads.generic_plan, True),
    (reads.walked_index, True),
    (reads.repeated_scan, True),
    (_changed_plan, True),
    (reads.all_partitions, True),
    (_slow_function, False),
    (reads.large_values, True),
    (_temporary_files, True),
    (reads.large_scan, True),
    (_many_rows, True),
    (_slow_planning, False),
)
"""Each rule, and whether it needs a statement that has changed. The others compare with the usual themselves."""
