"""Converts a partial update of the Zalando UI to a merge patch (spec deployment 1.4). Pure.

Unlike in that UI, fields and switches that the update does not mention are preserved (spec deployment 1.10).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from pgherd.client.objects import at_path
from pgherd.errors import Fault, ManifestError
from pgherd.ui.zalando_api.summaries import LOAD_BALANCERS

SWITCHES = (*LOAD_BALANCERS, "enableConnectionPooler", "enableReplicaConnectionPooler")
REPLACED = ("users", "databases")
"""Maps that an update gives as a whole."""
COPIED = (
    *REPLACED,
    "allowedSourceRanges",
    "maintenanceWindows",
    "numberOfInstances",
    "volume.size",
    "volume.iops",
    "volume.throughput",
    "postgresql.version",
    "resources.requests.cpu",
    "resources.requests.memory",
    "resources.limits.cpu",
    "resources.limits.memory",
)
NAME = re.compile(r"[a-z0-9]+[a-z0-9\-]+[a-z0-9]+")
CHECKS: Mapping[str, tuple[Callable[[Any], bool], str]] = {
    "allowedSourceRanges": (lambda value: isinstance(value, list), "write a list"),
    "maintenanceWindows": (lambda value: isinstance(value, list), "write a list"),
    "numberOfInstances": (lambda value: type(value) is int, "write a number"),
    "users": (lambda value: isinstance(value, Mapping), "write names with their flags"),
    "databases": (lambda value: isinstance(value, Mapping), "write names with their owners"),
    "volume.size": (
        lambda value: isinstance(value, str) and re.fullmatch(r"[1-9][0-9]{0,3}Gi", value) is not None,
        "write a size such as 10Gi",
    ),
}


def patch_of(requested: Mapping[str, Any], present: Mapping[str, Any]) -> dict[str, Any]:
    """Merge patch of the spec. Raises ManifestError with what cannot be used."""
    faults = [
        Fault(f"spec.{path}", "cannot be used", fix, str(value))
        for path, (fits, fix) in CHECKS.items()
        if (value := at_path(requested, path)) is not None and not fits(value)
    ]
    if faults:
        raise ManifestError("the update", faults)
    patch: dict[str, Any] = {field: True if requested[field] else None for field in SWITCHES if field in requested}
    for path, value in _values(requested):
        *above, last = path.split(".")
        place = patch
        for key in above:
            place = place.setdefault(key, {})
        gone = dict.fromkeys(present.get(path) or {}) if path in REPLACED else {}
        place[last] = {**gone, **value} if path in REPLACED else value
    return patch


def _values(requested: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    for path in COPIED:
        value = at_path(requested, path)
        if value is not None:
            yield path, int(value) if path in ("volume.iops", "volume.throughput") else value


def check_name(metadata: Mapping[str, Any]) -> None:
    """Validate a new cluster's name and namespace. Raises ManifestError."""
    if not NAME.fullmatch(str(metadata.get("name") or "")):
        fix = "use at least three lowercase letters, digits or dashes, such as acid-shop"
        raise ManifestError("the cluster", [Fault("metadata.name", "cannot be used", fix, str(metadata.get("name")))])
    if not metadata.get("namespace"):
        raise ManifestError("the cluster", [Fault("metadata.namespace", "is missing", "name one")])
