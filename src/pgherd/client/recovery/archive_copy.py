"""Lists the backups and recovery windows in the second store, ``spec.backup.copy``."""

from __future__ import annotations

from dataclasses import replace

from pgherd.client.objects import Object, at_path
from pgherd.client.recovery.archive import TIMEOUT, ArchiveContent, of_newest, readers
from pgherd.client.recovery.archive_pod import read_archives
from pgherd.client.session import Session
from pgherd.errors import Forbidden, JobError, KubernetesError, PgherdError
from pgherd.kube.jobs import submit
from pgherd.kube.resources import PODS
from pgjobs import READ_ARCHIVE, Request
from pgjobs.queries import ArchiveArguments


def has_copy(resource: Object) -> bool:
    return bool(at_path(resource, ".spec.backup.copy"))


async def copy_or_error(session: Session, name: str) -> ArchiveContent | PgherdError:
    """Like :func:`copy_content`, for a view of both stores. An error of the second must not hide the first."""
    try:
        return await copy_content(session, name)
    except PgherdError as error:
        return error


async def copy_content(session: Session, name: str) -> ArchiveContent:
    """Read the copy through a member, or else through a temporary pod. Raises PgherdError."""
    request = Request.of(READ_ARCHIVE, ArchiveArguments(copy=True))
    for reader in await readers(session, name):
        place = PODS.at(session.namespace, reader.pod)
        try:
            archives = await submit(session.kube, place, request, timeout=TIMEOUT, reads=True)
        except Forbidden:
            raise
        except JobError as error:
            raise PgherdError(f"{reader.pod} cannot read spec.backup.copy: {error}") from None
        except KubernetesError:
            continue
        break
    else:
        archives = await read_archives(session, name, copy=True)
    content = of_newest(archives)
    return replace(content, windows=content.windows or ())
