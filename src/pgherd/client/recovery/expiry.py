"""Describes a temporary clone: its source, point in time and expiry."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from pgherd.client.objects import Object, at_path
from pgherd.errors import PgherdError
from pgherd.facts.temporary_clone import expiry_of
from pgjobs.keys import CLONE_LIFETIME, CLONE_UNTIL


@dataclass(frozen=True)
class TemporaryClone:
    """The origin and the end of a cluster of ``pgherd clone``."""

    source: str
    restored_to: datetime | None
    """None for the latest data."""
    expires_at: datetime
    is_restoring: bool
    """True until the restore ends. Its duration is then added to the expiry."""

    def describe(self) -> str:
        at = f" at {local_time(self.restored_to)}" if self.restored_to else ""
        later = ", plus the time of its restore" if self.is_restoring else ""
        return f"is a clone of {self.source or 'a cluster'}{at} and expires at {local_time(self.expires_at)}{later}"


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


def temporary_clone(resource: Object) -> TemporaryClone | None:
    """Return None for other clusters."""
    annotations = resource["metadata"].get("annotations") or {}
    if (until := expiry_of(annotations)) is None:
        return None
    source = at_path(resource, ".spec.clone.cluster") or ""
    return TemporaryClone(source, _target_time(resource), until, is_restoring=CLONE_LIFETIME in annotations)


def describe_clone(resource: Object) -> str:
    """Describe a temporary clone, to follow its name. Empty for other clusters."""
    clone = temporary_clone(resource)
    return clone.describe() if clone else ""


def local_time(timestamp: datetime) -> str:
    """Format a time in the local time zone."""
    return f"{timestamp.astimezone():%Y-%m-%d %H:%M:%S %Z}"
