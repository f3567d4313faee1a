"""Statements that read far more than they return: for lack of an index, or because of how they are written."""

from __future__ import annotations

import re
from collections.abc import Iterator

from msgspec.structs import replace

from pgdiagnosis.causes import Cause, Fix, Kind, set_field
from pgdiagnosis.conditions import Test
from pgdiagnosis.indexes import ONLINE, Index, Proposal, column_of, proposal
from pgdiagnosis.plans import LARGE, MOST_NODES, Table
from pgdiagnosis.rules.storage import floods_wal
from pgdiagnosis.rules.suspects import Suspect
from pgdiagnosis.units import counted, number, size
from pgjobs.sql_quoting import qualified, readable_identifier

BLOCK = 8192
_OFFSET = re.compile(r"\bOFFSET\b", re.IGNORECASE)
_NOT_IN = re.compile(r"\bNOT\s+IN\s*\(\s*SELECT\b", re.IGNORECASE)
_PURPOSES = (
    (r"ORDER BY random\(\)", "shuffles all rows", "choose random keys first, or use TABLESAMPLE"),
    (r"^SELECT DISTINCT\b", "looks for distinct values in much", "keep the values, or the latest rows, in a table"),
    (r"\bcount\(", "counts many rows", "count up to a LIMIT, use EXISTS, keep a counter, or show an estimate"),
    (r"\b(sum|avg)\(|\bGROUP BY\b", "aggregates many rows", "keep the result in a summary table, or cache it"),
    (r"\bOVER\b", "computes a window over many rows", "filter before the window, or use LATERAL with a LIMIT"),
    ("", "reads much", "read less in each call: narrow the condition, or cache the result"),
)
"""Words of a statement that reads many rows, what it does with them, and the advice."""


def dropped_index(suspect: Suspect) -> Cause | None:
    for scan in suspect.previous_plan.scans:
        table, previous = suspect.plan.table(scan), suspect.previous_plan.table(scan)
        for index in scan.indexes:
            keys = previous.indexes.get(index) if previous else None
            if table and previous and keys and keys not in table.indexes.values():
                title = f"table {table.name} no longer has an index on {', '.join(keys)}"
                fix = suspect.sql(_recreation(table, previous, index), ONLINE)
                cause = suspect.cause(Kind.DROPPED_INDEX, title, f"it used the index {index}", fix)
                return replace(cause, objects=(index, table.name))
    return None


def _recreation(table: Table, previous: Table, index: str) -> str:
    if index in table.invalid:
        return f"REINDEX INDEX CONCURRENTLY {qualified(table.schema, index)}"
    if (definition := previous.definitions.get(index, "")) and definition.isprintable():
        return definition.replace(" INDEX ", " INDEX CONCURRENTLY ", 1)
    keys = previous.indexes[index]
    return Index(tuple(map(readable_identifier, keys)), ("",) * len(keys)).on(table.sql)


def hidden_column(suspect: Suspect) -> Cause | None:
    """Report a condition that wraps an indexed column, unless an index on that expression is the usual answer."""
    plan = suspect.plan
    for scan in plan.scans:
        table = plan.table(scan)
        if not table or not scan.sequential or plan.whole(table).rows < LARGE:
            continue
        indexed = {keys[0]: name for name, keys in table.indexes.items() if name not in table.special}
        for term in scan.terms:
            column = term.columns[0]
            if column_of(term, table) or column not in indexed or (term.key in plan.immutable and not term.cast):
                continue
            does = f"converts {column} to {term.cast}" if term.cast else f"computes with {column}"
            return suspect.cause(
                Kind.UNUSABLE_INDEX,
                f"a statement of {suspect.work.client} cannot use the index on {column} of {plan.whole(table).name}",
                f"its condition {does}, so it reads all rows instead of using {indexed[column]}",
                Fix("", f"compare {column} itself with a value or range of its type, {table.types.get(column)}"),
            )
    return None


def missing_index(suspect: Suspect) -> Cause | None:
    for where, found in _proposals(suspect):
        return suspect.cause(
            Kind.MISSING_INDEX,
            f"table {found.table.name} has no index on {found.keys}",
            f"{where} {found.problem}",
            *found.fixes(suspect.work.database),
        )
    return None


