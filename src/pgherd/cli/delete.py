"""``pgherd delete``: asks for confirmation, and deletes a cluster, or the volumes or the archive that it has left."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from pgdiagnosis.units import quantity
from pgherd.api.conditions import Reason
from pgherd.api.manifest.clone import LATEST
from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.cli.polling import on_interrupt, time_limit, until
from pgherd.client.deletion import (
    ClusterDeletion,
    RemainingArchive,
    delete_confirmed,
    delete_kept,
    kept_claims,
    kept_objects,
)
from pgherd.client.objects import Object, at_path, conditions_of
from pgherd.client.operations.requests import of_cluster
from pgherd.client.recovery import archive_deletion
from pgherd.client.recovery.archive import archive_location, restorable
from pgherd.client.recovery.deleted import NO_UID
from pgherd.client.recovery.location import DIRECTORY, Location, clone_sections
from pgherd.client.session import Session
from pgherd.client.views.members import pods_of, read_members, server_version
from pgherd.client.views.overview import find
from pgherd.client.views.preview import preview_cluster
from pgherd.errors import PgherdError
from pgherd.facts.deletion_protection import refusal_for
from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgherd.kube.client import Preconditions
from pgherd.kube.resources import POSTGRESQLS, SERVICES
from pgherd.plan.deletion.preview import DeletionPreview, deletion_preview
from pgherd.plan.operations import transfer

GONE_WITHIN = 600.0
ONLY_COPY_STAYS = "Volumes with the only copy of its data stay, unless an option of the operator deletes them."


@dataclass(frozen=True)
class DeletionOptions:
    """Options of ``delete``. Without ``destroys_data``, it deletes only the resource, as kubectl does."""

    yes: bool = False
    wait: bool = True
    dry_run: bool = False
    destroys_data: bool = True
    timeout: float | None = None
    form: Format = Format.TABLE


async def delete(invocation: Invocation, name: str, options: DeletionOptions) -> None:
    """Delete exactly the cluster that was shown, not a later one of the same name."""
    async with invocation.session() as session:
        if options.destroys_data and (kept := await kept_claims(session, name)):
            await _delete_kept(session, name, kept, options)
            return
        resource = await find(session, name)
        result = ClusterDeletion(session.namespace, name, resource["metadata"]["uid"])
        if options.dry_run:
            await _dry_run(session, result, options.form)
            return
        if refusal := refusal_for(resource):
            raise PgherdError(refusal)
        await _require_no_transfer(session, name)
        if not options.yes:
            confirm(await _question(session, name, options), yes=False)
        labels = (await read_members(session, name, ask_patroni=False)).labels
        archive, is_listed = await _archive(session, name, resource), False
        if options.destroys_data:
            if unlisted := await delete_confirmed(session.kube, resource):
                output.note(f"pgherd backups --deleted will not list {name}, because {unlisted}", style="yellow")
            is_listed = not unlisted
        else:
            await session.kube.delete(POSTGRESQLS.at(session.namespace, name), Preconditions(uid=result.uid or ""))
        if archive is not None and not is_listed:
            archive = replace(archive, is_listed=False)
        result = replace(result, is_deleted=True, archive=archive)
        try:
            if options.wait:
                await _await_deletion(session, resource, labels, options.timeout)
        except PgherdError:
            output.result(result, options.form)
            raise
        output.result(replace(result, is_complete=options.wait), options.form, _print_deleted)
        if archive is not None and conditions_of(resource).get("BackedUp", {}).get("reason") == Reason.NO_BACKUP:
            output.warn(f"{name} had not finished its first base backup, so its archive may restore nothing")


async def _await_deletion(session: Session, cluster: Object, labels: Mapping[str, str], seconds: float | None) -> None:
    name = cluster["metadata"]["name"]
    continues = f"the deletion of {session.namespace}/{name} continues without this command"
    async with time_limit(GONE_WITHIN if seconds is None else seconds):
        with on_interrupt(f"{continues}; pgherd status {name} shows what it is waiting for"):
            await await_end(session, cluster, labels, math.inf)


def _print_deleted(result: ClusterDeletion) -> None:
    output.say(f"postgresqls.acid.zalan.do/{result.name} deleted")
    if (archive := result.archive) is None:
        return
    at = archive.restore["clone"]["timestamp"]
    clone = ", ".join(f"{key}: {value}" for key, value in {**archive.restore["clone"], "timestamp": f'"{at}"'}.items())
    env = "".join(f"{entry['name']}={entry['value']} in spec.env and " for entry in archive.restore.get("env", ()))
    by_hand = f"create a PostgreSQL {archive.version} cluster with {env}spec.clone: {{{clone}}}"
    if archive.is_listed:
        output.say(f"the archive is kept. To restore it: pgherd restore {result.name} --uid {archive.uid} --at {at}")
        output.say(f"or {by_hand}")
    else:
        output.say(f"the archive is kept. To restore it, {by_hand}")
    if archive.copy_location:
        fix = "To recover from either store, apply the manifest again with spec.backup.recover: true"
        output.say(f"the copy in {archive.copy_location} is kept too. {fix}")


async def _delete_kept(
    session: Session, name: str, claims: Sequence[PersistentVolumeClaim], options: DeletionOptions
) -> None:
    """Delete the volumes and Secrets that an earlier deletion has left."""
    kept = await kept_objects(session, name, claims)
    result = ClusterDeletion(
        session.namespace, name, None, deletes=[f"{ref.resource.kind}/{ref.name}" for ref, _ in kept]
    )
    if options.dry_run:
        output.result(result, options.form, _print_outlook)
        return
    cluster, volumes = f"postgresql {session.namespace}/{name}", ", ".join(claim.metadata.name for claim in claims)
    question = f"{cluster} on {session.server} is deleted already. Delete its Secrets and its data on {volumes}?"
    confirm(question, yes=options.yes)
    await delete_kept(session, name, claims[0].metadata.labels, kept)
    output.say(f"the volumes and Secrets of {cluster} are deleted")
    output.result(replace(result, is_deleted=True, is_complete=True), options.form)


async def delete_archive(invocation: Invocation, name: str, uid: str, options: DeletionOptions) -> None:
    """Delete the archive of a deleted cluster, after a question. Raises PgherdError if it may be in use."""
    async with invocation.session() as session:
        archive = await archive_deletion.deletable_archive(session, name, uid)
        planned = archive_deletion.deletion_of(archive)
        places = " and its copy ".join(filter(None, (planned.location, planned.copy_location)))
        count = quantity(planned.backups, "backup")
        kept = f", including the kept {', '.join(planned.kept_backups)}" if planned.kept_backups else ""
        what = f"the archive {places} with {count}{kept}"
        if options.dry_run:
            output.result(planned, options.form, lambda _: output.say(f"delete      {what}"))
            return
        confirm(f"Delete {what}? {session.namespace}/{name} can never be restored from it again.", yes=options.yes)
        output.note("waiting to be sure that no cluster writes to the archive, and then deleting it")
        async with time_limit(options.timeout):
            with on_interrupt("the archive may be partly deleted. To finish, run the command again"):
                result = await archive_deletion.delete_archive(session, archive)
    output.result(result, options.form, lambda _: output.say(f"{result.location} is deleted"))
    if result.copy_problem:
        fix = "delete it with the store's own tools"
        raise PgherdError(f"the copy {result.copy_location} is not deleted: {result.copy_problem}. To fix: {fix}")


async def _require_no_transfer(session: Session, name: str) -> None:
    """Raise PgherdError during an import or export. The deletion would end it without a decision."""
    for operation in await of_cluster(session, name):
        if operation.spec.action in transfer.ACTIONS and operation.status.phase == "Running" and operation.status.steps:
            what = operation.spec.action.lower()
            fix = f"pgherd {what} {name} --cancel, or --confirm after the switch; kubectl deletes it anyway"
            raise PgherdError(f"{name} has an unfinished {what}. To fix: {fix}")


async def _archive(session: Session, name: str, resource: Object) -> RemainingArchive | None:
    """Return what a restore needs to know. The cluster's UID disappears with it."""
    archiving = conditions_of(resource).get("Archiving")
    if archiving is None or archiving.get("reason") == Reason.ARCHIVE_CONFLICT:
        return None
    running = await server_version(await read_members(session, name))
    uid, end = resource["metadata"]["uid"], await _end_of_archive(session, name, resource)
    location = await archive_location(session, name) or Location.of_manifest(resource)
    copy = at_path(resource, ".spec.backup.copy.destination")
    return RemainingArchive(
        uid if location is None or uid in location.prefix else NO_UID,
        location.of_all_versions if location else None,
        f"{copy.rstrip('/')}/spilo/{name}/{uid}" if copy else None,
        running.major if running else int(resource["spec"]["postgresql"]["version"]),
        clone_sections(name, uid, end, location),
        # The pod that lists archives mounts no volume with data.
        is_listed=not (location and location.variable == DIRECTORY and location.fixed),
    )


