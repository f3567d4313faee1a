"""``pgherd clone``: a temporary clone of a cluster at a point in time.

The operator creates the clone and deletes it when it expires, so the command can be interrupted at any time.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import partial

from pgdiagnosis.units import whole_duration
from pgherd.api.conditions import ConditionType
from pgherd.api.duration import parse_duration
from pgherd.api.manifest.clone import LATEST
from pgherd.api.manifest.names import service_name_faults
from pgherd.cli import output
from pgherd.cli.delete import await_end
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.cli.polling import is_ready, on_interrupt, report_until, time_limit, until
from pgherd.cli.psql import primary
from pgherd.cli.recovery.restore import announce_copy, report_copy
from pgherd.client.manifests.apply import as_new, change, send
from pgherd.client.objects import Object, conditions_of
from pgherd.client.queries import rows
from pgherd.client.recovery.expiry import describe_clone, require_temporary, temporary_clone
from pgherd.client.recovery.inherited import inherit
from pgherd.client.recovery.newest_wal import resolve_time
from pgherd.client.recovery.restore import archive_to_restore, with_archived_version, with_backup
from pgherd.client.recovery.spilo_copy import for_its_image
from pgherd.client.recovery.temporary_clone import (
    DEFAULT_TTL,
    READ_ONLY,
    RestoreCost,
    clone_manifest,
    default_clone_name,
    expiry_annotations,
    is_writable,
    require_refreshable,
    restore_cost,
    with_logins,
    writable,
)
from pgherd.client.recovery.timestamps import RecoveryTime, read_recovery_time
from pgherd.client.results.copies import ClusterCopy
from pgherd.client.session import Session
from pgherd.client.views.members import read_members, readable
from pgherd.client.views.overview import find
from pgherd.conditions.problems import is_restorable
from pgherd.errors import Conflict, Forbidden, PgherdError
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.temporary_clone import expiry_of
from pgherd.kube.resources import POSTGRESQLS
from pgjobs.keys import CLONE_LIFETIME, CLONE_REFRESH

ACCEPTED_WITHIN = 120.0


@dataclass(frozen=True)
class CloneOptions:
    """Options of ``clone``.

    An empty ``at`` extends the existing clone, unless a writable one is requested. ``ttl`` is a Go duration. ``name``
    defaults to NAME-look. ``refresh`` replaces a writable clone of that name.
    """

    at: str
    ttl: str = ""
    name: str = ""
    wait: bool = True
    dry_run: bool = False
    is_writable: bool = False
    backup: str = ""
    refresh: bool = False
    form: Format = Format.TABLE
    timeout: float | None = None


@dataclass(frozen=True)
class NewClone:
    """A clone to create. Without a ``timestamp``, it has the latest data."""

    name: str
    until: datetime
    timestamp: RecoveryTime | None = None
    is_writable: bool = False
    backup: str = ""
    has_logins: bool = False


async def clone(invocation: Invocation, name: str, options: CloneOptions) -> None:
    """Create or refresh the clone, or set its expiry. Raises PgherdError if the archive does not cover the time."""
    if options.backup and not options.at:
        raise PgherdError("--backup needs --at")
    if options.name and (faults := service_name_faults(options.name)):
        raise PgherdError(f"--as {options.name} {faults[0].problem}. To fix: {faults[0].fix}")
    until = datetime.now(UTC) + _parse_ttl(options.ttl)
    new = options.name or default_clone_name(name)
    async with invocation.session() as session:
        present = await session.kube.find(POSTGRESQLS.whole().at(session.namespace, new))
        if not options.at and not options.is_writable:
            extended = await _extend(session, name, new, present, until)
            output.result(_result(name, extended, is_ready=await is_ready(session, new)), options.form)
            return
        timestamp = read_recovery_time(options.at) if options.at else None
        if present is not None and options.refresh:
            require_refreshable(present, name)
            until = max(until, expiry_of(present["metadata"]["annotations"]) or until)
        elif present is not None and not options.dry_run:
            raise _name_is_taken(session, name, present)
        planned = NewClone(new, until, timestamp, options.is_writable, options.backup, has_logins=options.is_writable)
        manifest = await plan_clone(session, name, planned)
        announce_copy(manifest)
        if options.dry_run:
            output.manifest(manifest)
            output.result(replace(_result(name, manifest), dry_run=True, manifest=manifest), options.form)
            return
        await _create(session, name, manifest, present, options)


async def _create(
    session: Session, source: str, manifest: Object, present: Object | None, options: CloneOptions
) -> None:
    """Create the clone in place of the ``present`` one. The timeout begins after that, or no clone would be left."""
    new = manifest["metadata"]["name"]
    if present is not None:
        with on_interrupt(f"the refresh of {new} is incomplete. To finish it, run this command again"):
            await remove_for_refresh(session, present)
    if options.wait:
        output.note(f"the restore continues if you interrupt this command; details: pgherd logs {new} --follow")
    await send(session.kube, as_new(manifest))
    with output.results(options.form) as results:
        results.record(new, _result(source, manifest))
        if options.wait:
            async with time_limit(options.timeout):
                await _await_connections(session, manifest)
        await report_copy(session, new)
        created = await find(session, new)
        _guide(source, created)
        results.record(new, _result(source, created, is_ready=options.wait))


def _result(source: str, clone: Object, *, is_ready: bool = False) -> ClusterCopy:
    metadata = clone["metadata"]
    return ClusterCopy(metadata["namespace"], metadata["name"], source, is_ready, temporary_clone(clone))


async def plan_clone(session: Session, name: str, new: NewClone) -> Object:
    """Describe the clone, and return its manifest. The latest data comes from the archive, if there is a backup."""
    source, timestamp, cost = await find(session, name, for_backups=True), new.timestamp, None
    if timestamp is None and is_restorable(conditions_of(source).get(ConditionType.BACKED_UP, {})):
        timestamp = LATEST
    if timestamp is None:
        await primary(session, name, await read_members(session, name, ask_patroni=False))
        output.note(f"{name} has no usable backup, so its primary is copied")
        manifest = clone_manifest(source, None, new.name, new.until)
    else:
        timestamp = await resolve_time(session, name, timestamp)
        content = await archive_to_restore(session, name, timestamp)
        manifest = clone_manifest(
            with_archived_version(source, content), timestamp, new.name, new.until, content.location
        )
        manifest = with_backup(manifest, new.backup, content)
        cost = restore_cost(content, timestamp) if isinstance(timestamp, datetime) and not new.backup else None
    manifest = await inherit(session, manifest, source)
    manifest = await for_its_image(session, manifest, name)
    manifest = writable(manifest) if new.is_writable else manifest
    manifest = with_logins(manifest, source) if new.has_logins else manifest
    _preview(manifest, cost)
    return manifest


async def create_clone(session: Session, manifest: Object) -> None:
    """Create the clone, and wait until it accepts connections."""
    await send(session.kube, as_new(manifest))
    await _await_connections(session, manifest)


async def _await_connections(session: Session, manifest: Object) -> None:
    new = manifest["metadata"]["name"]
    await report_until(session, new, partial(_is_open, session, new, is_writable(manifest)))


def _name_is_taken(session: Session, source: str, present: Object) -> PgherdError:
    new = present["metadata"]["name"]
    fix = f"choose another name with --as, or pgherd delete {new}"
    with suppress(PgherdError):
        require_refreshable(present, source)
        fix = f"replace its data with --refresh, {fix}"
    return PgherdError(f"postgresql {session.namespace}/{new} exists. To fix: {fix}")


def _parse_ttl(text: str) -> timedelta:
    """Parse the clone's lifetime. Raises PgherdError unless it is a positive duration."""
    try:
        length = parse_duration(text) if text else DEFAULT_TTL
    except ValueError as error:
        raise PgherdError(f"--ttl: {error}") from None
    if length <= timedelta():
        raise PgherdError("--ttl must be positive. To remove a clone early, use pgherd delete")
    return length


