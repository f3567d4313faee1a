"""Finds the tenants that are released, and applies ``spec.removal`` to them.

Invariants:

* An absent object releases its database only if this cluster has seen it under the present CRD, or if the cluster's
  owner says so. After a disaster or the deletion of the CRD, it is merely missing.
* Nothing is released that an object holds, or may hold, through a partner (:mod:`pgherd.plan.tenants.hold`).
* Only ``destroyDataOf`` drops data, or the record of a branch (:func:`ended_branches`).
* By default, a release disables the login. An update of the operator or a copy of the data disables none.
* The login outlasts its database, because it carries the record.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from pgherd.desired.databases.removal import DISABLE, DROP
from pgherd.desired.tenants.branches import Circumstances, is_broken
from pgherd.desired.tenants.offer import Offer
from pgherd.desired.tenants.pair import Pair, Past
from pgherd.desired.tenants.tenant import Tenant
from pgherd.facts.databases.ownership import Ownership, TenantRecord
from pgherd.facts.databases.tenant_facts import RecordedObjects
from pgherd.facts.key import Key
from pgherd.facts.objects.tenants import Answer, DatabaseRequest, ListedTenant, TenantReason, TenantState
from pgherd.facts.unknown import Unknown
from pgherd.plan.databases.access_steps import CloseDatabase, DropDatabase
from pgherd.plan.databases.sql_steps import AlterRole, DropRole, SqlStep
from pgherd.plan.tenants.hold import Hold, hold_of
from pgjobs.keys import TENANTS_REVIEWED
from pgjobs.values import format_time

_REASON = "no PostgresDatabase owns it any longer, and spec.removal applies"


def list_tenants(
    offer: Offer, pair: Pair, ownership: Ownership, recorded: RecordedObjects, before: Iterable[ListedTenant]
) -> dict[TenantRecord, ListedTenant]:
    """Return the state of each record. ``before`` is the list in the cluster's status."""
    earlier = {(Key(one.namespace, one.name), one.database): one for one in before}
    listed = {}
    for record in ownership.records:
        request, last = recorded.objects[record.owner], earlier.get((record.owner, record.database))
        present = recorded.definition or "unread"
        # A short job can delete its branch before the list names it.
        at_creation = (record.branch.definition or "unread") if record.branch else ""
        seen_under = present if isinstance(request, DatabaseRequest) else last.definition if last else at_creation
        state, message = _state(record, request, offer, pair, was_seen=seen_under == present)
        if state is not TenantState.SERVED and not ownership.has_data(record):
            message += "; only its login is left"
        listed[record] = ListedTenant(
            namespace=record.owner.namespace,
            name=record.owner.name,
            database=record.database,
            state=state,
            message=message,
            definition=seen_under,
            keeps_login=state is not TenantState.SERVED and _kept_login(last, offer),
            origin=record.branch.origin if record.branch else "",
            expires=format_time(record.branch.expires) if record.branch else "",
        )
    return listed


def ended_branches(
    listed: Mapping[TenantRecord, ListedTenant],
    decisions: Mapping[Key, Tenant | Answer],
    recorded: RecordedObjects,
    ownership: Ownership,
    circumstances: Circumstances,
) -> dict[TenantRecord, str]:
    """Return the branches that must be dropped, each with the reason. An accepted object keeps its own."""
    ended = {}
    for record, entry in listed.items():
        request, decision, branch = recorded.objects[record.owner], decisions.get(record.owner), record.branch
        if branch is None or not ownership.confirms(record):
            continue
        if isinstance(decision, Tenant) and decision.record == record:
            continue
        is_own = isinstance(request, DatabaseRequest) and request.metadata.uid == branch.uid
        is_expired = is_own and isinstance(decision, Answer) and decision.reason is TenantReason.EXPIRED
        was_seen = entry.state == TenantState.RELEASED and entry.definition == (recorded.definition or "unread")
        reasons = {
            "it has expired": is_expired or branch.expires <= circumstances.now,
            "its source no longer lists this cluster": branch.source in circumstances.withdrawn,
            "its object was deleted": request is None and was_seen,
            "its object was replaced": isinstance(request, DatabaseRequest) and not is_own,
            "its database is lost": is_broken(record, ownership),
        }
        if reason := next((text for text, applies in reasons.items() if applies), ""):
            ended[record] = reason
    return ended