async def _end_of_archive(session: Session, name: str, resource: Object) -> str:
    """Return the ``spec.clone.timestamp`` that loses least.

    A primary commits until it stops, and then archives all its WAL, so the present time would omit commits. A standby
    archives only the files that its source has completed.
    """
    if resource["spec"].get("standby"):
        with contextlib.suppress(PgherdError):
            if windows := await restorable(session, name):
                return windows[-1].end.isoformat()
    return LATEST


async def _question(session: Session, name: str, options: DeletionOptions) -> str:
    members = await read_members(session, name)
    cluster = f"postgresql {session.namespace}/{name} on {session.server}"
    try:
        data = (await outlook_of(session, name)).data if options.destroys_data else ONLY_COPY_STAYS
    except PgherdError as error:
        session.unread.add("what the operator keeps", error)
        data = "Its data will be lost, unless the operator keeps volumes."
    count = len(members.rows)
    return f"Delete {cluster} with its {quantity(count, 'member')}? {data}"


async def outlook_of(session: Session, name: str, configuration: str = "") -> DeletionPreview:
    """Preview a confirmed deletion. ``configuration`` is NAMESPACE/NAME, or empty to detect it."""
    ahead = await preview_cluster(session, name, configuration)
    for sentence in ahead.unread:
        output.not_seen(sentence)
    return deletion_preview(ahead.planned.observed, ahead.config, datetime.now(UTC))


