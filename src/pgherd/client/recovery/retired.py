"""Builds the manifest that brings a deleted cluster back from its archive.

Under its own name, the cluster gets its whole manifest again. Under another name, it is a copy like any other.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from pgherd.api.manifest.names import name_of_copy
from pgherd.api.quantity import parse
from pgherd.client.objects import Object, at_path
from pgherd.client.recovery.archive import ArchiveContent, locate_archive
from pgherd.client.recovery.archive_pod import find_archives, minimal_manifest
from pgherd.client.recovery.copies import copy_notes
from pgherd.client.recovery.deleted import DeletedArchive, deleted_archives, described, select
from pgherd.client.recovery.location import clone_sections, with_own_archive
from pgherd.client.recovery.restore import (
    PlannedRestore,
    end_of_backup,
    require,
    restore_manifest,
    upgrade_notes,
    with_archived_version,
    with_backup,
    with_other_versions,
)
from pgherd.client.recovery.sizes import data_size
from pgherd.client.recovery.store_records import ACCESS, access_of
from pgherd.client.recovery.timestamps import RecoveryTime, read_recovery_time, spelled
from pgherd.client.session import Session
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.volumes.volume_kinds import DATA
from pgherd.kube.reader import Selection
from pgherd.kube.resources import CLAIMS, STATEFUL_SETS

GIB = 1 << 30
ENDED_FIELDS = ("hibernated", "enableScheduledJobs")
"""The cluster must start. Like each restored one, it runs no job before a user has seen its data."""


async def plan_restore(  # noqa: PLR0913 - the options of a restore
    session: Session,
    name: str,
    *,
    uid: str = "",
    at: str = "latest",
    new_name: str = "",
    backup: str = "",
    is_preview: bool = False,
) -> PlannedRestore:
    """Find the archive, and return the manifest. Raises PgherdError if that cannot restore the time.

    Without ``at``, the time is the end of ``backup``. A preview accepts an archive that cannot be read, so that the
    user can add its key to the manifest.
    """
    if not name:
        raise PgherdError("the name of the cluster is empty. To list the deleted ones: pgherd backups --deleted")
    timestamp = read_recovery_time(at) if at else None
    archive = select(await deleted_archives(session, name), f"{session.namespace}/{name}", uid)
    archive = await _with_own_keys(session, archive)
    timestamp = timestamp or end_of_backup(archive.content, backup)
    windows = with_other_versions(archive.restorable, archive.content)
    if windows:
        require(timestamp, windows)
    elif not is_preview or archive.content.location is None:
        raise PgherdError(_why_nothing(archive))
    new_name = new_name or (name_of_copy(name, "-then") if archive.is_name_in_use else name)
    if new_name == name and not archive.is_name_in_use:
        await _require_no_volumes(session, name)
    planned = restore_of(archive, session.namespace, timestamp, new_name, backup)
    return planned if windows else replace(planned, warnings=(_why_nothing(archive), *planned.warnings))


def restore_of(
    archive: DeletedArchive, namespace: str, timestamp: RecoveryTime, new_name: str, backup: str = ""
) -> PlannedRestore:
    """Return the manifest, and what will differ from the deleted cluster."""
    content = locate_archive(archive.content, timestamp if isinstance(timestamp, datetime) else datetime.now(UTC))
    location = archive.content.location
    source = _with_space(with_archived_version(_source(archive, namespace), content), content)
    if new_name == archive.name:
        manifest = _same_cluster(source, clone_sections(archive.name, archive.uid, spelled(timestamp), location))
    else:
        source = {**source, "metadata": {**source["metadata"], "uid": archive.uid}}
        manifest = restore_manifest(source, timestamp, new_name, location)
    manifest = with_backup(manifest, backup, content)
    warnings = (*_differences(archive, manifest), *upgrade_notes(manifest, content))
    return PlannedRestore(manifest, timestamp, copy_notes(manifest), warnings)


def _source(archive: DeletedArchive, namespace: str) -> Object:
    """Return the deleted cluster's manifest, or the smallest one that runs its data."""
    if archive.manifest is not None:
        return archive.manifest
    server = {"postgresql": {"version": str(archive.version)}} if archive.version else {}
    access = archive.record.access if archive.record else {}
    return minimal_manifest(namespace, archive.name, {**access, **server, "volume": {"size": "10Gi"}})


