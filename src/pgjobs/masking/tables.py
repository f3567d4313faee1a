"""The tables of a database, as the check of the rules needs them."""

from __future__ import annotations

from dataclasses import dataclass, field

from pgjobs.sql_quoting import identifier

TEXTS = frozenset({"text", "varchar", "bpchar", "citext"})
DATES = frozenset({"date", "timestamp", "timestamptz"})
IDENTIFIERS = frozenset({"int2", "int4", "int8", "uuid"})


@dataclass(frozen=True)
class Column:
    """A column. For a domain, ``type`` and ``category`` are those of the base type.

    A flag is true if it holds for any partition.
    """

    name: str
    type: str
    """The name in ``pg_type``; empty for a type of the application."""
    category: str
    declared: str
    """The base type as SQL names it."""
    length: int | None = None
    first_label: str | None = None
    is_required: bool = False
    is_generated: bool = False
    is_primary: bool = False
    is_unique: bool = False
    """True if it is part of a unique index's key, or an input of a generated column that is."""
    is_enumerated: bool = False
    """True if a check or the bounds of the partitions list its values."""


@dataclass(frozen=True)
class Table:
    """A table that is no partition. Its rows are in ``parts``, which maps quoted names to bytes."""

    oid: int
    schema: str
    relation: str
    columns: dict[str, Column] = field(default_factory=dict)
    parts: dict[str, int] = field(default_factory=dict)
    partitions: set[str] = field(default_factory=set)

    @property
    def name(self) -> str:
        """The name in the rules."""
        return f"{self.schema}.{self.relation}"

    @property
    def quoted(self) -> str:
        return identifier(self.schema, self.relation)

    @property
    def stored(self) -> list[Column]:
        """The columns that a copy sends. The receiver computes the others."""
        return [column for column in self.columns.values() if not column.is_generated]


@dataclass(frozen=True)
class ForeignKey:
    """A constraint between two tables. ``columns`` maps those of ``table`` to those of ``target``."""

    table: str
    target: str
    columns: dict[str, str]


@dataclass(frozen=True)
class Catalog:
    tables: list[Table]
    foreign_keys: list[ForeignKey]
