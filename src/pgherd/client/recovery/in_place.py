"""Checks and describes a restore that replaces the data of the cluster itself."""

from __future__ import annotations

from datetime import UTC, datetime

from pgherd.client.recovery.archive import ArchiveContent, archive_content, locate_archive
from pgherd.client.recovery.newest_wal import resolve_time, restorable_with
from pgherd.client.recovery.restore import require
from pgherd.client.recovery.timestamps import RecoveryTime
from pgherd.client.session import Session
from pgherd.errors import PgherdError
from pgherd.fields.copies import EMPTY_UNLOGGED, NEW_SLOTS


async def restorable_in_place(session: Session, name: str, timestamp: RecoveryTime) -> RecoveryTime:
    """Resolve "latest", and archive the WAL up to that time. Raises PgherdError if it cannot be restored in place."""
    timestamp = await resolve_time(session, name, timestamp)
    if isinstance(timestamp, datetime):
        require_current_version(await archive_content(session, name), name, timestamp)
        require(timestamp, await restorable_with(session, name, timestamp))
    return timestamp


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
