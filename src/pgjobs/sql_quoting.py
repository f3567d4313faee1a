"""Quotes names and strings in SQL text that is built without psycopg.

Use :func:`identifier` and :func:`literal`. Each other variant says why its output must differ.
"""

from __future__ import annotations

import re

NAME = r'(?:(?:"[^"]*+")++|[\w$]++)'
"""Pattern of an identifier, with or without quotes."""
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


def identifier(*names: str) -> str:
    """Quote a name, or the parts of a qualified name. In pg_dump's patterns, the quotes also disable wildcards."""
    return ".".join('"' + name.replace('"', '""') + '"' for name in names)


def readable_identifier(name: str) -> str:
    """Quote a name for a fix that users copy: only if SQL requires it, and with escapes for unprintable characters."""
    if _PLAIN_NAME.fullmatch(name) and name not in _RESERVED:
        return name
    quoted = name.replace('"', '""')
    if name.isprintable():
        return f'"{quoted}"'
    escaped = (letter if letter.isprintable() and letter != "\\" else f"\\+{ord(letter):06X}" for letter in quoted)
    return f'U&"{"".join(escaped)}"'


def qualified(schema: str, name: str) -> str:
    """Return ``schema.name`` as :func:`readable_identifier` writes it."""
    return f"{readable_identifier(schema)}.{readable_identifier(name)}"


def unquoted(name: str) -> str:
    """Return the name that PostgreSQL reads from an identifier."""
    return name[1:-1].replace('""', '"') if name.startswith('"') else name.lower()


def literal(text: str) -> str:
    """Quote a string on one line, because a line break ends a statement in single-user mode."""
    return _escape_string(text).replace("\n", "\\n")


def readable_literal(text: str) -> str:
    """Quote a string as a user would write it: with ``E`` only if it has a backslash."""
    return literal(text) if "\\" in text else "'" + text.replace("'", "''") + "'"


def ascii_literal(text: str) -> str:
    """Quote a string in ASCII, for a dump that may have set any client encoding."""
    return "".join(sign if sign.isascii() else f"\\U{ord(sign):08x}" for sign in _escape_string(text))


def hex_literal(text: str) -> str:
    """Return an expression for a string that neither psql nor any setting of the session can interpret."""
    return f"pg_catalog.convert_from(pg_catalog.decode('{text.encode().hex()}', 'hex'), 'UTF8')"


def _escape_string(text: str) -> str:
    """Quote with ``E``, so that the meaning does not depend on ``standard_conforming_strings``."""
    escaped = text.replace("\\", "\\\\").replace("'", "''")
    return f"E'{escaped}'"
