"""Removes anything that looks like a password, key or token from free text."""

from __future__ import annotations

import re

HIDDEN = "********"

_SUSPICIOUS = (
    # PASSWORD ''x'' inside another string, PASSWORD $$x$$
    (
        re.compile(
            r"""(password[\s=]*)(?:E?('{2,})[^'\s].*?\2(?!'\w)|(\$(?:[a-z_]\w*)?\$).*?(?:\3|\Z))""", re.I | re.S
        ),
        rf"\1{HIDDEN}",
    ),
    # password 'x', password=x, "password": "x", PGPASSWORD=x, aws_secret_access_key = x
    (
        re.compile(
            r"""((?:pass(?:word|wd|phrase)|secret[_-]?(?:access[_-]?)?key|api[_-]?key|auth[_-]?token)["']?\s*[=:]?\s*)"""
            r"""(E'(?:[^'\\]|\\.|'')*'|(?:E|U&)?'(?:[^']|'')*'|"[^"]*"|(?<=[=:])\s*[^\s,;'"]+|(?<=[=:]\s)[^\s,;'"]+)""",
            re.IGNORECASE,
        ),
        rf"\1{HIDDEN}",
    ),
    # PASSWORD 'x without the closing quote: a syntax error, or a truncated statement
    (re.compile(r"(\bpassword\s+)E?'[^']*\Z", re.IGNORECASE), rf"\1{HIDDEN}"),
    # scheme://user:password@host
    (re.compile(r"(://[^:/@\s]+:)[^@\s]+(?=@)"), rf"\1{HIDDEN}"),
    (re.compile(r"SCRAM-SHA-256\$\d+:\S+|\bmd5[0-9a-f]{32}\b"), HIDDEN),
    (re.compile(r"(\b(?:Bearer|Basic)\s+)[A-Za-z0-9._~+/=-]{8,}"), rf"\1{HIDDEN}"),
    (re.compile(r"\beyJ[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]*"), HIDDEN),
    (re.compile(r"\b(?:AKIA|ASIA)[0-9A-Z]{16}\b"), HIDDEN),
    (re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\Z)", re.S), HIDDEN),
)


def scrub(text: str) -> str:
    """Return the text with each suspected secret replaced by :data:`HIDDEN`."""
    for pattern, replacement in _SUSPICIOUS:
        text = pattern.sub(replacement, text)
    return text
