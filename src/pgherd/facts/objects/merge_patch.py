"""JSON merge patch (RFC 7396), as the API server and Patroni apply it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def merge_patch(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, Any]:
    """Return the patch that has only the differences. A null removes a field."""
    patch: dict[str, Any] = {key: None for key in before if key not in after}
    for key, value in after.items():
        previous = before.get(key)
        if isinstance(previous, Mapping) and isinstance(value, Mapping):
            if below := merge_patch(previous, value):
                patch[key] = below
        elif value != previous:
            patch[key] = value
    return patch


def merged(target: Any, patch: Any) -> Any:
    """JSON merge patch (RFC 7396)."""
    if not isinstance(patch, dict):
        return patch
    result = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merged(result.get(key), value)
    return result
