"""The outline of a statement's plan, and the state of its tables. Neither contains a value of the statement."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any

from msgspec import Struct

from pgdiagnosis.conditions import Term, Test, key_of, terms
from pgjobs.sql_quoting import qualified, readable_identifier
from pgjobs.values import UnixTime

LARGE = 10_000
"""Rows from which a sequential scan is worth avoiding."""
MOST_NODES = 12
MOST_TERMS = 8
LEADER_BUSY = 0.3
"""The share of its time that the planner expects a leader to spend on each parallel worker."""

Node = Mapping[str, Any]
_ORDER = re.compile(r"(.*?)((?: DESC)?(?: NULLS (?:FIRST|LAST))?)")
_EXTREME = re.compile(r"(?:PARTIAL )?(?:min|max)\((.*)\)")
_KEEPS_ORDER = ("Gather", "Gather Merge", "Append", "Merge Append", "LockRows", "Result", "Subquery Scan")


class Reference(Struct, frozen=True):
    """A foreign key of the table ``schema.table``."""

    name: str
    schema: str
    table: str
    columns: tuple[str, ...]


class Table(Struct, frozen=True, omit_defaults=True):
    """A table's statistics. ``changed_rows`` counts the writes since its last ANALYZE.

    ``indexes`` maps the name of each valid index to its keys, and ``invalid`` those of the others. A key is a column's
    name or an expression. ``special`` are the indexes that are partial or not B-trees, with their access method.
    ``definitions`` has those that the plan uses. ``types`` has the types of the columns that the plan compares.

    A partition names its ``root``, which lists its first ``partitions`` and has the rows of all.
    """

    schema: str
    name: str
    rows: float = 0
    dead_rows: float = 0
    size: float = 0
    vacuumed: UnixTime | None = None
    analyzed: UnixTime | None = None
    autovacuum: bool = True
    indexes: dict[str, tuple[str, ...]] = {}
    changed_rows: float = 0
    invalid: dict[str, tuple[str, ...]] = {}
    special: dict[str, str] = {}
    definitions: dict[str, str] = {}
    types: dict[str, str] = {}
    root: tuple[str, str] | None = None
    partitions: tuple[tuple[str, str], ...] = ()
    counted_rows: float = 0
    """Rows at its last ANALYZE or VACUUM; 0 if unknown."""

    @property
    def sql(self) -> str:
        return qualified(self.schema, self.name)


class Scan(Struct, frozen=True, omit_defaults=True):
    """A plan node that reads a table, and expects ``rows``.

    ``columns`` are those that its conditions compare, equality first, and ``terms`` the conditions in full. ``order``
    is the sort of which only the first rows are needed. ``joined`` are the keys of a join that gives ``joined_rows``.
    """

    schema: str
    table: str
    sequential: bool
    rows: float
    columns: tuple[str, ...] = ()
    indexes: tuple[str, ...] = ()
    terms: tuple[Term, ...] = ()
    order: tuple[str, ...] = ()
    joined: tuple[Term, ...] = ()
    joined_rows: float = 0
    filtered: bool = False
    """True if it discards rows after it has read them."""
    limited: bool = False
    """True if it stops after its first rows."""

    @property
    def conditions(self) -> tuple[Term, ...]:
        """The terms. Older pods report only the columns."""
        return self.terms or tuple(Term(readable_identifier(column), (column,)) for column in self.columns)


class Inner(Struct, frozen=True):
    """A statement that another one runs. ``origin`` is a foreign key, or the ``function`` with that ID."""

    origin: str
    plan: Plan
    function: int = 0


class Plan(Struct, frozen=True, omit_defaults=True):
    """The result of examining a statement at the time ``at``. If there is no plan, ``problem`` says why."""

    at: UnixTime
    outline: tuple[str, ...] = ()
    cost: float = 0
    scans: tuple[Scan, ...] = ()
    tables: tuple[Table, ...] = ()
    cost_with_index: float | None = None
    """Cost with the proposed index, as estimated by hypopg. None without that extension."""
    problem: str = ""
    relations: int = 0
    """Number of scans, of which ``scans`` has the first."""
    repeated: tuple[str, ...] = ()
    """Tables that a subquery or nested loop reads completely, again for each row."""
    deletes: tuple[str, str] | None = None
    settings: dict[str, str] = {}
    """Settings of the planner that differ from PostgreSQL's defaults."""
    immutable: tuple[str, ...] = ()
    """Expressions of the terms that PostgreSQL can index."""
    trigrams: str = ""
    """The schema of pg_trgm, ``available`` if it is not created yet, or empty."""
    inner: tuple[Inner, ...] = ()
    is_generic: bool = False
    """True if the application sends parameters, whose values the planner did not know."""
    shape: tuple[tuple[int, tuple[str, ...]], ...] = ()
    """For each node of the outline: its depth, and the columns that its conditions compare. Older pods omit it."""

    def __str__(self) -> str:
        return ", ".join(self.outline)

    @property
    def writes(self) -> bool:
        return any(node.startswith("ModifyTable") for node in self.outline)

    def table(self, scan: Scan) -> Table | None:
        return self.named(scan.schema, scan.table)

    def named(self, schema: str, name: str) -> Table | None:
        return next((table for table in self.tables if (table.schema, table.name) == (schema, name)), None)

    def whole(self, table: Table) -> Table:
        """Return the partitioned table of a partition, or else the table itself."""
        return (table.root and self.named(*table.root)) or table


