"""Access rules: the lines of ``pg_hba.conf``, as the operator and the pod both understand them.

A pod starts with the rules in its environment. A :class:`Replacement` in Patroni's dynamic configuration changes them
with a reload. It names the rules that it replaces, so it has no effect on a pod that was created with newer ones.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from hashlib import blake2b
from ipaddress import ip_address
from typing import Any

import msgspec

from pgjobs.member_settings import ACCESS_RULES

FIELD = "spec.patroni.pg_hba"
TAG = "accessRules"
"""Tag of a member that applies a :class:`Replacement`. Its key ``pam`` is true if the server has that method."""

_WORD = re.compile(r'#.*|(?:"[^"]*"?|,\s*|[^\s",#])+')
_NOT_ONE_RULE = re.compile(r'[\r\n]|\\$|^\s*"?include')
_CREDENTIAL = re.compile("passwd|password=|secret|ldapurl", re.IGNORECASE)


class Replacement(msgspec.Struct, frozen=True):
    """``lines`` for the pods whose own rules have a :func:`digest` in ``replaces``. No lines mean the defaults."""

    lines: list[str] = []
    replaces: list[str] = []

    @staticmethod
    def of(settings: Mapping[str, Any]) -> Replacement:
        """Read it from :mod:`pgjobs.member_settings`. A missing or malformed one replaces nothing."""
        try:
            return msgspec.convert(settings.get(ACCESS_RULES), Replacement)
        except msgspec.ValidationError:
            return Replacement()

    @property
    def setting(self) -> dict[str, Any] | None:
        """The value for Patroni's configuration; None if nothing is replaced."""
        return msgspec.structs.asdict(self) if self.replaces else None

    def applied_to(self, own: Sequence[str]) -> Sequence[str]:
        return self.lines if digest(own) in self.replaces else own

    def __repr__(self) -> str:
        """Omit the lines, which can hold an LDAP password."""
        return f"Replacement({self.replaces})"


def digest(lines: Sequence[str]) -> str:
    return blake2b(json.dumps(list(lines)).encode(), digest_size=8).hexdigest()


@dataclass(frozen=True, repr=False)
class Rule:
    """The fields of a line, with their quotes. Missing ones are empty, and so are all of a comment."""

    kind: str
    databases: str
    users: str
    address: str
    mask: str
    method: str
    options: tuple[str, ...]


def parse(line: str) -> Rule | None:
    """Split a line into its fields. Returns None for an inclusion, a continued line or several lines."""
    if _NOT_ONE_RULE.search(line):
        return None
    words = (word for word in _WORD.findall(line) if not word.startswith("#"))
    kind, databases, users = next(words, "").strip('"'), next(words, ""), next(words, "")
    address = "" if kind == "local" else next(words, "").strip('"')
    mask = next(words, "").strip('"') if is_address(address) else ""
    return Rule(kind, databases, users, address, mask, next(words, "").strip('"'), tuple(words))


def is_address(text: str) -> bool:
    with suppress(ValueError):
        ip_address(text)
        return True
    return False


def without_pam(line: str) -> str:
    """Return the line for a server without PAM, which would not start with it.

    Its logins are rejected. Leaving the line out would pass them on to a later line, which may ask for less.
    """
    rule = parse(line)
    if rule is None or rule.method != "pam":
        return line
    return " ".join(filter(None, (rule.kind, rule.databases, rule.users, rule.address, rule.mask, "reject")))


def lacking(lines: Sequence[str], superuser: str, replication: str) -> list[str]:
    """Return the lines that pgherd's image appends to a user's.

    Spilo uses the list unchanged. But Patroni needs a ``local`` line to reach its server, and replicas need a
    replication line. At the end of the list they override none of the user's lines.
    """
    added = []
    if not any(line.split()[:1] == ["local"] and line.split()[1:2] != ["replication"] for line in lines):
        added.append(f"local all {superuser} trust")
    if not any("replication" in field for line in lines for field in line.split()[1:2]):
        added += [f"local replication {replication} trust", f"hostssl replication {replication} all md5"]
    return added


def without_credentials(complaint: str, line: str) -> str:
    """Cut PostgreSQL's complaint before its first quotation, if the line may hold a password."""
    return re.split(r':| "', complaint, maxsplit=1)[0] if _CREDENTIAL.search(line) else complaint
