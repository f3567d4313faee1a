"""Fields whose value is ``null``, as in ``parameters:`` with nothing below it.

pgherd takes such a field as absent, and so does the API server when it creates an object. Server-side apply refuses it.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from typing import Any

from pgherd.client.manifests.kinds import is_ours
from pgherd.errors import Fault
from pgherd.fields.paths import path_of

Path = tuple[str | int, ...]


def without_nulls(manifest: Mapping[str, Any]) -> dict[str, Any]:
    """Remove the nulls that mean nothing. Nullable fields, and objects of other kinds, keep theirs."""
    pruned: dict[str, Any] = _pruned(_schema(manifest), manifest, (), [])
    return pruned


def null_warnings(manifest: Mapping[str, Any]) -> list[Fault]:
    """Warn of each null that :func:`without_nulls` removes, because other programs send it."""
    removed: list[Path] = []
    _pruned(_schema(manifest), manifest, (), removed)
    problem = "has no value; pgherd ignores it, but the API server refuses it in a server-side apply, as by Flux"
    return [Fault(path_of(path), problem, "remove it") for path in removed if path[0] != "status"]


def _schema(manifest: Mapping[str, Any]) -> Mapping[str, Any]:
    """Building the schemas takes longer than looking for a null."""
    return _schemas().get(manifest["kind"], {}) if is_ours(manifest) and _has_null(manifest) else {}


def _has_null(value: Any) -> bool:
    parts = value.values() if isinstance(value, Mapping) else value if isinstance(value, list) else ()
    return value is None or any(map(_has_null, parts))


@cache
def _schemas() -> dict[str, Mapping[str, Any]]:
    from pgherd.api.crd import crds

    specs = (definition["spec"] for definition in crds())
    return {spec["names"]["kind"]: spec["versions"][0]["schema"]["openAPIV3Schema"] for spec in specs}


def _pruned(node: Mapping[str, Any], value: Any, at: Path, removed: list[Path]) -> Any:
    if isinstance(value, list) and "items" in node:
        return [_pruned(node["items"], item, (*at, index), removed) for index, item in enumerate(value)]
    if not isinstance(value, Mapping):
        return value
    pruned = {}
    for key, child in value.items():
        below = node.get("properties", {}).get(key) or node.get("additionalProperties")
        if not isinstance(below, Mapping):
            pruned[key] = child
        elif child is None and not below.get("nullable"):
            removed.append((*at, str(key)))
        else:
            pruned[key] = _pruned(below, child, (*at, str(key)), removed)
    return pruned
