"""Helpers that read plain API objects and format values like kubectl."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from pgjobs.keys import CONTROLLER
from pgjobs.values import parse_time

Object = Mapping[str, Any]


def at_path(obj: Object, path: str) -> Any:
    """The value at a simple JSON path such as ``.spec.teamId``, or None."""
    value: Any = obj
    for part in path.strip(".").split("."):
        value = value.get(part) if isinstance(value, Mapping) else None
    return value


def controller_id(obj: Object) -> str:
    """The ID of the operator that manages this cluster. Empty for the operator without one."""
    annotations = at_path(obj, ".metadata.annotations")
    return str(annotations.get(CONTROLLER) or "") if isinstance(annotations, Mapping) else ""


def conditions_of(obj: Object) -> dict[str, Object]:
    """Conditions by type. Empty for old versions, whose status is a plain string."""
    status = obj.get("status")
    conditions = status.get("conditions") if isinstance(status, Mapping) else None
    return {str(condition.get("type")): condition for condition in conditions or ()}


def age(timestamp: str | datetime | None) -> str:
    """Time since the timestamp in kubectl's format: ``45s``, ``12m``, ``3h12m``, ``5d``."""
    if (time := timestamp if isinstance(timestamp, datetime) else parse_time(timestamp)) is None:
        return str(timestamp or "")
    seconds = max(0, int((datetime.now(UTC) - time).total_seconds()))
    if seconds < 120:
        return f"{seconds}s"
    minutes, hours, days = seconds // 60, seconds // 3600, seconds // 86400
    if minutes < 10:
        return f"{minutes}m{seconds % 60}s" if seconds % 60 else f"{minutes}m"
    if hours < 3:
        return f"{minutes}m"
    if hours < 8:
        return f"{hours}h{minutes % 60}m" if minutes % 60 else f"{hours}h"
    if hours < 48:
        return f"{hours}h"
    return f"{days}d{hours % 24}h" if days < 8 and hours % 24 else f"{days}d"
