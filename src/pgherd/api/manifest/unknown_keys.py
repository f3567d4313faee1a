"""Misspelled, misplaced or unknown keys, which an API server drops silently.

The object is still valid, but its author expects the key to have an effect. ``pgherd apply`` and ``pgherd validate``
therefore list such keys and suggest the closest known one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from pydantic import BaseModel

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.removed import with_removed_options
from pgherd.api.manifest.postgres_database import PostgresDatabaseSpec
from pgherd.api.manifest.postgres_team import PostgresTeamSpec
from pgherd.api.manifest.spec import PostgresqlSpec
from pgherd.api.schema import structural
from pgherd.errors import Fault
from pgherd.fields.paths import path_of
from pgherd.fields.suggestions import nearest

_EVERYWHERE = ("apiVersion", "kind", "metadata", "status")
_CONTENT: Mapping[str, tuple[str, type[BaseModel]]] = {
    "postgresql": ("spec", PostgresqlSpec),
    "OperatorConfiguration": ("configuration", OperatorConfiguration),
    "PostgresTeam": ("spec", PostgresTeamSpec),
    "PostgresDatabase": ("spec", PostgresDatabaseSpec),
}
"""Kind to the key that holds what users write, and its model."""


BY_PRESENCE: Mapping[str, tuple[str, str]] = {
    "clone": ("creates a clone", "remove the section"),
    "connectionPooler": (
        "creates a connection pooler",
        "remove it, or set spec.enableConnectionPooler to false",
    ),
    "standby": ("creates a standby cluster", "remove the section"),
    "tls": ("replaces the certificate", "remove the section"),
}
"""Sections that are enabled by their presence: their effect, and how to disable them."""


def useless_switches(obj: Mapping[str, Any]) -> list[Fault]:
    """Report ``enabled: false`` in sections that have no such field and remain active."""
    spec = obj.get("spec")
    sections = spec if isinstance(spec, Mapping) else {}
    return [
        Fault(f"spec.{name}.enabled", f"has no effect: the section {does} as long as it is present", fix, "false")
        for name, (does, fix) in BY_PRESENCE.items()
        if isinstance(section := sections.get(name), Mapping)
        and str(section.get("enabled")).lower() in ("false", "no", "off")
        and not (name == "connectionPooler" and sections.get("enableConnectionPooler") is False)
    ]


def unknown_keys(obj: Mapping[str, Any], kind: str = "postgresql") -> list[Fault]:
    """Every key below ``spec`` or ``configuration`` that no schema node has; none for a kind that is not ours."""
    if kind not in _CONTENT:
        return []
    key, model = _CONTENT[kind]
    known = structural(model, described=False)
    schema = {"properties": {key: with_removed_options(known) if model is OperatorConfiguration else known}}
    content = {name: value for name, value in obj.items() if name not in _EVERYWHERE}
    return list(_unknown(schema, content, ()))


def _unknown(node: Mapping[str, Any], value: Any, at: tuple[str | int, ...]) -> Iterator[Fault]:
    if isinstance(value, list) and "items" in node:
        for index, item in enumerate(value):
            yield from _unknown(node["items"], item, (*at, index))
    if not isinstance(value, Mapping) or node.get("x-kubernetes-preserve-unknown-fields"):
        return
    properties = node.get("properties", {})
    for key, child in value.items():
        if key in properties:
            yield from _unknown(properties[key], child, (*at, key))
        elif "additionalProperties" in node:
            yield from _unknown(node["additionalProperties"], child, (*at, key))
        elif properties:
            near = nearest(str(key), properties)
            yield Fault.of_unknown_key(path_of((*at, str(key))), "is not a field and is ignored", near)
