"""Derives ``status.audit`` (:mod:`pgherd.fields.audit`).

Invariant: an idle cluster keeps its audit. It has no time of reading, and a figure of usage stays until it is off by
:data:`STEP`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Generic, NamedTuple, TypeVar

import msgspec

from pgherd.api.conditions import Reason
from pgherd.api.quantity import parse
from pgherd.desired.context import Context
from pgherd.desired.databases.client_certificates import client_certificates
from pgherd.desired.names import client_certificate_secret, proof_job_name
from pgherd.desired.server_certificate import server_tls
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.minor_versions import running_version
from pgherd.facts.objects.workloads import CronJob
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.reports.archive import NEVER, Archive, archive_of
from pgherd.facts.reports.data_volume import data_volume
from pgherd.facts.reports.usage import usage
from pgherd.facts.volumes.volume_kinds import DATA, WAL, VolumeKind
from pgherd.fields.audit import AUDIT, AuditField, Expiring, Expiry, Use, audit_in
from pgherd.plan.children.server_certificate import RENEWED, VALID
from pgherd.plan.databases.differences import may_lack_roles, password_expiries, undeclared_superusers
from pgherd.plan.status.facts import StatusFacts
from pgherd.plan.status.only_copy import no_archive_conditions
from pgherd.plan.volumes.disk_space import is_shared
from pgjobs.keys import RENEW_AFTER
from pgjobs.values import parse_time

STEP, LEAST_STEP = 0.05, 32 * 2**20
"""Share of the request or of a larger use, and bytes, by which a use must change to be recorded again."""
LISTED = 50
"""Superusers that the status names."""

T = TypeVar("T")


class _Reading(NamedTuple, Generic[T]):
    value: T
    is_whole: bool


def audit_status(facts: StatusFacts) -> dict[str, Any]:
    """Return the field. An absent value is None, which makes a merge patch remove the stored one."""
    observed, stored = facts.observed, audit_in(facts.previous)
    archive = _archive(facts)
    backup = _last_backup(archive, stored.last_backup)
    readings: dict[AuditField, _Reading[Any]] = {
        AuditField.VERSIONS: _versions(observed),
        AuditField.IMAGES: _images(observed),
        AuditField.LAST_BACKUP: backup,
        AuditField.LAST_PROOF: _last_proof(observed, backup.value, stored.last_proof),
        AuditField.NEXT_EXPIRY: _next_expiry(facts, archive),
        AuditField.UNDECLARED_SUPERUSERS: _superusers(facts),
        AuditField.DISK: _use(_volume_uses(observed, DATA), stored.disk),
        AuditField.WAL_DISK: _use(_volume_uses(observed, WAL), stored.wal_disk),
        AuditField.MEMORY: _use(_memory_uses(observed), stored.memory),
    }
    values = {field.value: one.value for field, one in readings.items()}
    unknown = [field for field, one in readings.items() if not one.is_whole]
    return {AUDIT: msgspec.json.decode(msgspec.json.encode({**values, "unknown": unknown}))}


def _versions(observed: Observed) -> _Reading[list[str]]:
    versions = [running_version(one) for one in observed.instances]
    return _Reading([str(one) for one in sorted(set(filter(None, versions)))], bool(versions) and all(versions))


def _images(observed: Observed) -> _Reading[list[str]]:
    images = {one.images.get("postgres", "") for one in observed.instances}
    return _Reading(sorted(filter(None, images)), bool(images) and all(images))


def _archive(facts: StatusFacts) -> _Reading[Archive]:
    """A cluster without an archive is known to have no backups. Another image may take some without reporting them."""
    if any(one.reason is Reason.NO_ARCHIVE for one in no_archive_conditions(facts)):
        return _Reading(Archive(), True)
    patroni = facts.observed.patroni
    archive = archive_of(patroni.members) if isinstance(patroni, PatroniCluster) else None
    return _Reading(archive or Archive(), archive is not None)


def _last_backup(archive: _Reading[Archive], stored: datetime | None) -> _Reading[datetime | None]:
    """While no member has looked at the archive, the last known backup stays."""
    time = parse_time(archive.value.backup)
    is_whole = archive.is_whole and not archive.value.overdue and (time is not None or not archive.value.unconfirmed)
    return _Reading(time if is_whole else time or stored, is_whole)


def _last_proof(observed: Observed, backup: datetime | None, stored: datetime | None) -> _Reading[datetime | None]:
    """A Job also succeeds if an earlier one has proved the newest backup. That is no new proof."""
    job = observed.child("CronJob", proof_job_name(observed.key.name))
    time = parse_time(job.status.last_successful_time) if isinstance(job, CronJob) else None
    is_new = stored is None or (backup is not None and stored < backup)
    return _Reading(time if time and is_new else stored, not observed.unread.get("CronJob"))


def _catalogs(facts: StatusFacts) -> Catalogs | None:
    """Return the last reading, unless a newer one has failed."""
    observed = facts.observed
    return observed.last_catalogs if isinstance(observed.catalogs, Catalogs) or observed.catalogs is NOT_ASKED else None


def _superusers(facts: StatusFacts) -> _Reading[list[str]]:
    ctx, catalogs = facts.context, _catalogs(facts)
    if ctx is None or catalogs is None or may_lack_roles(ctx):
        return _Reading([], False)
    names = undeclared_superusers(ctx, catalogs)
    return _Reading(names[:LISTED], len(names) <= LISTED)


def _next_expiry(facts: StatusFacts, archive: _Reading[Archive]) -> _Reading[Expiry | None]:
    if facts.context is None:
        return _Reading(None, False)
    found = [*_certificates(facts.observed, facts.context), *_key(archive), *_passwords(facts.context, facts)]
    return _Reading(min(filter(None, found), key=lambda one: (one.at, one.subject), default=None), all(found))


def _certificates(observed: Observed, ctx: Context) -> Iterator[Expiry | None]:
    """Yield None for each one that was not read. A self-signed certificate does not count: no client verifies it."""
    tls, ends = server_tls(ctx.postgresql, ctx.config), observed.named.certificate_ends
    if tls is not None and tls.secret_name:
        yield None if ends is None else Expiry(Expiring.CERTIFICATE, "", datetime.fromtimestamp(ends, UTC))
    for role in (one.secret.role for one in client_certificates(ctx).certificates):
        secret = observed.child("Secret", client_certificate_secret(ctx.name, role))
        renewal = parse_time(secret.metadata.annotations.get(RENEW_AFTER)) if secret is not None else None
        yield None if renewal is None else Expiry(Expiring.CERTIFICATE, role, renewal - RENEWED + VALID)


def _key(archive: _Reading[Archive]) -> Iterator[Expiry | None]:
    if time := parse_time(archive.value.key_expires):
        yield Expiry(Expiring.KEY, "", time)
    elif not archive.is_whole or (archive.value.key and archive.value.key_expires != NEVER):
        yield None


def _passwords(ctx: Context, facts: StatusFacts) -> Iterator[Expiry | None]:
    if (catalogs := _catalogs(facts)) is None:
        yield None
    else:
        yield from (Expiry(Expiring.PASSWORD, role, time) for role, time in password_expiries(ctx, catalogs).items())


def _use(uses: Iterable[Use], stored: Use) -> _Reading[Use]:
    """Choose the fullest member, and keep the stored figure while it is near enough."""
    members = list(uses)
    use = max(members, key=lambda one: (one.used_bytes is not None, one.share or 0, one.used_bytes or 0), default=Use())
    is_whole = all(one.used_bytes is not None for one in members)
    if use.used_bytes is None or stored.used_bytes is None or use.requested_bytes != stored.requested_bytes:
        return _Reading(use, is_whole)
    step = max(STEP * max(stored.requested_bytes or 0, stored.used_bytes), LEAST_STEP)
    is_near = abs(use.used_bytes - stored.used_bytes) < step
    return _Reading(stored if is_near else use, is_whole)


def _volume_uses(observed: Observed, kind: VolumeKind) -> Iterator[Use]:
    """A stopped cluster keeps its volumes, but no member measures them."""
    volumes = observed.volumes_of(kind)
    for instance in observed.instances:
        if kind in observed.kinds_of(instance.name):
            claim = observed.claim_used_by(instance.name, kind)
            yield Use(_used(observed, instance, kind), _bytes(claim.capacity) if claim is not None else None)
    if not observed.instances:
        claims = (claim for name, claim in volumes.labeled.items() if volumes.ordinal_of(name) is not None)
        yield from (Use(None, _bytes(claim.capacity)) for claim in claims)


def _used(observed: Observed, instance: Instance, kind: VolumeKind) -> int | None:
    """On a disk that it shares with others, only the size of the databases is the member's own."""
    volume = data_volume(instance.member, kind) if instance.running else None
    if volume is None or not is_shared(observed, instance.name, volume, kind):
        return None if volume is None else volume.size * 2**20 * volume.used // 100
    report = usage(instance.member)
    return int(report.size) if report is not None and report.size and kind is DATA else None


def _memory_uses(observed: Observed) -> Iterator[Use]:
    running = {one.name: usage(one.member) for one in observed.instances if one.running}
    for pod in observed.pods:
        requests = next((one.resources.requests for one in pod.spec.containers if one.name == "postgres"), {})
        report = running.get(pod.metadata.name)
        yield Use(int(report.memory) if report is not None and report.memory else None, _bytes(requests.get("memory")))


def _bytes(quantity: object) -> int | None:
    with suppress(ValueError):
        return int(parse(str(quantity)))
    return None
