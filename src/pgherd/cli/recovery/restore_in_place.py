"""``pgherd restore --in-place``: restores the cluster itself, and keeps the previous data until ``--confirm``."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from pgherd.cli import output
from pgherd.cli.actions.operations import OperationRequest, perform
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.operator_delay import reporting_delays
from pgherd.cli.polling import time_limit
from pgherd.cli.recovery.restore import startable
from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.recovery.expiry import local_time
from pgherd.client.recovery.in_place import in_place_notes, restorable_in_place, restore_arguments
from pgherd.client.recovery.timestamps import read_recovery_time
from pgherd.client.results.operations import OperationResult
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.client.waiting import attempts
from pgherd.fields.operation_kinds import PAUSE_IMPACT

STARTS_WITHIN, PAUSE = 60.0, 1.0
"""Timeout and polling interval, in seconds, for members to start."""


async def restore(invocation: Invocation, name: str, at: str, request: OperationRequest, backup: str = "") -> None:
    """Check the restore, ask for confirmation, and follow it. Raises PgherdError if it is not possible."""
    timestamp = read_recovery_time(at)
    with output.results(request.form) as results:
        async with invocation.session() as session:
            source = await find(session, name, for_backups=True)
            timestamp = await restorable_in_place(session, name, timestamp)
            when = local_time(timestamp) if isinstance(timestamp, datetime) else "the end of the archive"
            arguments = restore_arguments(timestamp, backup)
            if source["spec"]["postgresql"].get("parameters"):
                await _wait_for_starts(session, name)
            _, left_out = await startable(session, source)
            checked = None
            # The restore begins with the same checks. They come first only for a question, or for an edit.
            if request.dry_run or not request.yes or left_out:
                only_check = {**arguments, "check": "true"}
                async with time_limit(request.timeout):
                    checked = await perform(session, name, "Restore", only_check, is_result=request.dry_run)
            for note in in_place_notes(name, when):
                output.note(note)
            edit = ManifestEdit(session, source, {"spec": {"postgresql": {"parameters": dict.fromkeys(left_out)}}})
            if left_out:
                edit.announce(output.warn)
            if checked is not None and request.dry_run:
                results.record(name, replace(OperationResult.of(session.namespace, checked), dry_run=True))
                return
            question = f"Restore {session.namespace}/{name} on {session.server} to {when}?"
            has_primary = await _has_primary(session, name)
            meanwhile = f"Clients can work until the restored data is ready. {PAUSE_IMPACT}" if has_primary else ""
            confirm(f"{question} {meanwhile}".strip(), yes=request.yes)
            if left_out:
                await edit.send()
            async with time_limit(request.timeout):
                if left_out:
                    await _wait_for_primary(edit)
                await perform(session, name, "Restore", arguments, results)


async def _wait_for_starts(session: Session, name: str) -> None:
    """Wait while new pods have not shown whether PostgreSQL starts with the manifest's parameters."""
    is_announced = False
    async for _ in attempts(STARTS_WITHIN, PAUSE):
        rows = (await read_members(session, name)).rows
        if any(row.healthy or row.trouble not in ("", "terminating") for row in rows):
            return
        if not is_announced:
            output.note("waiting for a member to start, or to report why it cannot")
            is_announced = True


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
