"""The answer of ``pgherd backups``: what the stores of an existing cluster can restore."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from pgherd.api.conditions import ConditionType, Reason
from pgherd.client.objects import Object, at_path, conditions_of
from pgherd.client.recovery.archive import ArchiveContent, Window, archive_content
from pgherd.client.recovery.archive_copy import copy_or_error, has_copy
from pgherd.client.recovery.base_backups import BaseBackup, OtherVersion, backup_notes, base_backups, other_versions
from pgherd.client.recovery.deleted import DeletedArchive, earlier_archives
from pgherd.client.session import Session
from pgherd.errors import Forbidden, PgherdError
from pgjobs.keys import CLONE_UNTIL

SLOW_AFTER = 10.0
"""Seconds after which the caller gets the copy alone, if the first store has not answered."""
AT_ONCE = 8
"""Clusters whose archives are read at the same time."""


@dataclass(frozen=True)
class CopyBackups:
    """The content of the second store."""

    backups: Sequence[BaseBackup] = ()
    restorable: Sequence[Window] | None = None
    """Null if the store could not be read."""
    other_versions: Sequence[OtherVersion] = ()
    earlier_archives: Sequence[DeletedArchive] | None = None
    warnings: Sequence[str] = ()
    error: str | None = None


@dataclass(frozen=True)
class ClusterBackups:
    """The base backups and the restorable times of one cluster, oldest first."""

    namespace: str
    name: str
    uid: str
    backups: Sequence[BaseBackup] = ()
    restorable: Sequence[Window] | None = None
    """Null if it is unknown, as with Spilo."""
    other_versions: Sequence[OtherVersion] = ()
    expires_earlier_versions: bool = False
    copy: CopyBackups | None = None
    is_recovering: bool = False
    """True while the cluster waits for the data of an earlier cluster with its name."""
    earlier_archives: Sequence[DeletedArchive] | None = None
    """The archives that a recovering cluster could continue. Null otherwise, or if they are unknown."""
    warnings: Sequence[str] = ()
    """Remarks about single backups."""
    problems: Sequence[str] = ()
    """Why archiving or backups fail, or why a recovery waits."""
    lag: str | None = None
    """How far a working archive is behind the primary."""
    error: str | None = None
    """Why the first store could not be read."""


async def cluster_backups(
    session: Session, resource: Object, on_copy: Callable[[ClusterBackups], None] = lambda _: None
) -> ClusterBackups:
    """Read both stores. Raises PgherdError if the first cannot be read.

    If that store fails or is slow, ``on_copy`` first gets what the second has.
    """
    name = resource["metadata"]["name"]
    if not has_copy(resource):
        return await _with_first(session, resource, await archive_content(session, name), None)
    first = asyncio.create_task(archive_content(session, name))
    try:
        read, _ = await asyncio.gather(copy_or_error(session, name), asyncio.wait([first], timeout=SLOW_AFTER))
        copy = await _of_copy(session, resource, read)
        if not first.done() or first.exception():
            slow = None if first.done() else f"the first store has not answered within {SLOW_AFTER:.0f} s"
            waits = _waiting(resource) if copy.earlier_archives else _empty(resource)
            on_copy(replace(waits, copy=copy, error=slow))
        content = await first
    except Forbidden:
        raise
    except PgherdError as error:
        fix = "check spec.backup. If that store is lost, move the fields of spec.backup.copy to spec.backup"
        raise PgherdError(f"{error}. To fix: {fix}") from None
    finally:
        first.cancel()
    return await _with_first(session, resource, content, copy)


async def fleet_backups(session: Session, resources: Sequence[Object]) -> list[ClusterBackups]:
    """Read the stores of several clusters. One that fails has an ``error``, and hides no other."""
    places = asyncio.Semaphore(AT_ONCE)

    async def read(resource: Object) -> ClusterBackups:
        if CLONE_UNTIL in (resource["metadata"].get("annotations") or {}):
            return replace(_empty(resource), restorable=())  # a temporary clone has no archive
        async with places:
            try:
                return await cluster_backups(session.in_namespace(resource["metadata"]["namespace"]), resource)
            except PgherdError as error:
                return replace(_empty(resource), error=str(error))

    return await asyncio.gather(*map(read, resources))


def _empty(resource: Object) -> ClusterBackups:
    metadata, expires = resource["metadata"], bool(at_path(resource, ".spec.backup.expireEarlierVersions"))
    return ClusterBackups(metadata["namespace"], metadata["name"], metadata["uid"], expires_earlier_versions=expires)


def _waiting(resource: Object) -> ClusterBackups:
    message = conditions_of(resource).get(ConditionType.READY, {}).get("message")
    return replace(_empty(resource), is_recovering=True, problems=[message] if message else [])


async def _with_first(
    session: Session, resource: Object, content: ArchiveContent, copy: CopyBackups | None
) -> ClusterBackups:
    if _is_recovering(resource, content):
        earlier = await _earlier(session, resource, copy=False)
        return replace(_waiting(resource), restorable=content.windows, copy=copy, earlier_archives=earlier)
    conditions = conditions_of(resource)
    archiving = conditions.get(ConditionType.ARCHIVING, {})
    return replace(
        _empty(resource),
        backups=base_backups(content.backups),
        restorable=content.windows,
        other_versions=other_versions(content),
        copy=copy,
        warnings=backup_notes(content.backups),
        problems=_problems(content.windows or (), conditions),
        lag=archiving.get("message") or None if archiving.get("reason") == Reason.ARCHIVED else None,
    )


async def _of_copy(session: Session, resource: Object, copy: ArchiveContent | PgherdError) -> CopyBackups:
    if isinstance(copy, PgherdError):
        return CopyBackups(error=str(copy))
    return CopyBackups(
        base_backups(copy.backups),
        copy.windows or (),
        other_versions(copy),
        await _earlier(session, resource, copy=True) if _is_recovering(resource, copy) else None,
        backup_notes([{**backup, "noIncrement": ""} for backup in copy.backups]),
    )


def _problems(windows: Sequence[Window], conditions: Mapping[str, Object]) -> list[str]:
    """Return each problem once. One condition's message may contain the other's."""
    present = (conditions.get(kind, {}) for kind in (ConditionType.ARCHIVING, ConditionType.BACKED_UP))
    failed = [str(one.get("message") or one["reason"]) for one in present if one.get("status") == "False"]
    if windows and (missing := windows[-1].missing):
        failed.append(f"later times lack the WAL file {missing}. If it does not arrive, pgherd backup ends the gap")
    return [one for one in dict.fromkeys(failed) if not any(one != other and one in other for other in failed)]


def _is_recovering(resource: Object, content: ArchiveContent) -> bool:
    """True if a cluster with ``spec.backup.recover`` has neither a primary nor a backup of its own."""
    ready = conditions_of(resource).get(ConditionType.READY, {})
    is_asked = at_path(resource, ".spec.backup.recover") or "waits to recover" in ready.get("message", "")
    return bool(is_asked) and not (ready.get("status") == "True" or content.backups or content.others)


async def _earlier(session: Session, resource: Object, *, copy: bool) -> Sequence[DeletedArchive] | None:
    """Return the archives in one store that the cluster could continue, or None if they cannot be read."""
    try:
        return await earlier_archives(session, resource["metadata"]["name"], copy=copy)
    except PgherdError as error:
        session.unread.add(f"the earlier archives of this name{' in spec.backup.copy' if copy else ''}", error)
        return None
