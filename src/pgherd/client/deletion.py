"""Deletes a cluster, or what is left of it, after a person has confirmed that its data is destroyed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from pgherd.client.objects import Object
from pgherd.client.recovery.store_records import record_store
from pgherd.client.session import Session
from pgherd.errors import AlreadyExists, Forbidden, PgherdError
from pgherd.facts.deletion_protection import free_name_record
from pgherd.facts.key import Key
from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgherd.facts.secret_owner import claimed_by
from pgherd.facts.volumes.volume_kinds import WAL
from pgherd.kube.client import Kube, Preconditions, Selection
from pgherd.kube.resources import CLAIMS, CONFIG_MAPS, PODS, POSTGRESQLS, SECRETS, STATEFUL_SETS, Ref
from pgjobs.keys import DELETION_CONFIRMED, ONLY_COPY, PROTECTED

Kept = Sequence[tuple[Ref[Any], str]]
"""Objects, each with its uid."""


@dataclass(frozen=True)
class RemainingArchive:
    """The archive that outlives a cluster."""

    uid: str
    """The value of ``--uid`` that selects it."""
    location: str | None
    """Null if no member has reported it."""
    copy_location: str | None
    version: int
    restore: Mapping[str, Any]
    """The sections of a manifest that restore it."""
    is_listed: bool = True
    """False if ``pgherd backups --deleted`` may not find it."""


@dataclass(frozen=True)
class ClusterDeletion:
    """A cluster that was deleted, or that would be."""

    namespace: str
    name: str
    uid: str | None
    """Null if only its volumes were left."""
    is_deleted: bool = False
    is_complete: bool = False
    """True if its pods have ended."""
    deletes: Sequence[str] | None = None
    """The objects, as KIND/NAME. Null if they were not listed."""
    keeps: Mapping[str, str] = field(default_factory=dict)
    """In a dry run, the objects that would stay, each with the reason."""
    data: str | None = None
    """In a dry run, what would happen to the data."""
    obstacle: str | None = None
    """Why the deletion would be held back."""
    archive: RemainingArchive | None = None


async def delete_confirmed(kube: Kube, cluster: Object, annotations: Mapping[str, str] = {}) -> str:
    """Record the confirmation with any further ``annotations``, and delete exactly this resource.

    Return why ``pgherd backups --deleted`` will not find its archive, or ''.
    """
    unlisted = await record_store(kube, cluster)
    metadata = cluster["metadata"]
    ref, uid = POSTGRESQLS.at(metadata["namespace"], metadata["name"]), metadata["uid"]
    try:
        await kube.patch(ref, {"metadata": {"uid": uid, "annotations": {**annotations, DELETION_CONFIRMED: uid}}})
        await kube.delete(ref, Preconditions(uid=uid))
    except BaseException:
        # The confirmation must not apply to a later deletion.
        with suppress(PgherdError):
            await kube.patch(ref, {"metadata": {"uid": uid, "annotations": {DELETION_CONFIRMED: None}}})
        raise
    return unlisted


async def kept_claims(session: Session, name: str) -> list[PersistentVolumeClaim]:
    """Return the data claims that a complete deletion has left; none while the cluster or one of its members exists."""
    kube, namespace = session.kube, session.namespace
    if await kube.find(POSTGRESQLS.at(namespace, name)) is not None:
        return []
    try:
        claims = await kube.list(CLAIMS, Selection.with_labels(namespace, {ONLY_COPY: name}))
    except Forbidden as refusal:
        session.unread.add("kept volumes", refusal)
        return []
    users: list[Ref[Any]] = [STATEFUL_SETS.at(namespace, name)]
    users += [PODS.at(namespace, _member(name, claim)) for claim in claims]
    return [] if any([await kube.find(user) for user in users]) else claims


async def kept_objects(session: Session, name: str, claims: Sequence[PersistentVolumeClaim]) -> Kept:
    """Return what belongs to these data claims, in the order of deletion. They come last, so that a retry works."""
    kube, key = session.kube, Key(session.namespace, name)
    secrets = [one for one in await kube.list(SECRETS, Selection(key.namespace)) if claimed_by(one) == str(key)]
    names = {WAL.claim_name(_member(name, claim)) for claim in claims}
    wal = [one for one in await kube.list(CLAIMS, Selection(key.namespace)) if one.metadata.name in names]
    return [
        *((SECRETS.at(*one.key), one.metadata.uid) for one in secrets if not one.metadata.owner_references),
        *((CLAIMS.at(*one.key), one.metadata.uid) for one in (*wal, *claims)),
    ]


async def delete_kept(session: Session, name: str, labels: Mapping[str, str], kept: Kept) -> None:
    """Free the name, and delete the objects. ``labels`` are those of a claim."""
    of_cluster = {label: value for label, value in labels.items() if label not in (ONLY_COPY, PROTECTED)}
    with suppress(AlreadyExists):
        await session.kube.create(CONFIG_MAPS.whole(), free_name_record(Key(session.namespace, name), of_cluster))
    for ref, uid in kept:
        await session.kube.delete(ref, Preconditions(uid=uid))


def _member(cluster: str, claim: PersistentVolumeClaim) -> str:
    return f"{cluster}-{claim.metadata.name.rpartition('-')[2]}"
