"""Reads the rules of ``spec.masking.DATABASE.tables``. Names are written as they are stored, without SQL's quotes."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, NamedTuple

EMPTY = "empty"


class Kind(StrEnum):
    KEEP = "keep"
    REMOVE = "remove"
    HASH = "hash"
    EMAIL = "email"
    NAME = "name"
    DIGITS = "digits"
    YEAR = "year"
    VALUE = "value"
    SQL = "sql"


_WORDS = tuple(kind for kind in Kind if kind not in (Kind.VALUE, Kind.SQL))
_CHOICES = f"use {', '.join(_WORDS)}, {{value: X}} or {{sql: EXPRESSION}}"


class Rule(NamedTuple):
    """The rule of a column. ``text`` is the constant of ``value``, or the expression of ``sql``."""

    kind: Kind
    text: str = ""


class Mistake(NamedTuple):
    """An entry that is no rule. ``names`` are its table and, if it has one, its column."""

    names: tuple[str, ...]
    problem: str
    fix: str

    def __str__(self) -> str:
        return f"{'.'.join(self.names)} {self.problem}. To fix: {self.fix}"


@dataclass(frozen=True)
class Rules:
    """The rules of one database. ``columns`` are by table and then by column."""

    columns: dict[str, dict[str, Rule]] = field(default_factory=dict)
    empty: set[str] = field(default_factory=set)
    mistakes: list[Mistake] = field(default_factory=list)


def read(tables: Mapping[str, Any]) -> Rules:
    """Return the valid rules, and the mistakes among the others."""
    rules = Rules()
    for table, entry in tables.items():
        if "." not in table:
            rules.mistakes.append(Mistake((table,), "has no schema", f"write it like public.{table}"))
        elif entry == EMPTY:
            rules.empty.add(table)
        elif not isinstance(entry, Mapping):
            fix = f"write {EMPTY}, or a rule for each column, such as {{email: email, total: keep}}"
            rules.mistakes.append(Mistake((table,), "has no rules for columns", fix))
        else:
            rules.columns[table] = {}
            for column, written in entry.items():
                if rule := _rule(written):
                    rules.columns[table][column] = rule
                else:
                    rules.mistakes.append(Mistake((table, str(column)), "has an unknown rule", _CHOICES))
    return rules


def _rule(written: object) -> Rule | None:
    if written in _WORDS:
        return Rule(Kind(str(written)))
    if not isinstance(written, Mapping) or len(written) != 1:
        return None
    [(key, argument)] = written.items()
    text = argument if isinstance(argument, str) else json.dumps(argument, ensure_ascii=False, default=str)
    if "\0" in text or argument is None:
        return None
    if key == Kind.VALUE or (key == Kind.SQL and isinstance(argument, str) and text.strip()):
        return Rule(Kind(key), text)
    return None
