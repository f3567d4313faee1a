"""Reads and writes the names and strings in SQL."""

from __future__ import annotations

NAME = r'(?:(?:"[^"]*+")++|[\w$]++)'
"""Pattern of an identifier, with or without quotes."""


def unquoted(name: str) -> str:
    return name[1:-1].replace('""', '"') if name.startswith('"') else name.lower()


def identifier(name: str) -> str:
    return '"{}"'.format(name.replace('"', '""'))


def literal(text: str) -> str:
    """Quote a string in ASCII, so that no setting of the session changes its meaning, not even the encoding."""
    escaped = text.replace("\\", "\\\\").replace("'", "''")
    return "E'{}'".format("".join(sign if sign.isascii() else f"\\U{ord(sign):08x}" for sign in escaped))
