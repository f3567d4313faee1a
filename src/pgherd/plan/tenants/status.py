"""Derives the status of a ``PostgresDatabase``, in the form that Helm, Flux and Argo CD wait for.

An error counts as ``Stalled`` only after a minute, because the cluster's consent may be part of the same rollout. Until
then ``Stalled`` is ``Unknown``, and its time is the start of that minute.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from msgspec.structs import replace

from pgherd.desired.tenants.tenant import Tenant
from pgherd.facts.objects.tenants import Answer, DatabaseRequest, RequestStatus, TenantReason, TimedCondition
from pgjobs.values import format_time

READY, RECONCILING, STALLED = "Ready", "Reconciling", "Stalled"
PATIENCE = timedelta(minutes=1)
LONGEST_MESSAGE = 1000


def request_status(request: DatabaseRequest, answer: Answer, tenant: Tenant | None, now: datetime) -> RequestStatus:
    """Return the status, which equals the stored one if nothing has changed."""
    states = _states(request, answer.reason, now)
    status = replace(
        request.status,
        observed_generation=request.metadata.generation,
        cluster=str(request.cluster),
        conditions=tuple(_condition(request, kind, state, answer, now) for kind, state in states.items()),
    )
    if tenant is None or answer.reason is not TenantReason.AVAILABLE:
        return status
    record, secret = tenant.record, tenant.manifest.secret_name
    expires = format_time(record.branch.expires) if record.branch else None
    return replace(status, served_by=status.cluster, database=record.database, secret=secret, expires=expires)


def stalls_at(status: RequestStatus) -> datetime | None:
    """Return the time at which a present error begins to count as ``Stalled``."""
    stalled = status.condition(STALLED)
    if stalled is None or stalled.status != "Unknown" or not stalled.last_transition_time:
        return None
    return datetime.fromisoformat(stalled.last_transition_time) + PATIENCE


def _states(request: DatabaseRequest, reason: TenantReason, now: datetime) -> dict[str, str]:
    if reason is TenantReason.AVAILABLE:
        return {READY: "True"}
    if not reason.is_error:
        return {READY: "False", RECONCILING: "True"}
    if _stored(request, STALLED) is not None and now >= (stalls_at(request.status) or now):
        return {READY: "False", STALLED: "True"}
    return {READY: "False", RECONCILING: "True", STALLED: "Unknown"}


def _stored(request: DatabaseRequest, kind: str) -> TimedCondition | None:
    """Return the condition that continues. An edit gets a new minute."""
    is_edited = request.status.observed_generation != request.metadata.generation
    return None if kind == STALLED and is_edited else request.status.condition(kind)


def _condition(request: DatabaseRequest, kind: str, state: str, answer: Answer, now: datetime) -> TimedCondition:
    stored = _stored(request, kind)
    since = stored.last_transition_time if stored is not None and stored.status == state else ""
    return TimedCondition(
        type=kind,
        status=state,
        reason=answer.reason.value,
        message=answer.message[:LONGEST_MESSAGE],
        last_transition_time=since or format_time(now),
        observed_generation=request.metadata.generation,
    )
