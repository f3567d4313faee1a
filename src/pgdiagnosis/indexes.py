"""Finds the index that a plan lacks, and writes the statements that create it.

An index is proposed only if the planner expects the scan to keep few rows, PostgreSQL can index each key, no such index
exists, and hypopg does not contradict.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import groupby

from pgdiagnosis.causes import Fix
from pgdiagnosis.conditions import Term, Test, bare, unquoted
from pgdiagnosis.plans import LARGE, Plan, Scan, Table
from pgdiagnosis.units import counted, number, percent
from pgjobs.sql_quoting import qualified, readable_identifier

SELECTIVE = 0.05
"""An index helps a scan that keeps less than this fraction of the rows."""
MAX_KEYS = 3
MAX_PARTITIONS = 20
"""Up to this number, each partition is indexed by a statement of its own, which blocks no writes."""
ONLINE = "reads and writes continue meanwhile"


@dataclass(frozen=True)
class Index:
    """``keys`` are columns or expressions, and ``suffixes`` their operator classes or directions."""

    keys: tuple[str, ...]
    suffixes: tuple[str, ...]
    method: str = "btree"

    def on(self, table: str, *, concurrently: bool = True) -> str:
        """Return the statement that creates it."""
        keys = (key if Term(key, ()).is_column else f"({key})" for key in self.keys)
        listed = ", ".join(key + suffix for key, suffix in zip(keys, self.suffixes, strict=True))
        using = "" if self.method == "btree" else f"USING {self.method} "
        return f"CREATE INDEX{' CONCURRENTLY' * concurrently} ON {table} {using}({listed})"

    def is_among(self, keys: Sequence[str], *, whole: bool) -> bool:
        """True if an index with these keys begins like this one, or with ``whole`` contains it."""
        own = [unquoted(key) if Term(key, ()).is_column else key for key in self.keys[: None if whole else 1]]
        return own == [bare(key) for key in keys[: len(own)]]


@dataclass(frozen=True)
class Proposal:
    """The ``indexes`` that ``scan`` lacks: one, or one for each alternative. ``table`` is never a partition."""

    plan: Plan
    scan: Scan
    table: Table
    indexes: tuple[Index, ...]
    rows: float
    """How many rows of the table the planner expects to need."""

    @property
    def keys(self) -> str:
        return " and ".join(", ".join(index.keys) for index in self.indexes)

    @property
    def problem(self) -> str:
        if self.rows:
            goal = f"find about {number(self.rows)}"
        else:
            goal = f"sort them by {', '.join(self.scan.order)}" if self.scan.order else "find the first that match"
        amount = f"all {counted(self.table.rows, 'row')}" if self.scan.sequential else "many rows"
        return f"reads {amount} of {self.table.name} to {goal}"

    def fixes(self, database: str) -> Iterator[Fix]:
        """Yield the statements in the order in which to run them."""
        plan, table = self.plan, self.table
        if plan.trigrams == "available" and any("gin_trgm_ops" in index.suffixes[0] for index in self.indexes):
            yield Fix("CREATE EXTENSION IF NOT EXISTS pg_trgm", "lets an index serve patterns", database)
        note = ONLINE
        if plan.cost_with_index is not None:
            note = f"hypopg estimates that it saves {percent(1 - plan.cost_with_index / plan.cost)} of the cost"
        for index in self.indexes:
            if invalid := [name for name, keys in table.invalid.items() if index.is_among(keys, whole=True)]:
                name = qualified(table.schema, invalid[0])
                yield Fix(f"REINDEX INDEX CONCURRENTLY {name}", "this index exists, but its creation failed", database)
            elif not table.partitions:
                yield Fix(index.on(table.sql), note, database)
            elif len(table.partitions) > MAX_PARTITIONS:
                yield Fix(index.on(table.sql, concurrently=False), "all partitions; writes wait meanwhile", database)
            else:
                yield from (Fix(index.on(qualified(*one)), ONLINE, database) for one in table.partitions)
                yield Fix(index.on(table.sql, concurrently=False), "attaches them, and covers new partitions", database)


def proposal(plan: Plan, *, wasteful: str = "") -> Proposal | None:
    """Return the index for the largest table that needs one.

    A scan that already uses an index is considered only for the table that is known to be read ``wasteful``-ly.
    """
    if plan.cost_with_index is not None and plan.cost_with_index > plan.cost / 2 and not wasteful:
        return None
    found = [
        one
        for scan in plan.scans
        if (table := plan.table(scan)) and plan.whole(table).rows >= LARGE
        if scan.sequential or plan.whole(table).name == wasteful
        if (one := _for_scan(plan, scan, table))
    ]
    best = max(found, key=lambda one: one.table.rows, default=None)
    return replace(best, plan=_untried(plan)) if best and not best.scan.sequential else best


def column_of(term: Term, table: Table) -> str:
    """Return the column that a term compares as it is, or ''. Converting varchar to text changes nothing."""
    is_relabelled = term.cast == "text" and table.types.get(term.columns[0]) == "character varying"
    return term.columns[0] if term.is_column or is_relabelled else ""


def _untried(plan: Plan) -> Plan:
    return Plan(plan.at, trigrams=plan.trigrams)


def _for_scan(plan: Plan, scan: Scan, table: Table) -> Proposal | None:
    few, share = SELECTIVE * table.rows, plan.whole(table).rows / max(1.0, table.rows)
    usable = _usable(plan, table, scan.conditions)
    always = [term for term in usable if not term.alternative]
    equal = [term for term in always if term.test == Test.EQUAL]
    # Each choice has its indexes, the rows that they find, and whether all keys must be new.
    choices: list[tuple[list[Index | None], float, bool]] = []
    if order := scan.order or _order_of_index(scan, table):
        is_narrow = len(equal) == len(scan.conditions) and (equal or not scan.filtered)
        choices += [([_sorted(equal, order)], 0, True)] if is_narrow else []
    if scan.rows <= few or not scan.sequential:
        arms = groupby((term for term in usable if term.alternative), lambda term: term.alternative)
        is_complete = {term.alternative for term in usable} >= {term.alternative for term in scan.conditions}
        is_understood = len(usable) == len(scan.conditions)
        choices += [([_best(plan, always)], scan.rows, not scan.sequential)] if is_understood else []
        choices += [([_best(plan, list(arm)) for _, arm in arms], scan.rows, False)] if is_complete else []
    if scan.sequential and scan.joined_rows <= few:
        choices.append(([_best(plan, _usable(plan, table, scan.joined))], scan.joined_rows / share, False))
    for indexes, rows, whole in choices:
        missing = [index for index in dict.fromkeys(indexes) if index and not _exists(index, table, whole=whole)]
        if missing and None not in indexes:
            return Proposal(plan, scan, plan.whole(table), tuple(missing), rows * share)
    return None


def _usable(plan: Plan, table: Table, terms: Sequence[Term]) -> list[Term]:
    """Keep the terms that an index can serve. Converting a value could fail, and would then block writes."""
    found = []
    for term in terms:
        if column := column_of(term, table):
            found.append(Term(readable_identifier(column), term.columns, term.test, term.alternative))
        elif term.key in plan.immutable and (not term.cast or table.types.get(term.columns[0]) not in _TEXTS):
            found.append(term)
    return found


_TEXTS = ("text", "character varying", "character")


def _order_of_index(scan: Scan, table: Table) -> tuple[str, ...]:
    """A scan that walks an index until it has its first rows needs that order."""
    keys = table.indexes.get(scan.indexes[0], ()) if scan.limited and scan.filtered and scan.indexes else ()
    return tuple(map(readable_identifier, keys)) if all("(" not in key for key in keys) else ()


def _sorted(equal: Sequence[Term], order: Sequence[str]) -> Index:
    keys = dict.fromkeys((term.key for term in equal), "")
    for one in order:
        key = one.removesuffix(" NULLS FIRST").removesuffix(" NULLS LAST").removesuffix(" DESC")
        keys.setdefault(key, one.removeprefix(key))
    return Index(tuple(keys), tuple(keys.values()))


def _best(plan: Plan, terms: Sequence[Term]) -> Index | None:
    """Choose an index for terms that all apply. A search is assumed to be more selective than the other terms."""
    by_test = {test: [term.key for term in terms if term.test == test] for test in Test}
    if by_test[Test.SEARCH]:
        return Index((by_test[Test.SEARCH][0],), ("",), "gin")
    if by_test[Test.PREFIX]:
        return Index((by_test[Test.PREFIX][0],), (" text_pattern_ops",))
    if by_test[Test.PATTERN] and plan.trigrams:
        schema = "" if plan.trigrams == "available" else f"{readable_identifier(plan.trigrams)}."
        return Index((by_test[Test.PATTERN][0],), (f" {schema}gin_trgm_ops",), "gin")
    keys = tuple(dict.fromkeys([*by_test[Test.EQUAL], *by_test[Test.RANGE][:1]]))[:MAX_KEYS]
    return Index(keys, ("",) * len(keys)) if keys and not by_test[Test.PATTERN] else None


def _exists(index: Index, table: Table, *, whole: bool) -> bool:
    """A B-tree with the default operator class does not serve a prefix, so it never counts for one."""
    methods = ("btree", "hash") if index.method == "btree" else ("gin", "gist")
    return "text_pattern_ops" not in index.suffixes[0] and any(
        index.is_among(keys, whole=whole) and table.special.get(name, "btree") in methods
        for name, keys in table.indexes.items()
    )
