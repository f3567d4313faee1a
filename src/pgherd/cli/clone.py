"""``pgherd clone``: a temporary, read-only clone of a cluster at a point in time.

The operator creates the clone and deletes it when it expires, so the command can be interrupted at any time.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial

from pgherd.api.duration import parse_duration
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.cli.polling import report_until
from pgherd.cli.restore import say_what_is_off
from pgherd.client.manifests.apply import as_new, change, send
from pgherd.client.objects import Object
from pgherd.client.queries import rows
from pgherd.client.recovery.expiry import clone_time, describe_clone
from pgherd.client.recovery.restore import archive_to_restore, with_archived_version
from pgherd.client.recovery.temporary_clone import (
    DEFAULT_TTL,
    READ_ONLY,
    RestoreCost,
    clone_manifest,
    default_clone_name,
    expiry_annotations,
    restore_cost,
)
from pgherd.client.recovery.timestamps import read_time
from pgherd.client.session import Session
from pgherd.client.views.members import read_members, readable
from pgherd.client.views.overview import find
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.temporary_clone import LIFETIME
from pgherd.kube.resources import POSTGRESQLS


@dataclass(frozen=True)
class CloneOptions:
    """Options of ``clone``.

    An empty ``at`` extends the existing clone. ``ttl`` is a Go duration. ``name`` defaults to NAME-look.
    """

    at: str
    ttl: str = ""
    name: str = ""
    wait: bool = True
    dry_run: bool = False


async def clone(invocation: Invocation, name: str, options: CloneOptions) -> None:
    """Create the clone, or set its expiry. Raises PgherdError if the archive does not cover the time."""
    until = datetime.now(UTC) + _parse_ttl(options.ttl)
    new = options.name or default_clone_name(name)
    async with invocation.session() as session:
        present = await session.kube.find(POSTGRESQLS.whole().at(session.namespace, new))
        if not options.at:
            await _extend(session, name, new, present, until)
            return
        timestamp = read_time(options.at)
        source = await find(session, name)
        content = await archive_to_restore(session, name, timestamp)
        manifest = clone_manifest(with_archived_version(source, content), timestamp, new, until, content.location)
        _preview(manifest, restore_cost(content, timestamp))
        if options.dry_run:
            output.data(manifest, Format.YAML)
            return
        if present is not None:
            fix = f"choose another name with --as, or pgherd delete {new}"
            raise PgherdError(f"postgresql {session.namespace}/{new} exists. To fix: {fix}")
        await send(session.kube, as_new(manifest))
        if options.wait:
            output.note(f"the restore continues if you interrupt this command; details: pgherd logs {new} --follow")
            await report_until(session, new, partial(_is_read_only, session, new))
        await say_what_is_off(session, new)
        _guide(name, await find(session, new))


def _parse_ttl(text: str) -> timedelta:
    """Parse the clone's lifetime. Raises PgherdError unless it is a positive duration."""
    try:
        length = parse_duration(text) if text else DEFAULT_TTL
    except ValueError as error:
        raise PgherdError(f"--ttl: {error}") from None
    if length <= timedelta():
        raise PgherdError("--ttl must be positive. To remove a clone early, use pgherd delete")
    return length


async def _extend(session: Session, name: str, new: str, present: Object | None, until: datetime) -> None:
    if present is None:
        raise PgherdError(f"postgresql {session.namespace}/{new} does not exist. To create it, pass a time with --at")
    clone_time(present)
    annotations = expiry_annotations(until, is_ready=LIFETIME not in present["metadata"]["annotations"])
    patch = {"metadata": {"annotations": annotations}}
    await change(session.kube, POSTGRESQLS.at(session.namespace, new), patch, present)
    _guide(name, await find(session, new))


def _preview(manifest: Object, needed: RestoreCost | None) -> None:
    """Describe the clone and its cost on standard error."""
    output.note(f"{manifest['metadata']['name']} {describe_clone(manifest)}")
    output.note(
        f"it has one member and a volume of {manifest['spec']['volume']['size']}; sessions are read-only by default"
    )
    if needed is not None:
        output.note(
            f"the restore reads {readable(needed.stored)} of backup and replays {_span(needed.replayed)} of WAL"
        )
    if needed is not None and needed.seconds is not None:
        output.note(
            f"the test restore of this backup took {_span(timedelta(seconds=needed.seconds))}; starting the pod and"
            " replaying WAL add to that"
        )


def _span(length: timedelta) -> str:
    seconds = int(length.total_seconds())
    if seconds < 120:
        return f"{seconds} s"
    return f"{seconds // 60} min" if seconds < 7200 else f"{seconds / 3600:.1f} h"


async def _is_read_only(session: Session, name: str) -> bool:
    """True if the server accepts connections and its sessions are read-only."""
    try:
        members = await read_members(session, name)
        if members.leader is None:
            return False
        return await rows(session, members.leader.name, members.superuser, f"SHOW {READ_ONLY}") == ["on"]
    except Forbidden:
        raise
    except PgherdError:
        return False


def _guide(name: str, manifest: Object) -> None:
    new = manifest["metadata"]["name"]
    output.say(f"{new} {describe_clone(manifest)}")
    output.say(f"connect  pgherd psql {new}")
    output.say(f"extend   pgherd clone {name}{'' if new == default_clone_name(name) else f' --as {new}'} --ttl 4h")
    output.say(f"delete   pgherd delete {new}")
