"""Recovers the intent of entries from operators of earlier versions, which recorded only differences and steps."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from pgherd.history.edits import creation_of, edits_between
from pgherd.history.ledger import Cause, Entry, Origin, Request

_KEY = re.compile(r'\["((?:[^"\\]|\\.)*)"\]|([\w-]+)')
_MIGRATION = re.compile(r"end the migration of (.*?): (.*)", re.DOTALL)


def with_intent(entries: Sequence[Entry], spec: Mapping[str, Any]) -> tuple[Entry, ...]:
    """Add the missing edits and requests. ``spec`` is the latest one."""
    changed = {change.path for entry in entries for cause in entry.causes for change in cause.changes}
    has_same_source = not any(path.startswith(("spec.clone", "spec.standby")) for path in changed)
    first_spec = spec if has_same_source else {}
    return tuple(
        replace(entry, causes=tuple(_completed(cause, entry, first_spec) for cause in _causes(entry)))
        for entry in entries
    )


def _causes(entry: Entry) -> tuple[Cause, ...]:
    """One release recorded no cause for a creation, and so took the first timeline of a clone for a failover."""
    if entry.number != 1 or any(cause.origin is not Origin.FAILOVER for cause in entry.causes):
        return entry.causes
    if not {"create StatefulSet", "create Secret"} <= {step.what.partition("/")[0] for step in entry.steps}:
        return entry.causes
    later = (cause for cause in entry.causes if cause.at and cause.at > entry.steps[-1].began)
    return Cause(Origin.CREATION), *later


def _completed(cause: Cause, entry: Entry, first_spec: Mapping[str, Any]) -> Cause:
    if cause.edits or cause.request:
        return cause
    match cause.origin:
        case Origin.CREATION:
            return replace(cause, edits=(creation_of(first_spec),))
        case Origin.MANIFEST:
            before = _spec((change.path, change.old) for change in cause.changes)
            after = _spec((change.path, change.new) for change in cause.changes)
            return replace(cause, edits=edits_between(before, after))
        case Origin.OPERATION:
            return replace(cause, request=_migration(entry))
    return cause


def _spec(values: Iterable[tuple[str, str]]) -> dict[str, Any]:
    """Rebuild the part of a spec that these paths and values describe."""
    spec: dict[str, Any] = {}
    for path, text in values:
        keys = [quoted or plain for quoted, plain in _KEY.findall(path)][1:]
        section = spec
        for key in keys[:-1]:
            section = section.setdefault(key, {})
        if keys and text:
            section[keys[-1]] = _value(text)
    return spec


def _value(text: str) -> Any:
    """A truncated or redacted value differs from all others."""
    try:
        return json.loads(text)
    except ValueError:
        return object()


def _migration(entry: Entry) -> Request | None:
    for step in entry.steps:
        if found := _MIGRATION.fullmatch(step.what):
            return Request("Migrate", {"database": found[1]}, found[2].startswith("migrated"), found[2])
    return None