def _proposals(suspect: Suspect) -> Iterator[tuple[str, Proposal]]:
    """Yield who reads, and the index. If the counters name a table, an index of another one cannot be the answer."""
    waste = suspect.waste or suspect.index_waste
    wasteful = waste.name if waste and not _OFFSET.search(suspect.work.text) else ""
    function = suspect.function.id if suspect.function else 0
    inner = [(f"its {one.origin}", one.plan) for one in suspect.plan.inner if one.function in (0, function)]
    for where, plan in (("it", suspect.plan), *inner):
        found = proposal(plan, wasteful=wasteful)
        if found and (not waste or waste.name == found.table.name) and _is_borne_out(suspect, found):
            yield where, found


def _is_borne_out(suspect: Suspect, found: Proposal) -> bool:
    """False if the counters show that the scan stops early, or that the statement needs much of the table."""
    work, scanned = suspect.work, found.plan.table(found.scan)
    if work.per_call(work.rows) > found.table.rows / 10:
        return False
    return not (work.blocks and scanned and found.scan.sequential) or suspect.blocks >= scanned.size / BLOCK / 10


def deep_offset(suspect: Suspect) -> Cause | None:
    if not (suspect.waste and _OFFSET.search(suspect.work.text)):
        return None
    return suspect.cause(
        Kind.LARGE_SCAN,
        f"a statement of {suspect.work.client} skips many rows of {suspect.waste.name} with OFFSET",
        f"it reads about {counted(suspect.waste.rows, 'row')} to return the last of them",
        Fix("", "continue after the last key that was shown, as in WHERE id > $1 ORDER BY id LIMIT 20"),
    )


def ignored_index(suspect: Suspect) -> Cause | None:
    """Report sequential scans that the counters show, although the statement can be planned without one."""
    plan, waste = suspect.plan, suspect.waste
    if not waste or waste.scanned <= waste.rows / 2 or suspect.function:
        return None
    scans = [(scan, table) for scan in plan.scans if (table := plan.table(scan)) and table.name == waste.name]
    if not scans or not all(scan.indexes and scan.columns for scan, _ in scans):
        return None
    scan, table = scans[0]
    types = ", ".join(f"{column} is {table.types.get(column)}" for column in scan.columns)
    return suspect.cause(
        Kind.UNUSABLE_INDEX,
        f"the sessions of {suspect.work.client} do not use the index {scan.indexes[0]}",
        f"it scans {counted(waste.rows, 'row')}, but uses the index with parameters of the columns' own types",
        Fix("", f"send each parameter with its column's type ({types}); then check the sessions' planner settings"),
    )


def generic_plan(suspect: Suspect) -> Cause | None:
    """A prepared statement's plan assumes an average value. Its rows show that the real ones are rare."""
    plan, waste = suspect.plan, suspect.waste
    for scan in plan.scans if plan.is_generic and waste and plan.relations == 1 else ():
        table = plan.table(scan)
        if table and scan.sequential and scan.terms and all(term.test == Test.EQUAL for term in scan.terms):
            columns = {column_of(term, table) for term in scan.terms}
            usable = [name for name, keys in table.indexes.items() if set(keys[: len(columns)]) == columns]
            if (usable := [name for name in usable if name not in table.special]) and "Aggregate" not in plan.outline:
                return suspect.cause(
                    Kind.CHANGED_PLAN,
                    f"the generic plan of a prepared statement of {suspect.work.client} ignores the index {usable[0]}",
                    f"it expects {counted(scan.rows, 'row')} for any value, and so scans {table.name}",
                    set_field("postgresql.parameters.plan_cache_mode=force_custom_plan", "plans each call again"),
                )
    return None


def walked_index(suspect: Suspect) -> Cause | None:
    """The planner expects matching rows to be spread evenly, and so to find the first ones soon."""
    waste = suspect.waste
    for scan in suspect.plan.scans:
        if waste and scan.table == waste.name and scan.limited and scan.filtered and scan.indexes:
            return suspect.cause(
                Kind.LARGE_SCAN,
                f"a statement of {suspect.work.client} walks the index {scan.indexes[0]} to find its first rows",
                f"the plan follows the order for its LIMIT, and its filter discards about {counted(waste.rows, 'row')}",
                Fix("", "sort by the columns of the condition, or filter in a MATERIALIZED subquery and sort after it"),
            )
    return None


