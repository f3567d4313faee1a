"""Puts running values in the place of requested ones."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from pgherd.api.base import ApiModel
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.facts.verdicts import FieldVerdict, Place, RunningValues


def effective_manifest(requested: Postgresql, verdicts: Iterable[FieldVerdict]) -> Postgresql:
    """Return the manifest in which each pending or refused field has its running value."""
    kept = {place: value for one in verdicts if one.holds_back for place, value in one.running.items()}
    return with_values(requested, kept)


def with_values(manifest: Postgresql, values: RunningValues) -> Postgresql:
    """Return a copy with these values. A missing map or list is created, but a section must exist."""
    for place, value in values.items():
        manifest = _with_value(manifest, ("spec", *place), value)
    return manifest


def parameter_place(name: str) -> Place:
    return ("postgresql", "parameters", name)


def _with_value(parent: Any, place: Place, value: object) -> Any:
    key, below = place[0], place[1:]
    if isinstance(key, int):
        items = list(parent or ())
        items.insert(key, value)
        return items
    if isinstance(parent, ApiModel):
        child = _with_value(getattr(parent, key), below, value) if below else value
        return parent.model_copy(update={key: child})
    entries = dict(parent or {})
    previous = entries.pop(key, None)
    child = _with_value(previous, below, value) if below else value
    return entries if child is None else entries | {key: child}
