"""Quotes names and strings in SQL text that is built without psycopg.

Use :func:`identifier` and :func:`literal`. Each other variant says why its output must differ.
"""

from __future__ import annotations

NAME = r'(?:(?:"[^"]*+")++|[\w$]++)'
"""Pattern of an identifier, with or without quotes."""


def identifier(*names: str) -> str:
    """Quote a name, or the parts of a qualified name. In pg_dump's patterns, the quotes also disable wildcards."""
    return ".".join('"' + name.replace('"', '""') + '"' for name in names)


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
