"""Masks the texts of one record of PostgreSQL's log.

A password can reach a statement in any way, for example through ``format()``. So a statement that deals with
credentials loses all its strings and comments, and so do the parts of the record that quote it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from pgdiagnosis.scrubbing import HIDDEN, SECRET_NAMES, scrub
from pgdiagnosis.sql_tokens import Kind
from pgdiagnosis.sql_values import classified

STATEMENTS = ("internal_query", "statement")
TEXTS = ("message", "detail", "hint", "context", *STATEMENTS)
"""The fields of a record that can quote a statement. The last ones are statements."""
_CREDENTIALS = re.compile(
    rf"{SECRET_NAMES}|conninfo|dblink|postgres(?:ql)?://|\b(?:create|alter)\s*(?:role|user|group|subscription|/\*|--)",
    re.IGNORECASE,
)
_SQL_FOLLOWS = re.compile(
    r'\b(?:statement|plan|(?:execute|parse|bind) [^:]{1,200}|Process \d+|was running|[Pp]arameters):\s|SQL \w+ "'
)
_QUOTATION = re.compile(r'(?<=at or near ")(?s:.+)(?=")|(?<=")[^"]+(?=")')
_ROW = re.compile(r"(Failing row contains ).*", re.DOTALL)


def masked(texts: Mapping[str, str]) -> dict[str, str]:
    """Return the fields without passwords."""
    parts = {name: _split(name, text) for name, text in texts.items()}
    if not any(_CREDENTIALS.search(statement) for _, statement in parts.values()):
        return {name: scrub(text) for name, text in texts.items()}
    values = _values(texts)
    return {
        name: scrub(_ROW.sub(rf"\1{HIDDEN}", _without_quotations(prose, values)) + _without_strings(statement))
        for name, (prose, statement) in parts.items()
    }


def withheld(texts: Mapping[str, str]) -> dict[str, str]:
    """Return only the message, without statements and their values. Details and contexts quote them too."""
    prose, statement = _split("message", texts.get("message", ""))
    message = _without_quotations(prose, _values(texts))
    return {"message": scrub(f"{message.rstrip()} (text withheld)" if statement else message)}


def _split(name: str, text: str) -> tuple[str, str]:
    """Return the server's own words, and the SQL after them."""
    if name in STATEMENTS:
        return "", text
    found = _SQL_FOLLOWS.search(text)
    return (text[: found.end()], text[found.end() :]) if found else (text, "")


def _values(texts: Mapping[str, str]) -> str:
    found = (token for name in STATEMENTS for token in classified(texts.get(name, "")))
    return "\0".join(text for kind, text in found if kind in (Kind.STRING, Kind.COMMENT, Kind.NUMBER))


def _without_quotations(prose: str, values: str) -> str:
    def replacement(quotation: re.Match[str]) -> str:
        return HIDDEN if quotation[0].strip() and quotation[0] in values else quotation[0]

    return _QUOTATION.sub(replacement, prose)


def _without_strings(statement: str) -> str:
    return "".join(HIDDEN if kind in (Kind.STRING, Kind.COMMENT) else text for kind, text in classified(statement))
