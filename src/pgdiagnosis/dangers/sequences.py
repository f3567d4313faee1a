"""Advice on sequences and integer keys that are near their end."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from pgdiagnosis.care import Advice
from pgdiagnosis.causes import Fix
from pgdiagnosis.dangers.sequence_queries import Column, Limit, Source
from pgdiagnosis.units import size
from pgjobs.sql_quoting import qualified, readable_identifier

NAMED = 3
"""Objects that a note names. The others are counted."""


def on_sequences(database: str, sources: Iterable[Source]) -> Iterator[Advice]:
    """Yield one piece of advice for each source. A column that several sources feed is widened for the first."""
    widened: set[Column | None] = set()
    for source in sources:
        if limits := [limit for limit in source.limits if limit.column is None or limit.column not in widened]:
            widened.update(limit.column for limit in limits)
            yield Advice("sequences", _sentence(source, limits[0]), _fix(database, source, limits))


def _sentence(source: Source, limit: Limit) -> str:
    name = qualified(source.schema, source.name)
    state = (
        f"The sequence {name} is at"
        if source.key is None
        else f"The key {name}.{readable_identifier(source.key)} is near"
    )
    if limit.column:
        what = f"the {limit.column.type} column {_table(limit.column)}.{readable_identifier(limit.column.name)}"
    else:
        what = f"its type {limit.base}" if limit.kind == "type" else "its range"
    used = f"has used {int(limit.used * 1000) / 10:g}% of {what}"
    return f"{state} {source.value:,} and {used}. Inserts fail beyond {limit.last:,}."


def _fix(database: str, source: Source, limits: Sequence[Limit]) -> Fix:
    if any(limit.kind != "bound" and abs(limit.last) >= 2**63 - 1 for limit in limits):
        return Fix("", f"bigint is the widest type of a sequence. Renumber the rows in database {database}")
    changes: dict[str, list[str]] = defaultdict(list)
    for limit in limits:
        if limit.column:
            wider = "numeric(19)" if limit.base == "numeric" else "bigint"
            changes[_table(limit.column)].append(f"ALTER COLUMN {readable_identifier(limit.column.name)} TYPE {wider}")
    statements = [f"ALTER TABLE {table} {', '.join(parts)}" for table, parts in changes.items()]
    options = {"type": "AS bigint", "bound": "NO MINVALUE" if source.descends else "NO MAXVALUE"}
    if own := [option for kind, option in options.items() if any(limit.kind == kind for limit in limits)]:
        statements.append(f"ALTER SEQUENCE {qualified(source.schema, source.name)} {' '.join(own)}")
    code, cost = "; ".join(statements), _cost(limits)
    if obstacles := sorted({name for limit in limits if limit.column for name in limit.column.obstacles}):
        steps = f"In database {database}, replace or drop that first, and then run: {code}"
        return Fix("", f"the type cannot change because of {_some(obstacles)}. {steps}; this {cost}")
    return Fix(code, cost, database)


def _cost(limits: Sequence[Limit]) -> str:
    columns = [limit.column for limit in limits if limit.column]
    rewritten = {
        _table(limit.column): limit.column.size for limit in limits if limit.column and limit.base != "numeric"
    }
    if rewritten:
        amount = f" ({size(total)})" if (total := sum(rewritten.values())) else ""
        cost = f"rewrites {_some(list(rewritten))}{amount} with all indexes, and blocks reads and writes meanwhile"
    else:
        cost = "needs a lock, but rewrites no table"
    if domains := sorted({column.type for column in columns if column.is_domain}):
        cost += f"; the checks of the domain {_some(domains)} no longer apply"
    return f"{cost}; the application must accept larger numbers"


def _table(column: Column) -> str:
    return qualified(column.schema, column.table)


def _some(names: Sequence[str]) -> str:
    return ", ".join(names[:NAMED]) + (f" and {len(names) - NAMED} more" if len(names) > NAMED else "")
