"""Finds the archives whose clusters no longer exist.

All namespaces may share a bucket, and its paths have no namespace. The owner's record in the archive decides. An
archive without one may be another namespace's, unless a cluster with its uid can be found. Besides the operator's
bucket, the stores in :mod:`~pgherd.client.recovery.store_records` are searched.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from itertools import chain, groupby
from typing import Any

from pgherd.client.objects import Object
from pgherd.client.recovery.archive import ArchiveContent, Window, of_newest
from pgherd.client.recovery.archive_pod import find_archives, read_archives
from pgherd.client.recovery.base_backups import BaseBackup, OtherVersion, base_backups, other_versions
from pgherd.client.recovery.location import Location
from pgherd.client.recovery.store_records import StoreRecord, store_records
from pgherd.client.session import Session
from pgherd.errors import Forbidden, ManifestError, PgherdError
from pgherd.kube.reader import Selection
from pgherd.kube.resources import POSTGRESQLS
from pgjobs.queries import ArchiveEntry, StoredCluster

NO_UID = "none"
"""Selects an archive whose path has no uid."""
SHORTEST_UID = 8
"""Characters of a uid that select an archive."""
AT_ONCE = 4
"""Temporary pods that run at the same time."""


class Owner(StrEnum):
    """What is known about an archive's cluster."""

    DELETED = "deleted"
    UNKNOWN = "unknown"
    """The archive names no owner, so it may be that of a running cluster in another namespace."""


@dataclass(frozen=True)
class DeletedArchive:
    """The archive of a cluster that no longer exists. Backups and times are sorted oldest first."""

    namespace: str | None
    """Null if the owner is unknown."""
    name: str
    uid: str
    """Empty if the archive's path has none."""
    owner: Owner
    location: str
    version: int | None = None
    """The major version of its newest data."""
    size: int = 0
    """The stored bytes of all base backups, without the WAL."""
    backups: Sequence[BaseBackup] = ()
    restorable: Sequence[Window] = ()
    other_versions: Sequence[OtherVersion] = ()
    is_name_in_use: bool = False
    """True if another cluster has this name now."""
    manifest: Mapping[str, Any] | None = None
    """The cluster's last manifest. Null in the archives of earlier versions and of Spilo."""
    withheld: Sequence[str] = ()
    """The values that the manifest lacks, because they may be secrets."""
    problem: str | None = None
    """Why the other fields are incomplete."""
    content: ArchiveContent = field(default=ArchiveContent((), ()), repr=False)
    record: StoreRecord | None = field(default=None, repr=False)

    @property
    def selector(self) -> str:
        """The value of ``--uid`` for this archive."""
        return self.uid or NO_UID

    @property
    def kept(self) -> list[str]:
        """The names of its permanent backups."""
        backups = chain(*(one.backups for one in self.other_versions), self.backups)
        return [backup.name for backup in backups if backup.permanent]

    @property
    def end(self) -> float:
        """The Unix time up to which it can be restored, or 0."""
        return max((window.end.timestamp() for window in self.restorable), default=0)


async def deleted_archives(session: Session, name: str = "", *, everywhere: bool = False) -> list[DeletedArchive]:
    """Return the namespace's archives without a cluster, by name and then newest data first. Raises PgherdError.

    It starts a temporary pod for each store. Without a ``name``, all names are searched.
    """
    clusters = await _clusters(session, needs_all=everywhere)
    records = await store_records(session, name, everywhere=everywhere)
    existing = [one["uid"] for one in clusters if name in ("", one["name"])]
    places = asyncio.Semaphore(AT_ONCE)

    async def of_shared_store() -> list[DeletedArchive]:
        try:
            found = await find_archives(session, name, existing, everywhere=everywhere)
        except PgherdError as error:
            if not records or isinstance(error, Forbidden):
                raise
            session.unread.add("the operator's bucket", error)
            return []
        return without_cluster(found, session.namespace, clusters)

    async def of_own_store(record: StoreRecord) -> list[DeletedArchive]:
        async with places:
            return await _of_record(session.in_namespace(record.namespace), record, clusters)

    own = (of_own_store(record) for record in records if record.uid not in existing)
    found = chain.from_iterable(await asyncio.gather(of_shared_store(), *own))
    # A store can have several records, and the one of the archive itself has its key.
    best = sorted(found, key=lambda one: one.record is not None and one.record.uid == one.uid)
    unique = {(one.namespace, one.name, one.uid, one.location): one for one in best}.values()
    return sorted(unique, key=lambda one: (one.namespace is None, one.namespace, one.name, -one.end))


