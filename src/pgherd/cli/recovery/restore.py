"""``pgherd restore --at``: point-in-time recovery into a new cluster. The source is not changed.

The result is an ordinary manifest with ``spec.clone``. ``--dry-run`` prints it, for use with GitOps.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial

from pgherd.api.conditions import ConditionType
from pgherd.api.manifest.names import name_of_copy
from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.cli.polling import is_ready, on_interrupt, report_until
from pgherd.client.manifests.apply import as_new, send
from pgherd.client.objects import Object, conditions_of
from pgherd.client.recovery.copies import copy_notes, left_out_notes, without_failing_parameters
from pgherd.client.recovery.inherited import inherit
from pgherd.client.recovery.newest_wal import resolve_time
from pgherd.client.recovery.restore import (
    archive_to_restore,
    restore_manifest,
    upgrade_notes,
    with_archived_version,
    with_backup,
)
from pgherd.client.recovery.spilo_copy import for_its_image, has_switches
from pgherd.client.recovery.timestamps import read_recovery_time
from pgherd.client.session import Session
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.kube.resources import POSTGRESQLS


@dataclass(frozen=True)
class Restore:
    """Options of ``restore --at``. The new cluster's ``name`` defaults to NAME-then."""

    at: str
    name: str = ""
    wait: bool = True
    yes: bool = False
    dry_run: bool = False
    backup: str = ""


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
    timestamp = read_recovery_time(options.at)
    async with invocation.session() as session:
        source = await find(session, name, for_backups=True)
        if not (options.dry_run or sys.stdin.isatty()):
            # Reading the archive takes long, and the later question would fail as well.
            confirm(f"Create a new cluster with the data of {session.namespace}/{name}?", yes=options.yes)
        timestamp = await resolve_time(session, name, timestamp)
        when = f"{timestamp:%Y-%m-%d %H:%M:%S%z}" if isinstance(timestamp, datetime) else "the end of the archive"
        content = await archive_to_restore(session, name, timestamp)
        usable, _ = await startable(session, source)
        manifest = restore_manifest(
            with_archived_version(usable, content),
            timestamp,
            options.name or name_of_copy(name, "-then"),
            content.location,
        )
        manifest = await inherit(session, with_backup(manifest, options.backup, content), source)
        manifest = await for_its_image(session, manifest, name)
        announce_copy(manifest)
        for note in upgrade_notes(manifest, content):
            output.note(note, style="yellow")
        if options.dry_run:
            output.data(manifest, Format.YAML)
            return
        new = manifest["metadata"]["name"]
        if new == name or await session.kube.find(POSTGRESQLS.of(manifest)) is not None:
            raise PgherdError(f"postgresql {session.namespace}/{new} exists. To fix: choose another name with --as")
        confirm(
            f"Create {session.namespace}/{new} with the data of {name} at {when}?",
            yes=options.yes,
        )
        await send(session.kube, as_new(manifest))
        output.note(f"postgresql {session.namespace}/{new} is being created; {name} is not changed")
        if options.wait:
            with on_interrupt(f"the restore continues without this command; pgherd status {new} shows the progress"):
                await report_until(session, new, partial(is_ready, session, new))
        await report_copy(session, new)
    if options.wait:
        output.say(f"{new} is restored to {when} and accepts writes")
    else:
        output.say(f"watch    pgherd status {new}")
    output.say(f"connect  pgherd psql {new}")
    output.say(f"delete   pgherd delete {new}")
