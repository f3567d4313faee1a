"""Reads the kind and name of an object of any of our resources, without their models."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.api.types import API_VERSION
from pgherd.errors import Fault
from pgherd.fields.paths import shown


def subject_of(obj: object, kind: str = "postgresql") -> str:
    """Name an object for a message, even a malformed one: ``postgresql default/acid-minimal-cluster``."""
    metadata = obj.get("metadata") if isinstance(obj, Mapping) else None
    if not isinstance(metadata, Mapping) or not isinstance(metadata.get("name"), str):
        return f"{kind} without a name"
    namespace = metadata.get("namespace")
    return f"{kind} {namespace}/{metadata['name']}" if isinstance(namespace, str) else f"{kind} {metadata['name']}"


def type_faults(obj: Mapping[str, Any], kind: str) -> list[Fault]:
    """Errors of ``apiVersion`` and ``kind``; absent ones (items of a list) are taken as right."""
    expected = {"apiVersion": API_VERSION, "kind": kind}
    return [
        Fault(key, "belongs to another resource", f"write {key}: {value}", shown(obj[key]))
        for key, value in expected.items()
        if obj.get(key, value) != value
    ]