async def _of_record(session: Session, record: StoreRecord, clusters: Sequence[Object]) -> list[DeletedArchive]:
    existing = [one["uid"] for one in clusters if one["name"] == record.cluster]
    try:
        found = await find_archives(session, record.cluster, existing, access=record.access)
    except PgherdError as error:
        place = (record.access.get("backup") or {}).get("destination", "")
        fix = f"If that store is gone: kubectl delete configmap {record.name} -n {record.namespace}"
        unread = DeletedArchive(record.namespace, record.cluster, record.uid, Owner.DELETED, place, record=record)
        return [replace(unread, problem=f"{error}. {fix}")]
    return [replace(one, record=record) for one in without_cluster(found, record.namespace, clusters)]


async def earlier_archives(session: Session, name: str, *, copy: bool) -> list[DeletedArchive]:
    """Return the archives of an existing cluster's name in one of its stores, except its own. Raises PgherdError."""
    entries = await read_archives(session, name, earlier=True, copy=copy)
    own = [entry for entry in entries if not entry.get("foreign")]
    uids = list(dict.fromkeys(entry["uid"] for entry in own))
    own.sort(key=lambda entry: uids.index(entry["uid"]))
    stored = [_as_stored(name, list(versions)) for _, versions in groupby(own, key=lambda entry: entry["uid"])]
    return without_cluster(stored, session.namespace, await _clusters(session, needs_all=False))


def _as_stored(name: str, versions: Sequence[ArchiveEntry]) -> StoredCluster:
    newest = versions[0]
    return StoredCluster(
        name=name,
        uid=newest["uid"],
        location=newest["location"],
        owner=newest.get("owner"),
        description=None,
        versions=versions,
        problem="",
    )


def without_cluster(found: Sequence[StoredCluster], namespace: str, clusters: Sequence[Object]) -> list[DeletedArchive]:
    """Return the archives that none of the clusters has. ``clusters`` is their metadata. Pure."""
    uids, names = {one["uid"] for one in clusters}, {(one["namespace"], one["name"]) for one in clusters}
    archives = []
    for stored in found:
        owner = stored["owner"]
        is_name_in_use = (owner["namespace"] if owner else namespace, stored["name"]) in names
        # A path without a uid passes to the recreated cluster.
        if stored["uid"] not in uids and (stored["uid"] or not (owner and is_name_in_use)):
            archives.append(replace(described(stored), is_name_in_use=is_name_in_use))
    return archives


def described(stored: StoredCluster) -> DeletedArchive:
    """Convert what a pod has found. Pure."""
    owner, location = stored["owner"], Location(**stored["location"])
    content = replace(of_newest(stored["versions"]), location=location)
    manifest, withheld, problem = _manifest(stored)
    return DeletedArchive(
        owner["namespace"] if owner else None,
        stored["name"],
        stored["uid"],
        Owner.DELETED if owner else Owner.UNKNOWN,
        location.of_all_versions,
        version=content.major or None,
        size=sum(backup["compressedSize"] for version in stored["versions"] for backup in version["backups"]),
        backups=base_backups(content.backups),
        restorable=content.windows or (),
        other_versions=other_versions(content),
        manifest=manifest,
        withheld=withheld,
        problem=stored["problem"] or problem or None,
        content=content,
    )


