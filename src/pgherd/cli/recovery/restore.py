"""``pgherd restore --at``: point-in-time recovery into a new cluster. An existing source is not changed.

The result is an ordinary manifest with ``spec.clone``. ``--dry-run`` prints it, for use with GitOps.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from pgherd.api.conditions import ConditionType
from pgherd.api.manifest.names import name_of_copy
from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.cli.polling import is_ready, on_interrupt, report_until, time_limit
from pgherd.client.manifests.apply import as_new, send
from pgherd.client.objects import Object, conditions_of
from pgherd.client.recovery.archive import archive_content
from pgherd.client.recovery.copies import copy_notes, left_out_notes, without_failing_parameters
from pgherd.client.recovery.inherited import inherit
from pgherd.client.recovery.newest_wal import resolve_time
from pgherd.client.recovery.restore import (
    PlannedRestore,
    archive_to_restore,
    end_of_backup,
    restore_manifest,
    upgrade_notes,
    with_archived_version,
    with_backup,
)
from pgherd.client.recovery.retired import plan_restore
from pgherd.client.recovery.spilo_copy import for_its_image, has_switches
from pgherd.client.recovery.timestamps import RecoveryTime, read_recovery_time
from pgherd.client.results.copies import ClusterCopy
from pgherd.client.session import Session
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.kube.resources import POSTGRESQLS


@dataclass(frozen=True)
class Restore:
    """Options of ``restore --at``. The new cluster's ``name`` defaults to NAME-then, or to a deleted source's."""

    at: str
    name: str = ""
    wait: bool = True
    yes: bool = False
    dry_run: bool = False
    backup: str = ""
    uid: str = ""
    timeout: float | None = None
    form: Format = Format.TABLE


async def startable(session: Session, source: Object) -> tuple[Object, Sequence[str]]:
    """Drop and report parameters that keep PostgreSQL from starting. Returns the manifest and their names."""
    usable, left_out = await without_failing_parameters(session, source)
    for note in left_out_notes(source, left_out):
        output.note(note)
    return usable, left_out


def announce_copy(copy: Object) -> None:
    """Print what will differ from the source in a copy of its files."""
    for note in copy_notes(copy):
        output.note(note)


async def report_copy(session: Session, name: str) -> None:
    """Print the last commit of the copy, and what the operator found turned off."""
    copy = await find(session, name)
    conditions = conditions_of(copy)
    if recovered := conditions.get(ConditionType.RECOVERED):
        output.note(recovered["message"])
    condition = conditions.get(ConditionType.ISOLATED, {})
    if "message" in condition and not has_switches(copy):
        output.note(condition["message"])


async def restore(invocation: Invocation, name: str, options: Restore) -> None:
    """Create the new cluster. Raises PgherdError if the archive does not cover the time."""
    timestamp = read_recovery_time(options.at) if options.at else None
    async with invocation.session() as session:
        planned = await _plan(session, name, timestamp, options)
        for note in planned.notes:
            output.note(note)
        for warning in planned.warnings:
            output.note(warning, style="yellow")
        new, time = planned.manifest["metadata"]["name"], planned.timestamp
        when = f"{time:%Y-%m-%d %H:%M:%S%z}" if isinstance(time, datetime) else "the end of the archive"
        result = ClusterCopy(session.namespace, new, name, notes=(*planned.notes, *planned.warnings))
        if options.dry_run:
            output.manifest(planned.manifest)
            output.result(replace(result, dry_run=True, manifest=planned.manifest), options.form)
            return
        if await session.kube.find(POSTGRESQLS.of(planned.manifest)) is not None:
            raise PgherdError(f"postgresql {session.namespace}/{new} exists. To fix: choose another name with --as")
        confirm(f"Create {session.namespace}/{new} with the data of {name} at {when}?", yes=options.yes)
        await send(session.kube, as_new(planned.manifest))
        unchanged = "" if new == name else f"; {name} is not changed"
        output.note(f"postgresql {session.namespace}/{new} is being created{unchanged}")
        with output.results(options.form) as results:
            results.record(new, result)
            if options.wait:
                await _await_writes(session, new, options.timeout)
                results.record(new, replace(result, is_ready=True))
        await report_copy(session, new)
    output.say(f"{new} is restored to {when} and accepts writes" if options.wait else f"watch    pgherd status {new}")
    output.say(f"connect  pgherd psql {new}")
    output.say(f"delete   pgherd delete {new}")


async def _plan(session: Session, name: str, timestamp: RecoveryTime | None, options: Restore) -> PlannedRestore:
    """Without a ``timestamp``, the time is the end of the named backup."""
    exists = not name or await session.kube.find(POSTGRESQLS.at(session.namespace, name)) is not None
    source = await find(session, name) if exists and not options.uid else None
    if source is not None and source["metadata"].get("deletionTimestamp"):
        fix = f"wait until pgherd get no longer lists it; pgherd status {name} shows what remains"
        raise PgherdError(f"postgresql {session.namespace}/{name} is still being deleted. To fix: {fix}")
    if not (options.dry_run or sys.stdin.isatty()):
        # Reading the archive takes long, and the later question would fail as well.
        confirm(f"Create a new cluster with the data of {session.namespace}/{name}?", yes=options.yes)
    if source is None:
        choice = {"uid": options.uid, "at": options.at, "new_name": options.name, "backup": options.backup}
        return await plan_restore(session, name, **choice, is_preview=options.dry_run)
    timestamp = timestamp or end_of_backup(await archive_content(session, name), options.backup)
    timestamp = await resolve_time(session, name, timestamp)
    content = await archive_to_restore(session, name, timestamp)
    usable, left_out = await without_failing_parameters(session, source)
    new = options.name or name_of_copy(name, "-then")
    manifest = restore_manifest(with_archived_version(usable, content), timestamp, new, content.location)
    manifest = await inherit(session, with_backup(manifest, options.backup, content), source)
    manifest = await for_its_image(session, manifest, name)
    notes = (*left_out_notes(source, left_out), *copy_notes(manifest))
    return PlannedRestore(manifest, timestamp, notes, upgrade_notes(manifest, content))


async def _await_writes(session: Session, name: str, seconds: float | None) -> None:
    async with time_limit(seconds):
        with on_interrupt(f"the restore continues without this command; pgherd status {name} shows the progress"):
            await report_until(session, name, partial(is_ready, session, name))