def _with_space(source: Object, content: ArchiveContent) -> Object:
    """Enlarge a volume that the data would fill. It may have grown beyond the size in the manifest."""
    size = max((data_size(backup, content.backups) for backup in content.backups), default=0)
    volume = source["spec"]["volume"]
    if size < parse(volume["size"]) * 4 / 5:
        return source
    gibibytes = math.ceil(size * 1.5 / GIB)
    larger = {"size": f"{gibibytes}Gi"}
    larger |= {"maxSize": larger["size"]} if "maxSize" in volume and parse(volume["maxSize"]) < gibibytes * GIB else {}
    return {**source, "spec": {**source["spec"], "volume": {**volume, **larger}}}


def _same_cluster(source: Object, sections: Mapping[str, Any]) -> dict[str, Any]:
    spec = with_own_archive({key: value for key, value in source["spec"].items() if key not in ENDED_FIELDS}, None)
    # With `recover`, a choice that was used before would yield to the latest archive of the name.
    if backup := {key: value for key, value in spec.pop("backup", {}).items() if key != "recover"}:
        spec["backup"] = backup
    if "env" in sections:
        spec["env"] = [*spec.get("env", ()), *sections["env"]]
    spec |= {"numberOfInstances": spec["numberOfInstances"] or 1, "clone": sections["clone"]}
    return {**source, "spec": spec}


def _differences(archive: DeletedArchive, manifest: Object) -> Iterator[str]:
    name = manifest["metadata"]["name"]
    if archive.manifest is None:
        yield (
            f"{archive.problem or 'the archive has no manifest'}, so {name} gets one member and default resources. "
            "Its roles are in the data, but have no Secrets until you declare them in spec.users"
        )
        return
    if archive.withheld:
        yield (
            f"the archive keeps nothing that may be a secret, so {name} lacks {', '.join(archive.withheld)}. "
            "To add them first, edit the output of --dry-run, and apply it"
        )
    if name == archive.name and at_path(archive.manifest, ".spec.backup.recover"):
        yield f"spec.backup.recover is left out. Once {name} runs: pgherd set {name} backup.recover=true"
    if containers := _containers(manifest["spec"]):
        yield f"the archive's manifest names what {name} runs: {', '.join(containers)}"


def _containers(spec: Mapping[str, Any]) -> Sequence[str]:
    """Name the images. A user should see them, because every writer of the bucket could have changed them."""
    others = [*spec.get("sidecars", ()), *spec.get("initContainers", ())]
    return [image for image in (spec.get("dockerImage"), *(one.get("image") for one in others)) if image]


async def _with_own_keys(session: Session, archive: DeletedArchive) -> DeletedArchive:
    """Read the archive again with the variables of its manifest, if the operator's cannot decrypt it."""
    spec = archive.manifest["spec"] if archive.manifest else {}
    if archive.restorable or archive.record or not any(map(spec.get, ACCESS)):
        return archive
    again = map(described, await find_archives(session, archive.name, (), access=access_of(spec)))
    same = next((one for one in again if one.location == archive.location), archive)
    return replace(same, is_name_in_use=archive.is_name_in_use)


def _why_nothing(archive: DeletedArchive) -> str:
    if archive.problem and not archive.backups:
        return f"the archive of {archive.name} cannot be read: {archive.problem}"
    if not archive.backups:
        return f"{archive.location} has no base backup"
    fix = "if it is encrypted, add its key to spec.env in the output of --dry-run, and apply that"
    return f"no backup in {archive.location} can be read together with its WAL. To fix: {fix}"


async def _require_no_volumes(session: Session, name: str) -> None:
    """Raise PgherdError if a new cluster would start on what is left of the deleted one, and ignore ``spec.clone``."""
    claim = DATA.claim_name(f"{name}-0").removesuffix("0")
    try:
        claims = [one.metadata.name for one in await session.kube.list(CLAIMS, Selection(session.namespace))]
        left = [one for one in claims if one.startswith(claim) and one.removeprefix(claim).isdecimal()]
        left += [f"StatefulSet {name}"] if await session.kube.find(STATEFUL_SETS.at(session.namespace, name)) else []
    except Forbidden as refusal:
        raise PgherdError(f"whether {name} has left volumes is unknown: {refusal}. To fix: use --as") from None
    if left:
        raise PgherdError(
            f"{', '.join(left)} of the deleted cluster still exist, and may have later commits. To fix: apply its "
            f"manifest to start on them, choose another name with --as, or destroy them with pgherd delete {name}"
        )