def _manifest(stored: StoredCluster) -> tuple[Mapping[str, Any] | None, list[str], str]:
    """Return the manifest, its withheld values and its problem. Any writer of the bucket may have changed it."""
    description, owner = stored["description"], stored["owner"]
    if not description or not owner:
        return None, [], ""
    # Imported late: most commands need no model of the manifest.
    from pgherd.api.manifest.postgresql import parse_postgresql

    manifest, withheld = description.get("manifest"), description.get("withheld")
    if not isinstance(manifest, Mapping) or not isinstance(withheld, list):
        return None, [], str(description.get("problem") or "its manifest is damaged")
    try:
        key = parse_postgresql(manifest).key
    except ManifestError as error:
        return None, [], f"its manifest cannot be used: {error}"
    if key != "{namespace}/{name}".format(**owner):
        return None, [], f"its manifest is that of {key}"
    return manifest, list(map(str, withheld)), ""


async def _clusters(session: Session, *, needs_all: bool) -> list[Object]:
    """Return the metadata of the clusters that are not being deleted, in all namespaces if the user may see them."""
    try:
        clusters = await session.kube.list(POSTGRESQLS.whole(), Selection())
    except Forbidden:
        if needs_all:
            raise
        # The owner's record still keeps the archives of other namespaces out.
        clusters = await session.kube.list(POSTGRESQLS.whole(), Selection(session.namespace))
    return [cluster["metadata"] for cluster in clusters if not cluster["metadata"].get("deletionTimestamp")]


def select(archives: Sequence[DeletedArchive], cluster: str, uid: str) -> DeletedArchive:
    """Return the one archive that the user means. ``cluster`` is NAMESPACE/NAME. Raises PgherdError.

    Being newer is no evidence, so the user chooses among several. An archive without an owner is never assumed.
    """
    namespace, _, name = cluster.partition("/")
    listing = f"pgherd backups {name} -n {namespace} --deleted"
    if uid and uid != NO_UID and len(uid) < SHORTEST_UID:
        raise PgherdError(f"--uid {uid} is too short. To fix: give at least {SHORTEST_UID} characters")
    matching = [one for one in archives if one.selector.startswith(uid)]
    if not matching:
        which = f" with the uid {uid}" if uid else ""
        fix = f"To list them: {listing}" if archives else "To search all namespaces: pgherd backups --deleted -A"
        raise PgherdError(f"no archive of a deleted cluster {cluster}{which} was found. {fix}")
    choices = ", ".join(one.selector for one in matching)
    if len(matching) > 1:
        raise PgherdError(f"{cluster} has several archives: {choices}. To fix: choose one with --uid, from {listing}")
    if matching[0].owner is Owner.UNKNOWN and not uid:
        problem = f"{matching[0].location} names no owner, so it may have the data of another namespace"
        raise PgherdError(f"{problem}. To fix: if it is yours, pass --uid {choices}")
    return matching[0]


def purpose_of(archive: DeletedArchive, archives: Sequence[DeletedArchive]) -> str:
    """Say what a restore of this archive returns. It is the latest data only if no other place may have later data."""
    if archive.owner is Owner.UNKNOWN:
        return "only if you know that this archive is yours"
    others = [one for one in archives if one is not archive and one.name == archive.name]
    others = [one for one in others if one.namespace in (None, archive.namespace)]
    if any(one.end > archive.end and one.owner is Owner.DELETED for one in others):
        return "to restore this earlier data, not the latest"
    if archive.is_name_in_use:
        return "a cluster with this name exists, and may have later data; to restore this archive"
    if any(one.end > archive.end or not one.restorable or _last_backup(one) > _last_backup(archive) for one in others):
        return "another archive may have later data; to restore this one"
    return "to restore the latest data"


def _last_backup(archive: DeletedArchive) -> float:
    return max((backup.finished.timestamp() for backup in archive.backups), default=0)
