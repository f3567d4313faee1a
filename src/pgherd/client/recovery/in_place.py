"""Checks and describes a restore that replaces the data of the cluster itself."""

from __future__ import annotations

from datetime import UTC, datetime

from pgherd.client.objects import conditions_of
from pgherd.client.recovery.archive import ArchiveContent, locate_archive
from pgherd.client.recovery.newest_wal import archive_present, archive_up_to, resolve_time
from pgherd.client.recovery.restore import require
from pgherd.client.recovery.timestamps import RecoveryTime
from pgherd.client.session import Session
from pgherd.client.views.overview import find
from pgherd.conditions.names import ConditionType
from pgherd.errors import PgherdError
from pgherd.fields.copies import EMPTY_UNLOGGED, NEW_SLOTS


async def restorable_in_place(session: Session, name: str, timestamp: RecoveryTime) -> RecoveryTime:
    """Resolve "latest", and archive the WAL up to that time. Raises PgherdError if it cannot be restored in place."""
    resolved = await resolve_time(session, name, timestamp)
    if not isinstance(resolved, datetime):
        return resolved
    closed = None if isinstance(timestamp, datetime) else await archive_present(session, name)
    if closed is not None and closed.is_archived and await _is_protected(session, name):
        # The present needs no search. The operation makes its own before it changes anything.
        return resolved
    content, windows = await archive_up_to(session, name, resolved, closed)
    require_current_version(content, name, resolved)
    require(resolved, windows)
    return resolved


async def _is_protected(session: Session, name: str) -> bool:
    """True if the status says that the cluster has a backup, and archives its WAL."""
    conditions = conditions_of(await find(session, name))
    kinds = (ConditionType.BACKED_UP, ConditionType.ARCHIVING)
    return all(conditions.get(kind, {}).get("status") == "True" for kind in kinds)


def restore_arguments(timestamp: RecoveryTime, backup: str = "") -> dict[str, str]:
    """Return the arguments of the operation ``Restore``."""
    at = timestamp.astimezone(UTC).isoformat() if isinstance(timestamp, datetime) else timestamp
    return {"at": at, **({"backup": backup} if backup else {})}


def in_place_notes(name: str, when: str, way_back: str = "") -> tuple[str, ...]:
    """Describe what the restore loses and keeps. ``when`` is its time in the user's words."""
    way_back = way_back or f"pgherd restore {name} --back rolls back to it, --confirm deletes it"
    return (
        f"Writes after {when} will not be in {name}. The replicas will be reinitialized.",
        f"The primary keeps the current data: {way_back}.",
        f"Subscriptions will be disabled; pgherd status {name} then lists them, and how to resume them.",
        f"{EMPTY_UNLOGGED} {NEW_SLOTS}",
    )


def require_current_version(now: ArchiveContent, name: str, timestamp: datetime) -> None:
    """Raise PgherdError for a time before an upgrade or before a rollback, which the current archive lacks."""
    if (then := locate_archive(now, timestamp)) is not now:
        # The version is unknown until the current archive has its first backup.
        current = now.major or "its current version"
        fix = "restore it to a new cluster, without --in-place"
        raise PgherdError(f"at that time, {name} ran PostgreSQL {then.major}, not {current}. To fix: {fix}")