def outline(explained: Node, at: float) -> Plan:
    """Convert the result of ``EXPLAIN (VERBOSE, SETTINGS, FORMAT JSON)``. It has no tables yet."""
    paths = list(_paths(explained["Plan"]))
    nodes = [path[-1] for path in paths]
    reads = [path for path in paths if "Relation Name" in path[-1] and path[-1]["Node Type"].endswith("Scan")]
    costly_first = sorted(reads, key=lambda path: -path[-1]["Total Cost"])[:MOST_NODES]
    deleted = ((node["Schema"], node["Relation Name"]) for node in nodes if node.get("Operation") == "Delete")
    return Plan(
        at,
        tuple(map(_described, nodes[:MOST_NODES])),
        nodes[0]["Total Cost"],
        tuple(_scan(path) for path in reads if path in costly_first),
        relations=len(reads),
        repeated=tuple(dict.fromkeys(path[-1]["Relation Name"] for path in costly_first if _is_repeated(path))),
        deletes=next(deleted, None),
        settings={name: value for name, value in explained.get("Settings", {}).items() if _plans(name)},
        shape=tuple((len(path) - 1, _compared(path[-1])) for path in paths[:MOST_NODES]),
    )


def _plans(setting: str) -> bool:
    """False for the examination's own settings, and for texts."""
    return setting not in ("search_path", "jit", "plan_cache_mode", "constraint_exclusion")


def _paths(node: Node, above: tuple[Node, ...] = ()) -> Iterator[tuple[Node, ...]]:
    """Yield each node with its ancestors, the root first."""
    yield (*above, node)
    for child in node.get("Plans", ()):
        yield from _paths(child, (*above, node))


def _described(node: Node) -> str:
    index = f" using {node['Index Name']}" if "Index Name" in node else ""
    table = f" on {node['Relation Name']}" if "Relation Name" in node else ""
    return f"{node['Node Type']}{index}{table}"


def _terms(node: Node) -> list[Term]:
    """Return the conditions of a node that reads a table, equality first."""
    conditions = (node.get(key, "") for key in ("Index Cond", "Recheck Cond", "Filter") if "Alias" in node)
    own = (term for condition in conditions for term in terms(condition, node["Alias"]))
    return sorted(dict.fromkeys(own), key=lambda term: term.test != Test.EQUAL)[:MOST_TERMS]


def _compared(node: Node) -> tuple[str, ...]:
    return tuple(dict.fromkeys(column for term in _terms(node) for column in term.columns))


def _rows(path: Sequence[Node]) -> float:
    """Return the rows of all processes. EXPLAIN gives the share of one, which it never rounds to less than one row."""
    rows: float = path[-1]["Plan Rows"]
    workers: int = next((node["Workers Planned"] for node in reversed(path) if "Workers Planned" in node), 0)
    if not (workers and path[-1].get("Parallel Aware")) or rows <= 1:
        return rows
    return round(rows * (workers + max(0, 1 - LEADER_BUSY * workers)))


def _scan(path: Sequence[Node]) -> Scan:
    *above, node = path
    found = _terms(node)
    plain = (term.columns[0] for term in found if (term.is_column or term.cast == "text") and not term.alternative)
    # Partitions have aliases of their own, but the nodes above them use that of their table.
    is_partition = bool(above) and above[-1]["Node Type"].endswith("Append")
    alias = re.sub(r"_\d+$", "", node["Alias"]) if is_partition else node["Alias"]
    joined, joined_rows = _join(above, alias)
    passing = [one["Node Type"] for one in above if one["Node Type"] not in (*_KEEPS_ORDER, "Nested Loop")]
    return Scan(
        node["Schema"],
        node["Relation Name"],
        node["Node Type"] == "Seq Scan",
        _rows(path),
        tuple(dict.fromkeys(plain))[:3],
        tuple(part[-1]["Index Name"] for part in _paths(node) if "Index Name" in part[-1]),
        tuple(found),
        _order(above, alias),
        joined,
        joined_rows,
        filtered="Filter" in node,
        limited=passing[-1:] == ["Limit"],
    )


def _join(above: Sequence[Node], alias: str) -> tuple[tuple[Term, ...], float]:
    for node in reversed(above):
        conditions = (node.get(key, "") for key in ("Hash Cond", "Merge Cond", "Join Filter"))
        if found := [term for text in conditions for term in terms(text, alias) if term.test == Test.EQUAL]:
            return tuple(term for term in found if not term.alternative)[:3], node["Plan Rows"]
    return (), 0


def _order(above: Sequence[Node], alias: str) -> tuple[str, ...]:
    """Return the keys of a sort below a limit, or the column of a lone minimum or maximum."""
    steps = [node for node in above if node["Node Type"] not in _KEEPS_ORDER]
    keys: list[str] = []
    if [node["Node Type"] for node in steps[-2:]] == ["Limit", "Sort"]:
        keys = steps[-1]["Sort Key"]
    elif steps and steps[-1].get("Strategy") == "Plain" and len(steps[-1]["Output"]) == 1:
        # The output of a statement with one table has no alias.
        keys = [key if "." in key else f"{alias}.{key}" for key in _EXTREME.findall(steps[-1]["Output"][0])]
    parts = [(key_of(found[1], alias), found[2]) for key in keys if (found := _ORDER.fullmatch(key))]
    order = [term.key + direction for term, direction in parts if term and term.is_column]
    return tuple(order) if len(order) == len(keys) else ()


def _is_repeated(path: Sequence[Node]) -> bool:
    if path[-1]["Node Type"] != "Seq Scan":
        return False
    for parent, node in reversed(list(pairwise(path))):
        if node["Parent Relationship"] == "SubPlan":
            return f"hashed {node['Subplan Name']}" not in str([parent.get(key) for key in ("Filter", "Output")])
        if node["Parent Relationship"] == "Inner" and parent["Node Type"] == "Nested Loop":
            return True
        if node["Parent Relationship"] == "InitPlan":
            break
    return False
