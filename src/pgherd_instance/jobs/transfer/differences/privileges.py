"""Compares lists of privileges by what they allow. Grantors and the order of entries have no effect on queries."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any

ITEM = re.compile(r'("(?:[^"]|"")*"|[^=]*)=([^/]*)/')
WORDS = {
    "r": "SELECT", "a": "INSERT", "w": "UPDATE", "d": "DELETE", "D": "TRUNCATE", "x": "REFERENCES", "t": "TRIGGER",
    "X": "EXECUTE", "U": "USAGE", "C": "CREATE", "m": "MAINTAIN",
}  # fmt: skip
MAINTAIN_SINCE = 17
PUBLIC = "PUBLIC"
Grants = set[tuple[str, str]]
"""Pairs of a role and a privilege."""


def parse(acl: Iterable[str], oldest: int) -> Grants:
    """Return the grants in an access control list.

    ``oldest`` is the lower version of both servers. GRANT ALL gives more in a newer one.
    """
    grants = set()
    for item in acl:
        found = ITEM.match(item)
        assert found is not None
        role = (found[1][1:-1].replace('""', '"') if found[1].startswith('"') else found[1]) or PUBLIC
        for letter, option in re.findall(r"(\w)(\*?)", found[2]):
            if letter != "m" or oldest >= MAINTAIN_SINCE:
                word = WORDS.get(letter, letter)
                grants |= {(role, word), (role, f"{word} WITH GRANT OPTION" if option else word)}
    return grants


def without(grants: Grants, roles: Collection[str]) -> Grants:
    return {grant for grant in grants if grant[0] not in roles}


def since_creation(values: Mapping[str, Any], oldest: int) -> tuple[Grants, Grants]:
    """Return what was granted and revoked on an object of PostgreSQL or of an extension, apart from its owner."""
    now, initially = (without(parse(values[key], oldest), [values["owner"]]) for key in ("now", "initially"))
    return now - initially, initially - now


def by_role(grants: Grants) -> dict[str, str]:
    """Return the privileges of each role as a text."""
    words: dict[str, list[str]] = {}
    for role, word in sorted(grants):
        words.setdefault(role, []).append(word)
    return {role: ", ".join(listed) for role, listed in words.items()}
