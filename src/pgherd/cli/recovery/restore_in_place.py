"""``pgherd restore --in-place``: restores the cluster itself, and keeps the previous data until ``--confirm``."""

from __future__ import annotations

from datetime import UTC, datetime

from pgherd.cli import output
from pgherd.cli.actions.operations import perform
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.operator_delay import reporting_delays
from pgherd.cli.recovery.restore import startable
from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.recovery.archive import ArchiveContent, archive_content, locate_archive
from pgherd.client.recovery.expiry import local_time
from pgherd.client.recovery.newest_wal import resolve_time, restorable_with
from pgherd.client.recovery.restore import require
from pgherd.client.recovery.timestamps import read_recovery_time
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.client.waiting import attempts
from pgherd.errors import PgherdError
from pgherd.fields.copies import EMPTY_UNLOGGED, NEW_SLOTS
from pgherd.fields.operation_kinds import PAUSE_IMPACT

STARTS_WITHIN, PAUSE = 60.0, 1.0
"""Timeout and polling interval, in seconds, for members to start after bad parameters are removed."""


async def restore(invocation: Invocation, name: str, at: str, *, yes: bool, dry_run: bool, backup: str = "") -> None:
    """Check the restore, ask for confirmation, and follow it. Raises PgherdError if it is not possible."""
    timestamp = read_recovery_time(at)
    async with invocation.session() as session:
        source = await find(session, name, for_backups=True)
        timestamp = await resolve_time(session, name, timestamp)
        when, arguments = "the end of the archive", {"at": at, **({"backup": backup} if backup else {})}
        if isinstance(timestamp, datetime):
            require_current_version(await archive_content(session, name), name, timestamp)
            require(timestamp, await restorable_with(session, name, timestamp))
            when, arguments["at"] = local_time(timestamp), timestamp.astimezone(UTC).isoformat()
        await perform(session, name, "Restore", {**arguments, "check": "true"})
        _, left_out = await startable(session, source)
        output.note(f"Writes after {when} will not be in {name}. The replicas will be reinitialized.")
        output.note(
            f"The primary keeps the current data: pgherd restore {name} --back rolls back to it, --confirm deletes it."
        )
        output.note(f"Subscriptions will be disabled; pgherd status {name} then lists them, and how to resume them.")
        output.note(f"{EMPTY_UNLOGGED} {NEW_SLOTS}")
        edit = ManifestEdit(session, source, {"spec": {"postgresql": {"parameters": dict.fromkeys(left_out)}}})
        if left_out:
            edit.announce(output.warn)
        if dry_run:
            return
        question = f"Restore {session.namespace}/{name} on {session.server} to {when}?"
        has_primary = await _has_primary(session, name)
        meanwhile = f"Clients can work until the restored data is ready. {PAUSE_IMPACT}" if has_primary else ""
        confirm(f"{question} {meanwhile}".strip(), yes=yes)
        if left_out:
            await edit.send()
            await _wait_for_primary(edit)
        await perform(session, name, "Restore", arguments)


async def _wait_for_primary(edit: ManifestEdit) -> None:
    """Wait for a primary. A restore works without one, but is aborted if one starts in the middle."""
    session, name = edit.session, edit.name
    output.note("waiting for a member to start without these parameters")
    async with reporting_delays(session, name):
        async for _ in attempts(STARTS_WITHIN, PAUSE):
            if await _has_primary(session, name):
                return
            await edit.require()


async def _has_primary(session: Session, name: str) -> bool:
    leader = (await read_members(session, name)).leader
    return leader is not None and leader.healthy


def require_current_version(now: ArchiveContent, name: str, timestamp: datetime) -> None:
    """Raise PgherdError for a time before an upgrade or before a rollback, which the current archive lacks."""
    if (then := locate_archive(now, timestamp)) is not now:
        # The version is unknown until the current archive has its first backup.
        current = now.major or "its current version"
        fix = "restore it to a new cluster, without --in-place"
        raise PgherdError(f"at that time, {name} ran PostgreSQL {then.major}, not {current}. To fix: {fix}")
