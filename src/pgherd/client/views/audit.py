"""The audit of clusters. It needs only their statuses, so one request reads any number of them."""

from __future__ import annotations

from datetime import UTC, datetime

import msgspec

from pgherd.client.objects import Object, age
from pgherd.fields.audit import Audit, AuditField, Expiring, Expiry, Use, audit_in
from pgjobs.values import format_time

UNKNOWN, NONE = "unknown", "none"
_UNITS = (("Ti", 2**40), ("Gi", 2**30), ("Mi", 2**20), ("Ki", 2**10))


class ClusterAudit(Audit, frozen=True):
    """One cluster's ``status.audit``. A field that ``unknown`` names is incomplete, and has the part that is known."""

    namespace: str
    name: str


def audit_of(resource: Object) -> ClusterAudit:
    metadata = resource["metadata"]
    return ClusterAudit(
        metadata["namespace"], metadata["name"], **msgspec.structs.asdict(audit_in(resource.get("status")))
    )


def cells(audit: Audit) -> dict[str, str]:
    """Return the text of each column, by its header. ``WAL-DISK`` is empty for a cluster without that volume."""

    def cell(field: AuditField, known: str, doubt: str = "and unknown") -> str:
        if field not in audit.unknown:
            return known or NONE
        return f"{known} {doubt}" if known else UNKNOWN

    def use(field: AuditField, figures: Use) -> str:
        return _use(figures, is_whole=field not in audit.unknown)

    return {
        "VERSION": cell(AuditField.VERSIONS, ",".join(audit.versions)),
        "IMAGE": cell(AuditField.IMAGES, ",".join(audit.images)),
        "LAST-BACKUP": cell(AuditField.LAST_BACKUP, _ago(audit.last_backup), "(not checked)"),
        "LAST-PROOF": cell(AuditField.LAST_PROOF, _ago(audit.last_proof), "(not checked)"),
        "NEXT-EXPIRY": cell(AuditField.NEXT_EXPIRY, _expiry(audit.next_expiry)),
        "UNDECLARED-SUPERUSERS": cell(AuditField.UNDECLARED_SUPERUSERS, ",".join(audit.undeclared_superusers)),
        "DISK": use(AuditField.DISK, audit.disk) or UNKNOWN,
        "WAL-DISK": use(AuditField.WAL_DISK, audit.wal_disk),
        "MEMORY": use(AuditField.MEMORY, audit.memory) or UNKNOWN,
    }


def _ago(time: datetime | None) -> str:
    return f"{age(format_time(time))} ago" if time else ""


def _expiry(expiry: Expiry | None) -> str:
    if expiry is None:
        return ""
    what = f"{expiry.kind.lower()} of {expiry.subject}"
    if not expiry.subject:
        what = "backup key" if expiry.kind is Expiring.KEY else "server certificate"
    return f"{expiry.at:%Y-%m-%d} {what}{' (expired)' if expiry.at <= datetime.now(UTC) else ''}"


def _use(use: Use, *, is_whole: bool) -> str:
    """Format as ``1.2Gi/10Gi``. A member that was not measured may use more, which ``>=`` shows."""
    if use == Use():
        return ""
    used = UNKNOWN if use.used_bytes is None else f"{'' if is_whole else '>='}{_quantity(use.used_bytes)}"
    return f"{used}/{_quantity(use.requested_bytes) if use.requested_bytes else NONE}"


def _quantity(amount: int) -> str:
    unit, size = next(((unit, size) for unit, size in _UNITS if amount >= size), ("", 1))
    return f"{round(amount / size, 1 if amount < 10 * size else 0):g}{unit}"
