"""Removes anything that looks like a password, key or token from free text."""

from __future__ import annotations

import re
from collections.abc import Callable

from pgdiagnosis.sql_tokens import Kind, tokens

HIDDEN = "********"
SECRET_NAMES = r"pass(?:word|wd|phrase)|secret[_-]?(?:access[_-]?)?key|api[_-]?key|auth[_-]?token"

# JSON escapes the white space, and CSV doubles the quote. The quote in 'password': … opens no string.
_GAP = r"(?:[\s=]|\\[nrt])"
_BEFORE_SQL_STRING = re.compile(
    rf"""(?:(?<!')password(?!'\s*[:=])(?:\\?")*{_GAP}*|(?:\bconnection|conninfo)(?:{_GAP}+(?:to\b\s*)?|(?=/\*|--)))"""
    r"""(?=(?:[EN]|U&)?\\*'|\$[^\s$]{0,63}\$|/\*|--)""",
    re.IGNORECASE,
)
_NESTED_STRING = re.compile(r"(?:[EN]|U&)?(?:''|\\+')", re.IGNORECASE)
_NEXT_RECORD = re.compile(r'\n(?=\d{4}-\d\d-\d\d[ T]|\{")|\Z')
_SUSPICIOUS: tuple[tuple[re.Pattern[str], str | Callable[[re.Match[str]], str]], ...] = (
    # password 'x', password=x, "password": "x", PGPASSWORD=x, aws_secret_access_key = x
    (
        re.compile(
            rf"""((?:{SECRET_NAMES})["']?\s*(?:[=:]\s*)?)"""
            r"""(E'(?:[^'\\]|\\.|'')*'|(?:E|U&)?'(?:[^']|'')*'|"[^"]*"|(?<=[=:])\s*[^\s,;'"]+|(?<=[=:]\s)[^\s,;'"]+)""",
            re.IGNORECASE,
        ),
        rf"\1{HIDDEN}",
    ),
    # scheme://user:password@host. The second choice skips text without an @, which would be searched again and again.
    (
        re.compile(r"(://[^:/@\s]+:)(?:[^@\s]+(?:@[^@\s/]*)*(?=@)|([^@\s]+))"),
        lambda found: found[1] + (found[2] or HIDDEN),
    ),
    (re.compile(r"SCRAM-SHA-256\$\d+:\S+|\bmd5[0-9a-f]{32}\b"), HIDDEN),
    (re.compile(r"(\b(?:Bearer|Basic)\s+)[A-Za-z0-9._~+/=-]{8,}"), rf"\1{HIDDEN}"),
    (re.compile(r"\beyJ[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]*"), HIDDEN),
    (re.compile(r"\b(?:AKIA|ASIA)[0-9A-Z]{16}\b"), HIDDEN),
    (re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\Z)", re.S), HIDDEN),
)


def scrub(text: str) -> str:
    """Return the text with each suspected secret replaced by :data:`HIDDEN`."""
    text = _without_sql_strings(text)
    for pattern, replacement in _SUSPICIOUS:
        text = pattern.sub(replacement, text)
    return text


def _without_sql_strings(text: str) -> str:
    """Hide the string after PASSWORD or CONNECTION. Tokens begin at that word, because the text around it is no SQL."""
    kept, position, limit = [], 0, -1
    while found := _BEFORE_SQL_STRING.search(text, position):
        if limit < found.end():
            limit = next(_NEXT_RECORD.finditer(text, found.end())).start()
        end = _end_of_string(text, found.end(), limit)
        kept += [text[position : found.end()], HIDDEN if end > found.end() else ""]
        position = end
    return "".join(kept) + text[position:]


def _end_of_string(text: str, start: int, limit: int) -> int:
    """Return the end of the comments and of the string that follows them.

    If its quotes are escaped, it is inside another string with unknown rules, and all up to ``limit`` counts.
    """
    position = end = start
    for kind, token in tokens(text, start, limit):
        if _NESTED_STRING.match(text, position):
            return limit
        position += len(token)
        if kind is Kind.STRING:
            return position
        if kind is Kind.COMMENT:
            end = position
        elif kind is not Kind.SPACE and token.lower() not in ("=", "to"):
            break
    return end
