"""Removes constants from statements."""

from __future__ import annotations

import itertools
import re

from pgdiagnosis.sql_tokens import Kind
from pgdiagnosis.sql_values import classified

LONGEST = 2000
"""Maximum length of a stored statement."""

_PLACEHOLDERS = re.compile(r"-?\$\d+(?:\s*,\s*-?\$\d+)*|\b(?:true|false|null)\b", re.IGNORECASE)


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
