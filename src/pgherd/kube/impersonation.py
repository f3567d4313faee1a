"""The user that a kubeconfig acts as: ``as``, ``as-uid``, ``as-groups`` and ``as-user-extra``.

The official client ignores these fields, so its requests would have all rights of the login.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

FIELDS = frozenset({"as", "as-uid", "as-groups", "as-user-extra"})


@dataclass(frozen=True)
class Impersonated:
    """Another user than the login. ``extra`` has a key once for each of its values."""

    user: str
    uid: str = ""
    groups: tuple[str, ...] = ()
    extra: tuple[tuple[str, str], ...] = ()

    def headers(self) -> Iterator[tuple[str, str]]:
        yield "Impersonate-User", self.user
        if self.uid:
            yield "Impersonate-Uid", self.uid
        for group in self.groups:
            yield "Impersonate-Group", group
        for key, value in self.extra:
            yield f"Impersonate-Extra-{quote(key, safe='')}", value


def impersonated_by(user: Mapping[str, Any]) -> Impersonated | None:
    """Parse the ``user`` entry of a kubeconfig. Raises ValueError for one that kubectl refuses too."""
    given = {name: value for name in FIELDS if (value := user.get(name)) not in (None, "", [], {})}
    if not given:
        return None
    if "as" not in given:
        raise ValueError(f"user.{min(given)}: needs the name of a user. To fix: set user.as")
    extra = given.get("as-user-extra", {})
    if not isinstance(extra, Mapping):
        raise ValueError("user.as-user-extra: is no mapping. To fix: write KEY: [VALUE]")
    return Impersonated(
        user=_line("as", given["as"]),
        uid=_line("as-uid", given.get("as-uid", "")),
        groups=_lines("as-groups", given.get("as-groups")),
        extra=tuple((str(key), value) for key in extra for value in _lines(f"as-user-extra.{key}", extra[key])),
    )


def _lines(name: str, values: object) -> tuple[str, ...]:
    if not isinstance(values, list | None):
        raise ValueError(f"user.{name}: is no list. To fix: write [VALUE]")
    return tuple(_line(name, value) for value in values or ())


def _line(name: str, value: object) -> str:
    if not isinstance(value, str) or any(character < " " for character in value):
        raise ValueError(f"user.{name}: {value!r} is not one line of text. To fix: write the name in quotes")
    if value.isspace():  # the server would strip it, and take the header for absent
        raise ValueError(f"user.{name}: has only spaces. To fix: write a name")
    return value
