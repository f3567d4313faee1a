"""Field-by-field differences between two versions of an object, without secrets or server-managed fields."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pgherd.facts.redaction import LAST_APPLIED, shareable
from pgherd.fields.free_text import SETTING_SECTIONS, may_be_secret
from pgherd.fields.paths import SENSITIVE, path_of

SERVERS_OWN = ("managedFields", "resourceVersion", "generation", "creationTimestamp", "uid", "selfLink")
LONGEST = 100
"""Values are truncated to this many characters."""
REDACTED = "<redacted>"

_SECRET_WORDS = ("password", "secret_access_key", "token", "credential")


@dataclass(frozen=True)
class Difference:
    """One field. Values are JSON without secrets; ``old`` is empty for a new field, ``new`` for a removed one."""

    path: str
    old: str = ""
    new: str = ""

    def __str__(self) -> str:
        """``path: old → new``, ``path: + new`` or ``path: - old``."""
        if not self.old:
            return f"{self.path}: + {self.new}"
        return f"{self.path}: {self.old} → {self.new}" if self.new else f"{self.path}: - {self.old}"


def compare(kind: str, before: Mapping[str, Any], after: Mapping[str, Any]) -> tuple[Difference, ...]:
    """All fields that differ, in the order of the previous object, new ones last."""
    return tuple(_differ(_tidy(before), _tidy(after), (), kind == "Secret"))


def differences(kind: str, before: Mapping[str, Any], after: Mapping[str, Any]) -> list[str]:
    """Return the differences as one line each."""
    return [str(difference) for difference in compare(kind, before, after)]


def _tidy(obj: Mapping[str, Any]) -> dict[str, Any]:
    metadata = {key: value for key, value in obj.get("metadata", {}).items() if key not in SERVERS_OWN}
    if LAST_APPLIED in (metadata.get("annotations") or ()):
        metadata["annotations"] = {key: value for key, value in metadata["annotations"].items() if key != LAST_APPLIED}
    return {**{key: value for key, value in obj.items() if key != "status"}, "metadata": metadata}


def _differ(before: Any, after: Any, at: tuple[str | int, ...], secret: bool) -> Iterator[Difference]:
    if before == after:
        return
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        for key in [*before, *(key for key in after if key not in before)]:
            yield from _pair(before, after, key, at, secret)
    elif (old := by_name(before)) is not None and (new := by_name(after)) is not None:
        for key in [*old, *(key for key in new if key not in old)]:
            yield from _pair(old, new, key, at, secret)
    else:
        yield Difference(path_of(at), shown_value(before, at, secret), shown_value(after, at, secret))


def _pair(
    before: Mapping[str, Any], after: Mapping[str, Any], key: str, at: tuple[str | int, ...], secret: bool
) -> Iterator[Difference]:
    parts = (*at, key)
    if key not in after:
        yield Difference(path_of(parts), old=shown_value(before[key], parts, secret))
    elif key not in before:
        yield Difference(path_of(parts), new=shown_value(after[key], parts, secret))
    else:
        yield from _differ(before[key], after[key], parts, secret)


def by_name(value: Any) -> dict[str, Any] | None:
    """A list of named things as a mapping, so that containers and variables are compared by name."""
    if not isinstance(value, Sequence) or isinstance(value, str) or not value:
        return None
    if not all(isinstance(item, Mapping) and isinstance(item.get("name"), str) for item in value):
        return None
    named = {item["name"]: item for item in value}
    return named if len(named) == len(value) else None


def shown_value(value: Any, at: tuple[str | int, ...], secret: bool = False) -> str:
    """Format the value of a field as JSON, unless it may be secret. ``secret`` marks a field of a Secret."""
    below_data = secret and at[:1] in (("data",), ("stringData",))
    text = json.dumps(shareable(value, set(), str(at[-1]) if at else ""), ensure_ascii=False, default=str)
    path = " ".join(str(part) for part in at).lower()
    if below_data or SENSITIVE.intersection(at) or any(word in path for word in _SECRET_WORDS):
        return REDACTED
    if len(at) > 1 and at[-2] in SETTING_SECTIONS and isinstance(value, str) and may_be_secret(str(at[-1]), value):
        return REDACTED
    if secret and isinstance(value, Mapping):
        return "an object"
    return text if len(text) <= LONGEST else text[: LONGEST - 1] + "…"