async def _extend(session: Session, name: str, new: str, present: Object | None, until: datetime) -> Object:
    if present is None:
        raise PgherdError(f"postgresql {session.namespace}/{new} does not exist. To create it, pass a time with --at")
    require_temporary(present)
    annotations = expiry_annotations(until, is_ready=CLONE_LIFETIME not in present["metadata"]["annotations"])
    patch = {"metadata": {"annotations": annotations}}
    await change(session.kube, POSTGRESQLS.at(session.namespace, new), patch, present)
    extended = await find(session, new)
    _guide(name, extended)
    return extended


def _preview(manifest: Object, needed: RestoreCost | None) -> None:
    """Describe the clone and its cost on standard error."""
    output.note(f"{manifest['metadata']['name']} {describe_clone(manifest)}")
    sessions = "it accepts writes" if is_writable(manifest) else "sessions are read-only by default"
    output.note(f"it has one member and a volume of {manifest['spec']['volume']['size']}; {sessions}")
    if needed is not None:
        output.note(
            f"the restore reads {readable(needed.stored)} of backup"
            f" and replays {whole_duration(needed.replayed.total_seconds())} of WAL"
        )
    if needed is not None and needed.seconds is not None:
        output.note(
            f"the test restore of this backup took {whole_duration(needed.seconds)}; starting the pod and"
            " replaying WAL add to that"
        )


