"""Hands a backup of ``pgherd backup --keep`` back to the retention."""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.client.recovery.archive import TIMEOUT, readers
from pgherd.client.session import Session
from pgherd.errors import JobError, PgherdError, UnknownJob
from pgherd.kube.jobs import submit
from pgherd.kube.resources import PODS
from pgjobs import RELEASE_BACKUP, Request
from pgjobs.queries import ReleaseArguments


@dataclass(frozen=True)
class ReleasedBackup:
    """A backup that now expires like any other."""

    namespace: str
    name: str
    backup: str


async def release_backup(session: Session, name: str, backup: str) -> ReleasedBackup:
    """Release it in both stores. Raises PgherdError if neither keeps it, or if one cannot be changed."""
    member = next((reader.pod for reader in await readers(session, name) if reader.healthy), None)
    if member is None:
        raise PgherdError(f"{name} has no healthy member that could release {backup}. To fix: pgherd status {name}")
    request = Request.of(RELEASE_BACKUP, ReleaseArguments(backup=backup))
    try:
        is_released = await submit(session.kube, PODS.at(session.namespace, member), request, timeout=TIMEOUT)
    except UnknownJob:
        fix = "update it to pgherd's image of the operator's version"
        raise PgherdError(f"the image of {member} cannot release a backup. To fix: {fix}") from None
    except JobError as error:
        raise PgherdError(f"{member} cannot release {backup}: {error}") from None
    if not is_released:
        raise PgherdError(f"{name} has no kept backup {backup}. To list them: pgherd backups {name}")
    return ReleasedBackup(session.namespace, name, backup)
