"""Deletes the archive of a cluster that no longer exists.

Invariant: an archive is deleted only if nothing uses it. This module asks Kubernetes, in all namespaces. The pod asks
the store for writers and readers that Kubernetes cannot see (:mod:`pgarchive.expiry.erasure`).
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from pgherd.api.conditions import ConditionType
from pgherd.client.objects import Object, at_path, conditions_of
from pgherd.client.recovery.archive_pod import erase_archive
from pgherd.client.recovery.deleted import DeletedArchive, Owner, deleted_archives, select
from pgherd.client.session import Session
from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.kube.reader import Selection
from pgherd.kube.resources import CONFIG_MAPS, POSTGRESQLS, SECRETS

_PLACE = re.compile(r"\w*(_PREFIX|_SUFFIX|_PATH|_UID)")
"""Variables that can have the path or the uid of an archive."""
_SOURCES = {"configMap": CONFIG_MAPS.whole(), "secret": SECRETS.whole()}


@dataclass(frozen=True)
class ArchiveDeletion:
    """An archive that was deleted, or that would be."""

    namespace: str
    name: str
    uid: str
    location: str
    copy_location: str | None
    """Its copy in a second store."""
    backups: int
    kept_backups: Sequence[str]
    size: int
    """The stored bytes of its base backups."""
    is_deleted: bool = False
    objects: int = 0
    """The number of deleted objects in both stores."""
    copy_problem: str | None = None
    """Why the second store still has the copy."""


async def deletable_archive(session: Session, name: str, uid: str) -> DeletedArchive:
    """Return the archive that the user means. Raises PgherdError if there is none, or if it may be in use."""
    if not uid and await session.kube.find(POSTGRESQLS.at(session.namespace, name)) is not None:
        raise PgherdError(
            f"postgresql {session.namespace}/{name} exists, and uses its archive. To fix: delete the cluster first, "
            f"or pass the --uid of an earlier archive from pgherd backups {name} --deleted"
        )
    archive = select(await deleted_archives(session, name), f"{session.namespace}/{name}", uid)
    if archive.owner is Owner.UNKNOWN:
        fix = "if it is yours, delete it with the store's own tools"
        raise PgherdError(f"{archive.location} names no owner, so a cluster elsewhere may use it. To fix: {fix}")
    if archive.problem and not archive.backups and archive.manifest is None:
        raise PgherdError(f"the archive of {name} cannot be read: {archive.problem}")
    await require_unused(session, archive)
    return archive


def deletion_of(archive: DeletedArchive) -> ArchiveDeletion:
    """Describe what :func:`delete_archive` would delete."""
    copy = at_path(archive.manifest or {}, ".spec.backup.copy.destination")
    return ArchiveDeletion(
        archive.namespace or "",
        archive.name,
        archive.uid,
        archive.location,
        f"{copy.rstrip('/')}/spilo/{archive.name}/{archive.uid}/wal" if copy and archive.uid else None,
        len(archive.backups) + sum(len(one.backups) for one in archive.other_versions),
        archive.kept,
        archive.size,
    )


async def delete_archive(session: Session, archive: DeletedArchive) -> ArchiveDeletion:
    """Delete the archive and its copy. Raises PgherdError; an interrupted deletion can be repeated."""
    # A cluster may have appeared while the user was asked.
    await require_unused(session, archive)
    planned, record = deletion_of(archive), archive.record
    access = dict(record.access if record else {})
    if planned.copy_location and archive.manifest:
        access["backup"] = {**access.get("backup", {}), "copy": archive.manifest["spec"]["backup"]["copy"]}
    erased = await erase_archive(session, archive.name, archive.uid, access)
    if record is not None and archive.uid in ("", record.uid):
        with suppress(NotFound):
            await session.kube.delete(CONFIG_MAPS.at(record.namespace, record.name))
    return replace(planned, is_deleted=True, objects=erased["objects"], copy_problem=erased["copy_problem"] or None)


async def require_unused(session: Session, archive: DeletedArchive) -> None:
    """Raises PgherdError if a cluster of any namespace uses the archive, or if that cannot be read."""
    try:
        listed = await session.kube.list(POSTGRESQLS.whole(), Selection())
        clusters = [await _with_values(session, cluster) for cluster in listed]
    except Forbidden as refusal:
        problem = f"a clone or a standby cluster in another namespace may use {archive.location}: {refusal}"
        fix = "ask a user who may list the clusters of all namespaces, and read their variables"
        raise PgherdError(f"{problem}. To fix: {fix}") from None
    if users := list(users_of(archive, clusters)):
        raise PgherdError(f"{archive.location} is in use: {'; '.join(users)}")


async def _with_values(session: Session, cluster: Object) -> Object:
    """Add to ``spec.env`` the values from ConfigMaps and Secrets that can name an archive."""
    namespace, spec = cluster["metadata"]["namespace"], cluster["spec"]
    env = list(spec.get("env") or ())
    for kind in _SOURCES:
        for source in spec.get("envFrom") or ():
            if ref := source.get(f"{kind}Ref"):
                values = await _values(session, kind, namespace, ref.get("name"))
                env += [{"name": (source.get("prefix") or "") + key, "value": values[key]} for key in values]
        for variable in spec.get("env") or ():
            if _PLACE.fullmatch(variable["name"]) and (ref := at_path(variable, f".valueFrom.{kind}KeyRef")):
                values = await _values(session, kind, namespace, ref.get("name"))
                env.append({"name": variable["name"], "value": values.get(ref.get("key"))})
    return {**cluster, "spec": {**spec, "env": env}}


async def _values(session: Session, kind: str, namespace: str, name: str | None) -> dict[str, str]:
    if not name:
        return {}
    found = await session.kube.find(_SOURCES[kind].at(namespace, name))
    data: dict[str, str] = (found or {}).get("data") or {}
    if kind == "secret":
        data = {key: base64.b64decode(value).decode("utf-8", "replace") for key, value in data.items()}
    return {key: value.strip() for key, value in data.items()}


def users_of(archive: DeletedArchive, clusters: Sequence[Object]) -> Iterator[str]:
    """Yield how each cluster depends on the archive, with the cure. Pure."""
    for cluster in clusters:
        metadata, spec = cluster["metadata"], cluster["spec"]
        key, env = f"{metadata['namespace']}/{metadata['name']}", spec.get("env") or ()
        is_namesake = (metadata["namespace"], metadata["name"]) == (archive.namespace, archive.name)
        of_clone = [spec.get("clone"), *(one for one in env if one["name"].startswith("CLONE_"))]
        others = [spec.get("standby"), *(one for one in env if not one["name"].startswith("CLONE_"))]
        if metadata["uid"] == archive.uid or (is_namesake and not archive.uid):
            yield f"it belongs to {key}. To fix: wait until that cluster is deleted"
        elif _names(archive, others):
            yield f"{key} follows it or writes to it. To fix: remove it from spec.standby, spec.env or spec.envFrom"
        elif conditions_of(cluster).get(ConditionType.BACKED_UP, {}).get("status") == "True":
            continue
        elif _names(archive, of_clone) or _may_choose(archive, spec.get("clone") or {}) or is_namesake:
            yield f"{key} may come from it, and has no backup of its own. To fix: wait for one, or delete that cluster"


def _names(archive: DeletedArchive, sections: Sequence[object]) -> bool:
    """True if one of the sections has the archive's uid, or a path in it."""
    text = json.dumps(sections)
    return bool(archive.uid and archive.uid in text) or bool(re.search(f'{re.escape(archive.location)}[/"]', text))


def _may_choose(archive: DeletedArchive, clone: Object) -> bool:
    """True for a clone that names only its source."""
    return clone.get("cluster") == archive.name and bool(clone.get("timestamp")) and not clone.get("uid")
