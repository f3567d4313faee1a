"""Compares two specs in the user's terms: users, databases, parameters and other fields."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from msgspec.structs import replace

from pgherd.facts.objects.differences import REDACTED, by_name, shown_value
from pgherd.fields.paths import path_of
from pgherd.history.ledger import Edit

NAMED = 5
"""Number of names that an edit keeps. Further ones are only counted."""

_ANY = "*"
_COLLECTIONS: Mapping[tuple[str, ...], str] = {
    ("users",): "user",
    ("databases",): "database",
    ("preparedDatabases",): "database",
    ("preparedDatabases", _ANY, "schemas"): "schema",
    ("preparedDatabases", _ANY, "extensions"): "extension",
    ("sidecars",): "sidecar",
    ("env",): "variable",
}
"""Fields whose keys name things, and the noun for those."""
_PARAMETERS = ("postgresql", "parameters")


def creation_of(spec: Mapping[str, Any]) -> Edit:
    """Describe where the data of a new cluster comes from."""
    clone = spec.get("clone") or {}
    if spec.get("standby"):
        return Edit("create", "standby")
    if clone.get("cluster"):
        return Edit("create", "clone", (clone["cluster"],), value=clone.get("timestamp") or "")
    return Edit("create")


def contents_of(spec: Mapping[str, Any]) -> tuple[Edit, ...]:
    """Return the users and databases of a new cluster."""
    return tuple(edit for edit in edits_between({}, spec) if edit.noun in ("user", "database"))


def edits_between(before: Mapping[str, Any], after: Mapping[str, Any]) -> tuple[Edit, ...]:
    """Return the edits, without secrets. Those that do the same to several things are merged."""
    alike: dict[Edit, dict[str, None]] = {}
    for edit in _compare(before, after, ()):
        key = edit if edit.value else replace(edit, names=())
        alike.setdefault(key, {}).update(dict.fromkeys(edit.names))
    return tuple(
        replace(edit, names=tuple(names)[:NAMED], more=max(0, len(names) - NAMED)) for edit, names in alike.items()
    )


def _compare(before: Any, after: Any, path: tuple[str, ...]) -> Iterator[Edit]:
    if before == after:
        return
    old, new = _members(before), _members(after)
    if old is None or new is None or not (old or new):
        yield _assignment(after, path)
        return
    noun = _noun(path)
    for key in {**old, **new}:
        if noun and (key in old) != (key in new):
            yield Edit("add" if key in new else "remove", noun, (key,))
        else:
            yield from _compare(old.get(key), new.get(key), (*path, key))


def _members(value: Any) -> Mapping[str, Any] | None:
    """Return the parts of a value by name, or None if it can only be compared as a whole."""
    if value in (None, []):
        return {}
    return value if isinstance(value, Mapping) else by_name(value)


def _noun(path: tuple[str, ...]) -> str:
    pattern = tuple(_ANY if position == 1 else key for position, key in enumerate(path))
    return _COLLECTIONS.get(pattern, "")


def _assignment(value: Any, path: tuple[str, ...]) -> Edit:
    """Describe a field's new value. Within a named thing, it is a change of that thing."""
    for depth in reversed(range(len(path))):
        if noun := _noun(path[:depth]):
            return Edit("change", noun, (path[depth],))
    if path == ("hibernated",):
        return Edit("hibernate" if value else "wake")
    if path == ("numberOfInstances",):
        return Edit("scale", value=str(value))
    name = path[-1] if path[:-1] == _PARAMETERS else path_of(path)
    if value is None:
        return Edit("reset", names=(name,))
    text = shown_value(value, path) if isinstance(value, str | int | float) else REDACTED
    if text == REDACTED:
        return Edit("change", names=(name,))
    return Edit("set", names=(name,), value=text.removeprefix('"').removesuffix('"') or text)