async def _dry_run(session: Session, result: ClusterDeletion, form: Format) -> None:
    """Print the objects that would be deleted or kept. Raises PgherdError if the deletion would be refused."""
    outlook = await outlook_of(session, result.name)
    obstacle = outlook.blocked.because if outlook.blocked is not None else None
    result = replace(result, deletes=outlook.goes, keeps=outlook.stays, data=outlook.data, obstacle=obstacle)
    output.result(result, form, _print_outlook)
    if obstacle:
        raise PgherdError(f"the deletion would be held back: {obstacle}")
    await _require_no_transfer(session, result.name)


def _print_outlook(result: ClusterDeletion) -> None:
    for child in result.deletes or ():
        output.say(f"delete      {child}")
    for child, reason in result.keeps.items():
        output.say(f"keep        {child}: {reason}")
    if result.data:
        output.say(result.data)


async def await_end(session: Session, cluster: Object, labels: Mapping[str, str], seconds: float = GONE_WITHIN) -> None:
    """Wait until the cluster, its pods and its Service are deleted. The Service goes after the claims and Secrets.

    The caller passes ``labels`` because the StatefulSet that defines them is deleted before the pods.
    """
    name, uid = cluster["metadata"]["name"], cluster["metadata"]["uid"]
    last_text = ""

    async def gone() -> bool | None:
        nonlocal last_text
        resource = await session.kube.find(POSTGRESQLS.at(session.namespace, name))
        left = sorted(pod.metadata.name for pod in await pods_of(session, name, labels)) if labels else []
        if left and (text := f"waiting for {', '.join(left)}") != last_text:
            output.note(text)
            last_text = text
        if left or resource is not None:
            return True if resource is not None and resource.metadata.uid != uid and not left else None
        if not labels:
            return True
        service = await session.kube.find(SERVICES.at(session.namespace, name))
        return True if service is None or not service.metadata.labels.items() >= labels.items() else None

    fix = f"Check that the operator is running; pgherd status {name} shows what it is waiting for"
    await until(gone, seconds, f"postgresql {name} still exists after {seconds:.0f} s. {fix}")
