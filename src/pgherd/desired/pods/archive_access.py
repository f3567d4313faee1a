"""What a pod without data needs to read a cluster's archive as its members do."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from pgherd.desired.context import Context
from pgherd.desired.manifest import Manifest, without_nulls
from pgherd.desired.pods.environment import Environment
from pgherd.desired.pods.postgres_environment import postgres_environment
from pgherd.desired.pods.tls import certificates
from pgherd.desired.pods.volumes import POSTGRES, Placement, pod_volumes

_ARCHIVE = re.compile(r"WAL_\w+_(BUCKET|CONTAINER)|WAL[EG]_\w+_PREFIX|AZURE_STORAGE_ACCOUNT")
_OF_THE_SERVER = ("PGPASSWORD_", "CLONE_", "STANDBY_", "SSL_", "ETCD")
_SHAREABLE = frozenset({"secret", "configMap", "projected", "nfs"})
"""Volume types that can hold credentials or an archive, and that a second pod can mount on any node."""


@dataclass(frozen=True)
class ArchiveAccess:
    """``variables`` come from Secrets and ConfigMaps. ``sources`` is the container's ``envFrom``."""

    variables: Environment = field(default_factory=list)
    sources: list[Manifest] = field(default_factory=list)
    placements: tuple[Placement, ...] = ()


def may_archive(ctx: Context) -> bool:
    """False if the members certainly have no archive. Raises ManifestError."""
    given = (entry for entry in postgres_environment(ctx) if entry.get("value") or "valueFrom" in entry)
    is_named = any(_ARCHIVE.fullmatch(entry["name"]) for entry in given)
    return is_named or bool(ctx.postgresql.spec.env_from)


def archive_access(ctx: Context) -> ArchiveAccess:
    """Return what a pod needs to read the archive.

    It omits the Secrets of the database, its certificates and etcd. Raises ManifestError.
    """
    tls = certificates(ctx)
    certificate_paths = ("/etcd/", *(tls.secrets if tls else ()))
    return ArchiveAccess(
        [
            entry
            for entry in postgres_environment(ctx)
            if "valueFrom" in entry and not entry["name"].startswith(_OF_THE_SERVER)
        ],
        without_nulls(ctx.postgresql.spec.env_from or []),
        tuple(
            one
            for one in pod_volumes(ctx).placements
            if POSTGRES in (one.containers or [POSTGRES])
            and _SHAREABLE & one.volume.keys()
            and not one.mount["mountPath"].startswith(certificate_paths)
        ),
    )
