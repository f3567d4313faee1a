"""``pgherd delete``: asks for confirmation, deletes the cluster and waits for its pods to stop."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from pgherd.api.conditions import Reason
from pgherd.api.manifest.clone import LATEST
from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.polling import on_interrupt, until
from pgherd.client.deletion import delete_confirmed, delete_kept, kept_claims, kept_objects
from pgherd.client.objects import Object, at_path, conditions_of
from pgherd.client.operations.requests import of_cluster
from pgherd.client.recovery.archive import archive_location, restorable
from pgherd.client.recovery.location import Location, clone_sections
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


async def delete(invocation: Invocation, name: str, options: DeletionOptions) -> None:
    """Delete exactly the cluster that was shown, not a later one of the same name."""
    async with invocation.session() as session:
        if options.destroys_data and (kept := await kept_claims(session, name)):
            await _delete_kept(session, name, kept, options)
            return
        resource = await find(session, name)
        if options.dry_run:
            await _dry_run(session, name)
            return
        if refusal := refusal_for(resource):
            raise PgherdError(refusal)
        await _require_no_transfer(session, name)
        if not options.yes:
            confirm(await _question(session, name, options), yes=False)
        labels = (await read_members(session, name, ask_patroni=False)).labels
        archive = await _archive(session, name, resource)
        if options.destroys_data:
            await delete_confirmed(session.kube, resource)
        else:
            only = Preconditions(uid=resource["metadata"]["uid"])
            await session.kube.delete(POSTGRESQLS.at(session.namespace, name), only)
        if options.wait:
            with on_interrupt(f"the deletion of {session.namespace}/{name} continues without this command"):
                await await_end(session, resource, labels)
        output.say(f"postgresqls.acid.zalan.do/{name} deleted")
        if archive:
            output.say(archive)
        if copy := at_path(resource, ".spec.backup.copy.destination"):
            place = f"{copy.rstrip('/')}/spilo/{name}/{resource['metadata']['uid']}"
            fix = "To recover from either store, apply the manifest again with spec.backup.recover: true"
            output.say(f"the copy in {place} is kept too. {fix}")


async def _delete_kept(
    session: Session, name: str, claims: Sequence[PersistentVolumeClaim], options: DeletionOptions
) -> None:
    """Delete the volumes and Secrets that an earlier deletion has left."""
    kept = await kept_objects(session, name, claims)
    if options.dry_run:
        for ref, _ in kept:
            output.say(f"delete      {ref.resource.kind}/{ref.name}")
        return
    cluster, volumes = f"postgresql {session.namespace}/{name}", ", ".join(claim.metadata.name for claim in claims)
    question = f"{cluster} on {session.server} is deleted already. Delete its Secrets and its data on {volumes}?"
    confirm(question, yes=options.yes)
    await delete_kept(session, name, claims[0].metadata.labels, kept)
    output.say(f"the volumes and Secrets of {cluster} are deleted")


async def _require_no_transfer(session: Session, name: str) -> None:
    """Raise PgherdError during an import or export. The deletion would end it without a decision."""
    for operation in await of_cluster(session, name):
        if operation.spec.action in transfer.ACTIONS and operation.status.phase == "Running" and operation.status.steps:
            what = operation.spec.action.lower()
            fix = f"pgherd {what} {name} --cancel, or --confirm after the switch; kubectl deletes it anyway"
            raise PgherdError(f"{name} has an unfinished {what}. To fix: {fix}")


async def _archive(session: Session, name: str, resource: Object) -> str:
    """Instructions for restoring the cluster, whose UID disappears with it. Empty if there is no archive."""
    archiving = conditions_of(resource).get("Archiving")
    if archiving is None or archiving.get("reason") == Reason.ARCHIVE_CONFLICT:
        return ""
    running = await server_version(await read_members(session, name))
    version = str(running.major) if running else resource["spec"]["postgresql"]["version"]
    uid, end = resource["metadata"]["uid"], await _end_of_archive(session, name, resource)
    location = await archive_location(session, name) or Location.of_manifest(resource)
    sections = clone_sections(name, uid, f'"{end}"', location)
    clone = ", ".join(f"{key}: {value}" for key, value in sections["clone"].items())
    env = "".join(f"{entry['name']}={entry['value']} in spec.env and " for entry in sections.get("env", ()))
    return (
        f"the archive is kept. To restore it, create a PostgreSQL {version} cluster with {env}spec.clone: {{{clone}}}"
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
    return f"Delete {cluster} with its {count} member{'' if count == 1 else 's'}? {data}"


async def outlook_of(session: Session, name: str, configuration: str = "") -> DeletionPreview:
    """Preview a confirmed deletion. ``configuration`` is NAMESPACE/NAME, or empty to detect it."""
    ahead = await preview_cluster(session, name, configuration)
    for sentence in ahead.unread:
        output.not_seen(sentence)
    return deletion_preview(ahead.planned.observed, ahead.config, datetime.now(UTC))


async def _dry_run(session: Session, name: str) -> None:
    """Print the objects that would be deleted or kept. Raises PgherdError if the deletion would be refused."""
    outlook = await outlook_of(session, name)
    for child in outlook.goes:
        output.say(f"delete      {child}")
    for child, reason in outlook.stays.items():
        output.say(f"keep        {child}: {reason}")
    output.say(outlook.data)
    if outlook.blocked is not None:
        raise PgherdError(f"the deletion would be held back: {outlook.blocked.because}")
    await _require_no_transfer(session, name)


async def await_end(session: Session, cluster: Object, labels: Mapping[str, str]) -> None:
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
    await until(gone, GONE_WITHIN, f"postgresql {name} still exists after {GONE_WITHIN:.0f} s. {fix}")