async def _is_open(session: Session, name: str, may_write: bool) -> bool:
    """True if the server accepts connections, and its sessions may write or not, as requested."""
    try:
        members = await read_members(session, name)
        if members.leader is None:
            return False
        if may_write and not await is_ready(session, name):
            return False
        setting = "transaction_read_only" if may_write else READ_ONLY
        shown = await rows(session, members.leader.name, members.superuser, f"SHOW {setting}")
        return shown == ["off" if may_write else "on"]
    except Forbidden:
        raise
    except PgherdError:
        return False


def _guide(name: str, manifest: Object) -> None:
    new = manifest["metadata"]["name"]
    output.say(f"{new} {describe_clone(manifest)}")
    output.say(f"connect  pgherd psql {new}")
    if is_writable(manifest):
        output.say(f"logins   pgherd connect {new} -U ROLE")
        output.say(f"refresh  pgherd clone {name} --as {new} --refresh")
    output.say(f"extend   pgherd clone {name}{'' if new == default_clone_name(name) else f' --as {new}'} --ttl 4h")
    output.say(f"delete   pgherd delete {new}")


async def remove_for_refresh(session: Session, clone: Object) -> None:
    """Wait until the operator has deleted the clone, but not its Secrets. Raises PgherdError if it does not.

    Invariant: the command deletes nothing itself. It asks the operator, which deletes only a cluster whose volumes were
    created for a temporary clone (:mod:`pgherd.plan.deletion.temporary_clone`).
    """
    name = clone["metadata"]["name"]
    output.note(f"deleting the data of {name}; its Secrets stay")
    request = {"metadata": {"annotations": {CLONE_REFRESH: clone["metadata"]["uid"]}}}
    fix = f"see pgherd status {name}, and check that the operator runs and is as new as this command"
    refusal = f"the operator has not begun to refresh {name}. To fix: {fix}"
    try:
        if await _undeleted(session, clone):
            await change(session.kube, POSTGRESQLS.at(session.namespace, name), request, clone)
        await until(partial(_is_accepted, session, clone), ACCEPTED_WITHIN, refusal)
    finally:
        await _withdraw(session, clone)
    await await_end(session, clone, labels={})  # its finalizer waits for the pod


async def _is_accepted(session: Session, clone: Object) -> bool | None:
    return None if await _undeleted(session, clone) else True


async def _withdraw(session: Session, clone: Object) -> None:
    """Take back a request that is not accepted yet. Later, no command would wait to create the next clone."""
    ref = POSTGRESQLS.at(session.namespace, clone["metadata"]["name"])
    patch = {"metadata": {"annotations": {CLONE_REFRESH: None}}}
    while (present := await _undeleted(session, clone)) and CLONE_REFRESH in present.metadata.annotations:
        with suppress(Conflict):
            await session.kube.patch(ref, patch, version=present.metadata.resource_version)


async def _undeleted(session: Session, clone: Object) -> PostgresqlResource | None:
    """Read the clone again. Return None once its deletion has begun."""
    present = await session.kube.find(POSTGRESQLS.at(session.namespace, clone["metadata"]["name"]))
    if present is None or present.metadata.uid != clone["metadata"]["uid"] or present.metadata.deleting:
        return None
    return present
