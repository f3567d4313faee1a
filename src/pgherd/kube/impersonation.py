"""The user that a kubeconfig acts as: ``as``, ``as-uid``, ``as-groups`` and ``as-user-extra``."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from urllib.parse import quote

from pgherd.kube.kubeconfig import Entry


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


def impersonated_by(user: Entry) -> Impersonated | None:
    """Parse the ``user`` entry of a kubeconfig. Raises PgherdError for one that kubectl refuses too."""
    if not user.has("as"):
        for key in filter(user.has, ("as-uid", "as-groups", "as-user-extra")):
            raise user.error(key, "needs the name of a user", "set user.as")
        return None
    extra = user.entry("as-user-extra")
    return Impersonated(
        user=_line(user, "as", user.text("as")),
        uid=_line(user, "as-uid", user.text("as-uid")),
        groups=tuple(_line(user, "as-groups", group) for group in user.texts("as-groups")),
        extra=tuple((str(key), _line(extra, key, value)) for key in extra.values for value in extra.texts(key)),
    )


def _line(entry: Entry, key: str, value: str) -> str:
    if any(character < " " for character in value):
        raise entry.error(key, "is not one line of text", "remove its line breaks")
    if value.isspace():  # the server would strip it, and take the header for absent
        raise entry.error(key, "has only spaces", "write a name")
    return value
