"""``status.audit``: the facts of a cluster that an audit of many clusters needs. The operator writes them.

Invariant: a field without a value means "none" only if ``unknown`` does not name it.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from enum import StrEnum

import msgspec

AUDIT = "audit"


class Expiring(StrEnum):
    CERTIFICATE = "Certificate"
    KEY = "Key"
    PASSWORD = "Password"


class Expiry(msgspec.Struct, frozen=True):
    """``subject`` is a role. It is empty for the server's certificate and for the key of the backups."""

    kind: Expiring
    subject: str
    at: datetime


class Use(msgspec.Struct, frozen=True, rename="camel"):
    """The use of the member that is nearest to its request. ``used_bytes`` follows in steps of 5 % of the request."""

    used_bytes: int | None = None
    requested_bytes: int | None = None

    @property
    def share(self) -> float | None:
        return self.used_bytes / self.requested_bytes if self.used_bytes is not None and self.requested_bytes else None


class AuditField(StrEnum):
    VERSIONS = "versions"
    IMAGES = "images"
    LAST_BACKUP = "lastBackup"
    LAST_PROOF = "lastProof"
    NEXT_EXPIRY = "nextExpiry"
    UNDECLARED_SUPERUSERS = "undeclaredSuperusers"
    DISK = "disk"
    WAL_DISK = "walDisk"
    MEMORY = "memory"


class Audit(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """``versions`` and ``images`` are those that the members run, so they have two items during a rollout.

    ``lastProof`` is the end of the last successful restore test. ``nextExpiry`` may lie in the past. ``unknown`` names
    the fields that could not be read completely. Such a field has the part that is known.
    """

    versions: tuple[str, ...] = ()
    images: tuple[str, ...] = ()
    last_backup: datetime | None = None
    last_proof: datetime | None = None
    next_expiry: Expiry | None = None
    undeclared_superusers: tuple[str, ...] = ()
    disk: Use = Use()
    wal_disk: Use = Use()
    memory: Use = Use()
    unknown: tuple[AuditField, ...] = tuple(AuditField)


def audit_in(status: object) -> Audit:
    """Read a cluster's status. Everything is unknown if it has no valid audit."""
    try:
        return msgspec.convert(status.get(AUDIT, {}) if isinstance(status, Mapping) else {}, Audit)
    except msgspec.ValidationError:
        return Audit()
