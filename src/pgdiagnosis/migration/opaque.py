"""Finds the statements that can take a lock which neither an event trigger nor their text shows.

Only a sample can see such a lock, and a brief one falls between two samples. Code is *opaque* if it builds SQL at run
time, has a command that fires no event trigger, or reaches opaque code. Names are compared without their schemas, which
errs towards opaque.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from pgdiagnosis.migration.measurements import UNTRIGGERED
from pgdiagnosis.migration.steps import Step

_OPAQUE = re.compile(rf"\b(?:{UNTRIGGERED}|EXECUTE\b(?!\s+(FUNCTION|PROCEDURE|ON)\b)|LANGUAGE\W+pl(?!pgsql))", re.I)
_WRITES = frozenset({"insert", "update", "delete", "merge", "copy"})
_DEFINES = re.compile(r"""(?i)(?:CREATE\s+(?:OR\s+REPLACE\s+)?(?:FUNCTION|PROCEDURE)|PREPARE)\s+(?:[\w"]+\.)?"?(\w+)""")


class Definition(NamedTuple):
    """Code that runs when ``name`` is used or, with ``on_write``, when that table is changed."""

    name: str
    on_write: bool
    code: str


def opaque_uses(definitions: Iterable[Definition]) -> set[str]:
    """Return the uses of functions and relations that reach opaque code."""
    callers: dict[str, set[str]] = defaultdict(set)
    found = set()
    for definition in definitions:
        word = max(_words(definition.name), key=len, default="")
        own = _write_to(word) if definition.on_write else word
        if _OPAQUE.search(definition.code):
            found.add(own)
        for use in _uses(definition.code):
            callers[use].add(own)
    pending = list(found)
    while pending:
        new = callers[pending.pop()] - found
        found |= new
        pending += new
    return found


def opaque_steps(steps: Iterable[Step], known: Iterable[str]) -> Iterator[Step]:
    """Yield the statements that run opaque code. DDL is exempt, because the event trigger at its end sees its locks."""
    opaque = set(known)
    for step in steps:
        defined = _DEFINES.match(step.text)
        has_code = defined or re.match(r"(?i)DO\b", step.text)
        if not (has_code and _OPAQUE.search(step.source)) and opaque.isdisjoint(_uses(step.source)):
            continue
        if defined:
            opaque.add(defined[1].lower())  # the migration may drop it before the catalogs are read again
        elif not step.is_ddl:
            yield step


def _uses(code: str) -> set[str]:
    """Return each word as a possible name and, if the code writes, also as a possible target."""
    words = set(_words(code))
    return words if _WRITES.isdisjoint(words) else words | set(map(_write_to, words))


def _words(text: str) -> list[str]:
    return re.findall(r"\w+", text.lower())


def _write_to(table: str) -> str:
    return f"write to {table}"
