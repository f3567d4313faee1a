"""Sorts the archives of all clusters that had one name by whose they are.

All namespaces may share a bucket, and its paths have no namespace. The owner's record in the archive decides. An
archive without one may be another namespace's, unless a cluster with its uid can be found.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from pgherd.client.recovery.archive import ArchiveContent, content_of
from pgherd.client.recovery.archive_pod import read_archives
from pgherd.client.session import Session
from pgherd.errors import Forbidden
from pgherd.kube.reader import Selection
from pgherd.kube.resources import POSTGRESQLS
from pgjobs.queries import ArchiveEntry


class Owner(StrEnum):
    """Whose archive it is, in the order of the listing."""

    DELETED = "deleted"
    UNKNOWN = "unknown"
    RUNNING = "running"
    FOREIGN = "foreign"


@dataclass(frozen=True)
class FoundArchive:
    """``is_name_in_use`` is true if the user's namespace has a cluster with the archive's name."""

    content: ArchiveContent
    owner: Owner
    is_name_in_use: bool = False


async def archives_of_name(
    session: Session, name: str, *, in_own_store: bool = False, copy: bool = False
) -> Sequence[FoundArchive]:
    """The archives of all clusters that had this name, by owner and then newest data first. Raises PgherdError.

    ``in_own_store`` searches the existing cluster's store instead of the operator's; with ``copy``, its second store.
    """
    archives = await read_archives(session, name, deleted=not in_own_store, earlier=in_own_store, copy=copy)
    is_doubtful = any(archive["uid"] and not archive.get("owner") for archive in archives)
    return by_owner(archives, session.namespace, await _existing(session, name, needs_all=is_doubtful))


def by_owner(archives: Sequence[ArchiveEntry], namespace: str, existing: Mapping[str, str]) -> Sequence[FoundArchive]:
    """``existing`` maps the uids of the clusters that have the name now to their namespaces."""
    is_in_use = namespace in existing.values()
    found = [FoundArchive(content_of(one), _owner(one, namespace, existing), is_in_use) for one in archives]
    return sorted(found, key=lambda one: list(Owner).index(one.owner))


def _owner(archive: ArchiveEntry, namespace: str, existing: Mapping[str, str]) -> Owner:
    if archive["uid"] in existing:
        return Owner.RUNNING if existing[archive["uid"]] == namespace else Owner.FOREIGN
    if not archive.get("owner"):
        return Owner.UNKNOWN
    if archive["foreign"]:
        return Owner.FOREIGN
    # A path without a uid passes to the recreated cluster.
    return Owner.RUNNING if not archive["uid"] and namespace in existing.values() else Owner.DELETED


async def _existing(session: Session, name: str, *, needs_all: bool) -> Mapping[str, str]:
    """Look in all namespaces if the user may. Only an archive that records no owner ``needs_all``."""
    named = f"metadata.name={name}"
    try:
        clusters = await session.kube.list(POSTGRESQLS.whole(), Selection(fields=named))
    except Forbidden as refusal:
        if needs_all:
            session.unread.add("whether a cluster in another namespace uses an archive that names no owner", refusal)
        clusters = await session.kube.list(POSTGRESQLS.whole(), Selection(session.namespace, fields=named))
    metadata = (cluster["metadata"] for cluster in clusters)
    return {one["uid"]: one["namespace"] for one in metadata if not one.get("deletionTimestamp")}
