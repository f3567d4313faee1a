"""Reads the SQL of migrations: where its statements end, and what they are."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from pgdiagnosis.sql_text import normalized
from pgdiagnosis.sql_tokens import Kind, tokens

TOOL_TABLES = (
    "alembic_version|django_migrations|flyway_schema_history|_prisma_migrations|knex_migrations(?:_lock)?|pgmigrations"
    "|schema_migrations|databasechangelog(?:lock)?|goose_db_version|SequelizeMeta|__drizzle_migrations"
)
"""Matches the tables in which tools record their progress."""
DETACHES = re.compile(r"(?is)\s*ALTER\s+TABLE\b.*\bDETACH\s+PARTITION\b.*\s(CONCURRENTLY)\b")
_PLAIN_STRING = re.compile(r"(?s)\$.*|'(?:[^'\\]|'')*'")
_MAY_COMMIT = re.compile(r"\b(COMMIT|CALL|DO(?!\s+(NOTHING|UPDATE)\b))\b")
"""PL/pgSQL has no other way to commit: PostgreSQL forbids that in functions and in EXECUTE."""
_ROUTINE = re.compile(r"create (or replace )?(function|procedure)\b")


class Statement(NamedTuple):
    """``text`` has no leading comments, and starts at ``line``. ``command`` has its first words, in lower case."""

    text: str
    line: int
    command: str
    has_backslash: bool = False
    """True if it contains a command of psql."""


def statements(script: str) -> Iterator[Statement]:
    """Yield the statements. As in psql, a semicolon ends none within parentheses or ``BEGIN ATOMIC``."""
    parts: list[str] = []
    words: list[str] = []
    line = first = 1
    depth, has_backslash = 0, False
    for kind, text in (*tokens(script, conforming=True), (None, ";")):
        if text == ";" and (depth <= 0 or kind is None):
            if parts:
                yield Statement("".join(parts).rstrip(), first, " ".join(words), has_backslash)
            parts, words, depth, has_backslash = [], [], 0, False
        elif parts or kind not in (Kind.SPACE, Kind.COMMENT):
            first = first if parts else line
            parts.append(text)
            has_backslash |= text == "\\"
            depth += (text == "(") - (text == ")")
            if kind is Kind.WORD and len(words) < 4:
                words.append(text.lower())
            elif kind is Kind.WORD and _ROUTINE.match(" ".join(words)):
                depth += (text.lower() in ("atomic", "case")) - (text.lower() == "end")
        line += text.count("\n")


def shown(statement: str) -> str:
    """Return the statement without its constants. A ``DO`` block keeps its code, or all would look the same."""
    text = normalized(statement).rstrip("; ")
    if text[:3].upper() == "DO " and (block := re.search(r"(\$\w*\$)(.*?)(\1|\Z)", statement, re.DOTALL)):
        return f"DO $$ {normalized(block[2])} $$"
    return text


def commits_inside(statement: str) -> bool:
    """True if a cancellation can leave a part of its work. Concurrent index builds are cleaned up, so they do not."""
    words = [text.upper() for kind, text in tokens(statement) if kind not in (Kind.SPACE, Kind.COMMENT)]
    if words[:1] == ["DO"]:
        code = [word for word in words[1:] if word not in ("LANGUAGE", "PLPGSQL", "'PLPGSQL'", ";")]
        return len(code) != 1 or not _PLAIN_STRING.fullmatch(code[0]) or bool(_MAY_COMMIT.search(code[0]))
    return words[:1] == ["CALL"] or bool(DETACHES.match(" ".join(words)))
