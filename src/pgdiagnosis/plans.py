"""The outline of a statement's plan, and the state of its tables. Neither contains a constant."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from msgspec import Struct

from pgdiagnosis.sql_text import identifier, normalized, qualified

LARGE = 10_000
"""Rows from which a sequential scan is worth avoiding."""
SELECTIVE = 0.02
"""An index helps a scan that keeps less than this fraction of the rows."""
MOST_NODES = 12

_NAME = r'(?:[a-z_][\w$]*|"(?:[^"]|"")+")'
# EXPLAIN VERBOSE writes `(alias.column = …)` or `((alias.column)::text = …)`. `lower(alias.column)` must not match.
_COMPARISON = re.compile(rf"(?<![\w\"])\((?:{_NAME}\.)({_NAME})(?:\)::[\w ]+?)? (=|<=?|>=?) ")


class Table(Struct, frozen=True, omit_defaults=True):
    """A table's statistics. ``indexes`` maps the name of each valid index to its columns."""

    schema: str
    name: str
    rows: float = 0
    dead_rows: float = 0
    size: float = 0
    vacuumed: float | None = None
    analyzed: float | None = None
    autovacuum: bool = True
    indexes: dict[str, tuple[str, ...]] = {}

    @property
    def sql(self) -> str:
        return qualified(self.schema, self.name)


class Scan(Struct, frozen=True, omit_defaults=True):
    """A plan node that reads a table. ``columns`` are those that its conditions compare, equality first."""

    schema: str
    table: str
    sequential: bool
    rows: float
    columns: tuple[str, ...] = ()
    indexes: tuple[str, ...] = ()


class Plan(Struct, frozen=True, omit_defaults=True):
    """The result of examining a statement at the time ``at``. If there is no plan, ``problem`` says why."""

    at: float
    outline: tuple[str, ...] = ()
    cost: float = 0
    scans: tuple[Scan, ...] = ()
    tables: tuple[Table, ...] = ()
    cost_with_index: float | None = None
    """Cost with the :attr:`missing_index`, as estimated by hypopg. None without that extension."""
    problem: str = ""

    def __str__(self) -> str:
        return ", ".join(self.outline)

    @property
    def writes(self) -> bool:
        return any(node.startswith("ModifyTable") for node in self.outline)

    def table(self, scan: Scan) -> Table | None:
        return next((table for table in self.tables if (table.schema, table.name) == (scan.schema, scan.table)), None)

    @property
    def missing_index(self) -> tuple[Scan, Table] | None:
        """The largest sequential scan that an index would avoid."""
        if self.cost_with_index is not None and self.cost_with_index > self.cost / 2:
            return None
        candidates = [
            (scan, table)
            for scan in self.scans
            if scan.sequential and scan.columns and (table := self.table(scan))
            if table.rows >= LARGE and scan.rows <= SELECTIVE * table.rows
            if not any(columns[:1] == scan.columns[:1] for columns in table.indexes.values())
        ]
        return max(candidates, key=lambda candidate: candidate[1].rows, default=None)


def outline(root: Mapping[str, Any], at: float) -> Plan:
    """Convert the top node of ``EXPLAIN (VERBOSE, FORMAT JSON)``. The result has no tables yet."""
    nodes = list(_nodes(root))
    scans = [_scan(node) for node in nodes if "Relation Name" in node and node["Node Type"].endswith("Scan")]
    return Plan(at, tuple(map(_described, nodes[:MOST_NODES])), root["Total Cost"], tuple(scans[:MOST_NODES]))


def create_index(table: Table, columns: tuple[str, ...], *, concurrently: bool = True) -> str:
    """Return the statement that creates an index."""
    how = " CONCURRENTLY" if concurrently else ""
    return f"CREATE INDEX{how} ON {table.sql} ({', '.join(map(identifier, columns))})"


def _nodes(node: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    yield node
    for child in node.get("Plans", ()):
        yield from _nodes(child)


def _described(node: Mapping[str, Any]) -> str:
    index = f" using {node['Index Name']}" if "Index Name" in node else ""
    table = f" on {node['Relation Name']}" if "Relation Name" in node else ""
    return f"{node['Node Type']}{index}{table}"


def _scan(node: Mapping[str, Any]) -> Scan:
    conditions = (normalized(node.get(key, "")) for key in ("Index Cond", "Recheck Cond", "Filter"))
    # One index cannot serve alternatives.
    comparisons = [found for text in conditions if " OR " not in text for found in _COMPARISON.findall(text)]
    names = [name for name, _ in sorted(comparisons, key=lambda comparison: comparison[1] != "=")]
    columns = dict.fromkeys(name[1:-1].replace('""', '"') if name.startswith('"') else name for name in names)
    indexes = tuple(part["Index Name"] for part in _nodes(node) if "Index Name" in part)
    sequential = node["Node Type"] == "Seq Scan"
    return Scan(node["Schema"], node["Relation Name"], sequential, node["Plan Rows"], tuple(columns)[:3], indexes)