def endless_recursion(suspect: Suspect) -> Cause | None:
    is_running_on = not suspect.work.calls or suspect.is_costlier
    if "Recursive Union" not in suspect.plan.outline or not is_running_on:
        return None
    return suspect.cause(
        Kind.LARGE_SCAN,
        f"a recursive statement of {suspect.work.client} "
        + ("goes far deeper" if suspect.work.calls else "does not end"),
        "it follows references between rows, which may form a cycle",
        Fix("", "find the cycle in the data, cancel the running calls, and add a CYCLE clause or a limit on the depth"),
    )


def repeated_scan(suspect: Suspect) -> Cause | None:
    repeated = [table for table in suspect.tables if table.name in suspect.plan.repeated and table.rows >= LARGE / 10]
    if not repeated:
        return None
    table = max(repeated, key=lambda table: table.rows)
    advice = "give the join or subquery a condition that compares two columns for equality, outside of any OR"
    if _NOT_IN.search(suspect.work.text):
        advice = "write NOT EXISTS instead of NOT IN, which PostgreSQL cannot turn into a join"
    return suspect.cause(
        Kind.LARGE_SCAN,
        f"a statement of {suspect.work.client} goes through table {table.name} again for each row",
        f"a subquery or nested loop repeats all {counted(table.rows, 'row')} of {table.name}",
        Fix("", advice),
    )


def all_partitions(suspect: Suspect) -> Cause | None:
    plan = suspect.plan
    roots = [root for root in plan.tables if root.partitions]
    # A plan with parameters lists partitions that its execution skips.
    is_read = not suspect.work.blocks or suspect.blocks >= plan.relations / 2 or suspect.unmeasured
    if not roots or plan.relations < MOST_NODES or not is_read:
        return None
    return suspect.cause(
        Kind.LARGE_SCAN,
        f"a statement of {suspect.work.client} visits too many partitions of {roots[0].name}",
        f"its plan has {plan.relations} scans",
        Fix("", "add a condition on the plain partition key, so that PostgreSQL skips the other partitions"),
    )


def large_values(suspect: Suspect) -> Cause | None:
    reads = suspect.reads
    if not reads or reads.toast_blocks < max(20, suspect.blocks / 2):
        return None
    return suspect.cause(
        Kind.LARGE_VALUES,
        f"a statement of {suspect.work.client} handles large values of {reads.name}",
        f"each call touches {size(reads.toast_blocks * BLOCK)} of blocks in which they are stored (TOAST)",
        Fix("", "leave the large column out, or keep the parts that it needs in columns of their own"),
    )


def large_scan(suspect: Suspect) -> Cause | None:
    """Report reading for which no index is known. One report that delays no client is only load."""
    plan, seen, waste = suspect.plan, suspect.seen, suspect.waste
    if (plan.writes and floods_wal(seen)) or (suspect.is_new and suspect.sessions < 2 and not seen.cpu_queue):
        return None
    scans = {plan.whole(table).name: scan for scan in plan.scans if (table := plan.table(scan))}
    large = [table for table in suspect.tables if table.rows >= LARGE and scans[plan.whole(table).name].sequential]
    if waste:
        name, rows = waste.name, waste.rows
    elif large and not suspect.work.calls and seen.has_baseline:
        name, rows = max(((plan.whole(one).name, plan.whole(one).rows) for one in large), key=lambda one: one[1])
    else:
        return None
    does, advice = next(purpose for words, *purpose in _PURPOSES if re.search(words, suspect.work.text, re.IGNORECASE))
    if name not in scans and plan.outline:
        does, advice = "reads much", f"look for a trigger, function, policy or foreign key that reads {name}"
    returned = f" to return {number(suspect.work.per_call(suspect.work.rows))}" if waste else ""
    title = f"a statement of {suspect.work.client} {does} of table {name}"
    return suspect.cause(Kind.LARGE_SCAN, title, f"it reads about {counted(rows, 'row')}{returned}", Fix("", advice))
