"""Removes constants from statements, and quotes names for the fixes that users copy."""

from __future__ import annotations

import itertools
import re

from pgdiagnosis.sql_tokens import Kind
from pgdiagnosis.sql_values import classified

LONGEST = 2000
"""Maximum length of a stored statement."""

_PLACEHOLDERS = re.compile(r"-?\$\d+(?:\s*,\s*-?\$\d+)*|\b(?:true|false|null)\b", re.IGNORECASE)
_PLAIN_NAME = re.compile(r"[a-z_][a-z0-9_]*")
_RESERVED = frozenset(
    """all analyse analyze and any array as asc asymmetric authorization binary both case cast check collate collation
    column concurrently constraint create cross current_catalog current_date current_role current_schema current_time
    current_timestamp current_user default deferrable desc distinct do else end except false fetch for foreign freeze
    from full grant group having ilike in initially inner intersect into is isnull join lateral leading left like limit
    localtime localtimestamp natural not notnull null offset on only or order outer overlaps placing primary references
    returning right select session_user similar some symmetric system_user table tablesample then to trailing true union
    unique user using variadic verbose when where window with""".split()  # noqa: SIM905 - a list would take 100 lines
)


def normalized(statement: str) -> str:
    """Return the statement on one line, without comments, and with ``$1``, ``$2``, … in place of constants."""
    found = list(classified(statement))
    used = (int(text[1:6]) for kind, text in found if kind is Kind.PARAMETER)
    numbers = itertools.count(max(used, default=0) + 1)
    parts = (
        f"${next(numbers)}" if kind in (Kind.STRING, Kind.NUMBER) else " " if kind is Kind.COMMENT else text
        for kind, text in found
    )
    return " ".join("".join(parts).split())[:LONGEST]


def shape(statement: str) -> str:
    """Return a text that is the same for a running statement and for its entry in pg_stat_statements."""
    return _PLACEHOLDERS.sub("?", normalized(statement)).rstrip("; ")[:500]


def identifier(name: str) -> str:
    """Quote a name if SQL requires it. Unprintable characters are escaped, so the name survives a terminal."""
    if _PLAIN_NAME.fullmatch(name) and name not in _RESERVED:
        return name
    quoted = name.replace('"', '""')
    if name.isprintable():
        return f'"{quoted}"'
    escaped = (letter if letter.isprintable() and letter != "\\" else f"\\+{ord(letter):06X}" for letter in quoted)
    return f'U&"{"".join(escaped)}"'


def qualified(schema: str, name: str) -> str:
    """Return ``schema.name`` as SQL."""
    return f"{identifier(schema)}.{identifier(name)}"
