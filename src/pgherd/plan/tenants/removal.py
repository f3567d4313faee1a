"""Finds the tenants that are released, and applies ``spec.removal`` to them.

Invariants:

* An absent object releases its database only if this cluster has seen it under the present CRD, or if the cluster's
  owner says so. After a disaster or the deletion of the CRD, it is merely missing.
* Only ``destroyDataOf`` drops data.
* The login outlasts its database, because it carries the record.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pgherd.desired.databases.removal import DISABLE, DROP
from pgherd.desired.tenants.offer import Offer
from pgherd.facts.key import Key
from pgherd.facts.ownership import Ownership, TenantRecord
from pgherd.facts.tenant_facts import RecordedObjects
from pgherd.facts.tenants import DatabaseRequest, ListedTenant, TenantState
from pgherd.facts.unknown import Unknown
from pgherd.plan.databases.access_steps import CloseDatabase, DropDatabase
from pgherd.plan.databases.sql_steps import AlterRole, DropRole, SqlStep

_REASON = "its tenant is released, and spec.removal applies"


def list_tenants(
    offer: Offer, ownership: Ownership, recorded: RecordedObjects, before: Iterable[ListedTenant]
) -> dict[TenantRecord, ListedTenant]:
    """Return the state of each record. ``before`` is the list in the cluster's status."""
    earlier = {(Key(one.namespace, one.name), one.database): one for one in before}
    listed = {}
    for record in ownership.records:
        request, last = recorded.objects[record.owner], earlier.get((record.owner, record.database))
        present = recorded.definition or "unread"
        seen_under = present if isinstance(request, DatabaseRequest) else last.definition if last else ""
        state, message = _state(record, request, offer, was_seen=seen_under == present)
        if state is not TenantState.SERVED and not ownership.has_data(record):
            message += "; only its login is left"
        listed[record] = ListedTenant(
            namespace=record.owner.namespace,
            name=record.owner.name,
            database=record.database,
            state=state,
            message=message,
            definition=seen_under,
        )
    return listed


def held_records(offer: Offer, ownership: Ownership, recorded: RecordedObjects) -> frozenset[TenantRecord]:
    """Return the records that their objects hold, or may hold."""
    return frozenset(one for one in ownership.records if may_hold(recorded.objects[one.owner], one, offer))


def may_hold(request: DatabaseRequest | Unknown | None, record: TenantRecord, offer: Offer) -> bool:
    """True unless the object is known to have no claim. One that is refused elsewhere keeps what it had."""
    if not isinstance(request, DatabaseRequest):
        return request is not None
    is_wanted = not request.status.served_by or record.database in offer.databases_for(request.key)
    claims = request.was_served(offer.cluster, record.database) or (request.cluster == offer.cluster and is_wanted)
    return claims and offer.consent.admits(record.owner.namespace)


def _state(
    record: TenantRecord, request: DatabaseRequest | Unknown | None, offer: Offer, *, was_seen: bool
) -> tuple[TenantState, str]:
    if isinstance(request, Unknown):
        return TenantState.MISSING, request.reason
    if may_hold(request, record, offer):
        return TenantState.SERVED, ""
    if not offer.consent.admits(record.owner.namespace):
        return TenantState.RELEASED, "spec.tenants.namespaces lacks its namespace"
    if request is not None:
        return TenantState.RELEASED, "its object uses another database"
    if was_seen or offer.destroys(record.database):
        return TenantState.RELEASED, "its object was deleted"
    return TenantState.MISSING, "its object has not been applied again"


def removal_steps(record: TenantRecord, offer: Offer, ownership: Ownership) -> Iterator[SqlStep]:
    """Yield the steps for a released tenant."""
    policy, database = offer.removal, ownership.databases.get(record.database)
    if not ownership.confirms(record):
        return
    if policy.roles in (DISABLE, DROP) and ownership.roles[record.role].can_log_in:
        yield AlterRole(reason=_REASON, role=record.role, flags=("NOLOGIN",), method=offer.password_method)
    if database is None:
        if policy.roles == DROP:
            yield DropRole(reason=_REASON, role=record.role)
    elif policy.databases == DISABLE and database.allows_connections:
        yield CloseDatabase(reason=_REASON, database=record.database)
    elif policy.databases == DROP and offer.destroys(record.database) and record.database not in offer.own_databases:
        yield DropDatabase(reason=_REASON, database=record.database)