def _kept_login(last: ListedTenant | None, offer: Offer) -> bool:
    """True for a tenant that an earlier version has released, or that a cluster without tenants has only copied."""
    if last is None:
        return not offer.consent.namespaces
    return last.state == TenantState.RELEASED if last.keeps_login is None else last.keeps_login


def held_records(offer: Offer, pair: Pair, ownership: Ownership, recorded: RecordedObjects) -> frozenset[TenantRecord]:
    """Return the records that their objects hold, or may hold."""
    return frozenset(one for one in ownership.records if hold_of(recorded.objects[one.owner], one, offer, pair))


def _state(
    record: TenantRecord, request: DatabaseRequest | Unknown | None, offer: Offer, pair: Pair, *, was_seen: bool
) -> tuple[TenantState, str]:
    hold = hold_of(request, record, offer, pair)
    if hold is Hold.UNKNOWN:
        return TenantState.MISSING, _doubt(request, pair)
    if hold is not Hold.NONE and isinstance(request, DatabaseRequest):
        return _held(hold, request, pair)
    if not offer.consent.admits(record.owner.namespace):
        return TenantState.RELEASED, "spec.tenants.namespaces lacks its namespace"
    if request is not None:
        return TenantState.RELEASED, "its object uses another database"
    if was_seen or offer.destroys(record.database):
        return TenantState.RELEASED, "its object was deleted"
    return TenantState.MISSING, "its object has not been applied again"


def _held(hold: Hold, request: DatabaseRequest, pair: Pair) -> tuple[TenantState, str]:
    is_standby = pair.own is not None and pair.own.is_standby
    if not is_standby and (hold is Hold.HERE or request.cluster == pair.cluster):
        return TenantState.SERVED, ""
    if is_standby and request.cluster == pair.cluster:
        return TenantState.HELD, "its object names this standby"
    named = pair.known.get(request.cluster)
    if named is not None and named.is_standby and not is_standby:
        return TenantState.HELD, f"its spec.cluster still names the standby {request.cluster}"
    return TenantState.HELD, f"its object names {request.cluster}"


def _doubt(request: DatabaseRequest | Unknown | None, pair: Pair) -> str:
    """Say what is unknown, and how the cluster's owner can decide instead."""
    if isinstance(request, Unknown):
        return request.reason
    own = pair.own
    if request is not None and not pair.has_hidden_partner:
        fix = "delete the object, or remove its namespace from spec.tenants.namespaces"
        return f"its object names {request.cluster}, which may have had this data. To release it: {fix}"
    if own is not None and own.is_standby:
        return "an object of this standby's source may own it"
    if own is None or not isinstance(own.past, Past):
        return "Patroni's configuration was not read, so another cluster may own it"
    fix = f"annotate this cluster with {TENANTS_REVIEWED}={own.past.turn}"
    return f"an object of this cluster's previous source may own it. If none does: {fix}"


def removal_steps(
    record: TenantRecord, offer: Offer, ownership: Ownership, *, keeps_login: bool = False
) -> Iterator[SqlStep]:
    """Yield the steps for a released tenant."""
    policy, database = offer.removal, ownership.databases.get(record.database)
    if not ownership.confirms(record):
        return
    is_disabled = policy.roles in (DISABLE, DROP) if policy.roles else not keeps_login
    if is_disabled and ownership.roles[record.role].can_log_in:
        reason = "no PostgresDatabase owns its database any longer"
        yield AlterRole(reason=reason, role=record.role, flags=("NOLOGIN",), method=offer.password_method)
    if database is None:
        if policy.roles == DROP:
            yield DropRole(reason=_REASON, role=record.role)
    elif policy.databases == DISABLE and database.allows_connections:
        yield CloseDatabase(reason=_REASON, database=record.database)
    elif policy.databases == DROP and offer.destroys(record.database) and record.database not in offer.own_databases:
        yield DropDatabase(reason=_REASON, database=record.database)
