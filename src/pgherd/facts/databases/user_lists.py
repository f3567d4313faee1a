"""The user list that a pooler's pods read when they start. Kubernetes never refreshes its ``subPath`` mount."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from pgherd.facts.secret import Secret

FILE = "userlist.txt"
"""The key in the Secret."""
_QUOTED = '"((?:[^"]|"")*)"'
_LINE = re.compile(f"{_QUOTED} {_QUOTED}")


class Version(NamedTuple):
    """Counts the changes of a user list that need new pods. A digest would let its readers guess the passwords.

    ``lockouts`` counts those after which the server refuses the pods' own password.
    """

    changes: int = 0
    lockouts: int = 0

    @classmethod
    def parse(cls, text: str | None) -> Version:
        """A missing or invalid text is the first version."""
        match = re.fullmatch(r"(\d{1,9})\.(\d{1,9})", text or "")
        return cls(int(match[1]), int(match[2])) if match else cls()

    @property
    def text(self) -> str:
        """Empty for the first version, which earlier releases and the Zalando operator have written."""
        return f"{self.changes}.{self.lockouts}" if self.changes else ""


@dataclass(frozen=True)
class UserList:
    """The existing list of one pooler. ``passwords`` is None if it is unknown what the pods have read."""

    version: Version
    passwords: Mapping[str, Secret] | None


def user_list_text(passwords: Mapping[str, Secret]) -> Secret:
    """Return the file. A quote inside a name or password is doubled: https://www.pgbouncer.org/config.html"""
    lines = (f"{_quoted(user)} {_quoted(password.reveal())}\n" for user, password in passwords.items())
    return Secret("".join(lines))


def listed_passwords(text: Secret) -> dict[str, Secret]:
    """Return the password of each user in the file."""
    return {_unquoted(user): Secret(_unquoted(password)) for user, password in _LINE.findall(text.reveal())}


def _quoted(text: str) -> str:
    return '"{}"'.format(text.replace('"', '""'))


def _unquoted(text: str) -> str:
    return text.replace('""', '"')
