"""Describes a temporary clone: its source, point in time and expiry."""

from __future__ import annotations

from datetime import datetime

from pgherd.client.objects import Object, at_path
from pgherd.errors import PgherdError
from pgherd.facts.temporary_clone import expiry_of
from pgjobs.keys import CLONE_LIFETIME, CLONE_UNTIL


def require_temporary(resource: Object) -> None:
    """Raise PgherdError if the cluster is not a temporary clone."""
    if CLONE_UNTIL not in (resource["metadata"].get("annotations") or {}) or not at_path(
        resource, ".spec.clone.cluster"
    ):
        raise PgherdError(
            f"{resource['metadata']['name']} is not a temporary clone. To fix: pgherd clone NAME --at TIME"
        )


def clone_time(resource: Object) -> datetime:
    """The clone's point in time. That of a running cluster's copy is about its creation. Raises PgherdError."""
    require_temporary(resource)
    return _target_time(resource) or datetime.fromisoformat(resource["metadata"]["creationTimestamp"])


def _target_time(resource: Object) -> datetime | None:
    text = at_path(resource, ".spec.clone.timestamp")
    return datetime.fromisoformat(text) if text and text != "latest" else None


def describe_clone(resource: Object) -> str:
    """Describe a temporary clone, to follow its name. Empty for other clusters."""
    until, source = expiry_of(resource["metadata"].get("annotations") or {}), at_path(resource, ".spec.clone") or {}
    if until is None:
        return ""
    at = f" at {local_time(time)}" if (time := _target_time(resource)) else ""
    later = ", plus the time of its restore" if CLONE_LIFETIME in resource["metadata"]["annotations"] else ""
    return f"is a clone of {source.get('cluster', 'a cluster')}{at} and expires at {local_time(until)}{later}"


def local_time(timestamp: datetime) -> str:
    """Format a time in the local time zone."""
    return f"{timestamp.astimezone():%Y-%m-%d %H:%M:%S %Z}"
