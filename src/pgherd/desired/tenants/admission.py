"""Decides which objects a cluster serves, and with which database and login.

Invariants:

* An object gets an existing role or database only by its own record, or because the cluster's owner assigns it.
* No assignment takes a database from an object that still holds it.
* An object that has data never moves to an empty database.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable

from pgherd.api.manifest.postgres_database import PostgresDatabase, parse_postgres_database
from pgherd.desired.databases.databases import locale_of, unsupported
from pgherd.desired.tenants.branches import Branches, Circumstances
from pgherd.desired.tenants.checks import OLDEST_MAJOR, name_problem, request_faults
from pgherd.desired.tenants.hand_over import obstacle_to_hand_over
from pgherd.desired.tenants.offer import Offer
from pgherd.desired.tenants.refusal import Refusal
from pgherd.desired.tenants.tenant import Tenant
from pgherd.errors import ManifestError
from pgherd.facts.databases.ownership import Ownership, TenantRecord
from pgherd.facts.key import Key
from pgherd.facts.objects.tenants import Answer, DatabaseRequest, TenantReason
from pgherd.facts.unknown import Unknown


def admit(
    requests: Iterable[DatabaseRequest],
    offer: Offer,
    ownership: Ownership | Unknown,
    held: Container[TenantRecord],
    circumstances: Circumstances,
) -> dict[Key, Tenant | Answer]:
    """Accept or refuse each object. ``held`` are the records whose objects may still use them.

    Objects that have been served come first within a namespace's limit, and then the older ones.
    """
    register = ownership if isinstance(ownership, Unknown) else _Register(offer, ownership, held, circumstances)
    decisions: dict[Key, Tenant | Answer] = {}
    for request in sorted(requests, key=_seniority):
        try:
            manifest = _allowed_manifest(request, offer)
            database = _allowed_name(request.key, offer)
            if isinstance(register, Unknown):
                raise Refusal(TenantReason.WAITING_FOR_CLUSTER, register.reason)
            decisions[request.key] = register.accept(request, manifest, database)
        except Refusal as refusal:
            decisions[request.key] = refusal.answer
    return decisions


def _seniority(request: DatabaseRequest) -> tuple[bool, str, Key]:
    return not request.status.served_by, request.metadata.creation_timestamp or "", request.key


def _allowed_manifest(request: DatabaseRequest, offer: Offer) -> PostgresDatabase:
    namespace, name = request.key
    if not offer.consent.admits(namespace):
        fix = f"{offer.its_owner} must add it to spec.tenants.namespaces"
        raise Refusal(TenantReason.NOT_ALLOWED, f"namespace {namespace} is not served", fix)
    try:
        manifest = parse_postgres_database({"metadata": {"name": name}, "spec": request.spec})
        faults = tuple(request_faults(manifest))
    except ManifestError as error:
        faults = error.faults
    if faults:
        raise Refusal(TenantReason.INVALID, f"in this object, {'; '.join(map(str, faults))}")
    if refused := sorted({*(manifest.spec.extensions or ())} - {*(offer.consent.extensions or ())}):
        fix = f"remove it from spec.extensions, or {offer.its_owner} must add it to spec.tenants.extensions"
        raise Refusal(TenantReason.NOT_ALLOWED, f"the extension {refused[0]} is not offered", fix)
    return manifest


def _allowed_name(request: Key, offer: Offer) -> str:
    database, *others = offer.databases_for(request)
    if others:
        fix = f"{offer.its_owner} must keep one of them in spec.tenants.assign"
        raise Refusal(TenantReason.INVALID, f"both {database} and {others[0]} are assigned to this object", fix)
    if problem := name_problem(database):
        raise Refusal(TenantReason.INVALID, f"the name {database} {problem}", _another_name(offer))
    if offer.destroys(database):
        fix = f"{offer.its_owner} must remove it from spec.removal.destroyDataOf"
        raise Refusal(TenantReason.NOT_ALLOWED, f"database {database} is marked for destruction", fix)
    return database


def _another_name(offer: Offer) -> str:
    return f"change metadata.name, or {offer.its_owner} must name this object's database in spec.tenants.assign"


class _Register:
    """Hands out the names of one server, and counts each namespace's databases."""

    def __init__(
        self, offer: Offer, ownership: Ownership, held: Container[TenantRecord], circumstances: Circumstances
    ) -> None:
        self._offer, self._ownership, self._held = offer, ownership, held
        self._branches = Branches(offer, ownership, circumstances)
        with_data = [record for record in ownership.records if ownership.has_data(record)]
        self._records = {(one.owner, one.database): one for one in ownership.records if ownership.confirms(one)}
        self._data_of = {record.owner: record.database for record in with_data}
        self._used = Counter(record.owner.namespace for record in with_data)
        self._owned = Counter(database.owner for database in ownership.databases.values())

    def accept(self, request: DatabaseRequest, manifest: PostgresDatabase, database: str) -> Tenant:
        if self._ownership.major < OLDEST_MAJOR:
            fix = f"{self._offer.its_owner} must raise spec.postgresql.version"
            raise Refusal(TenantReason.NOT_ALLOWED, f"tenants need PostgreSQL {OLDEST_MAJOR}", fix)
        stored, origin = self._records.get((request.key, database)), manifest.spec.from_
        self._branches.require_same_kind(request, origin, stored)
        tenant = Tenant(request, manifest, stored or self._new_record(request.key, database), self._offer)
        if is_new := database not in self._ownership.databases:
            self._require_free_name(request.key, database)
            self._require_no_data_elsewhere(request, database)
        if origin:
            tenant = self._branches.with_branch(tenant, origin)
        if is_new:
            if problem := unsupported(locale_of(manifest.spec), self._ownership.major):
                raise Refusal(TenantReason.INVALID, f"in this object, spec.{problem}")
            self._count(request.metadata.namespace)
        return self._branches.with_spare(tenant)

    def _new_record(self, request: Key, database: str) -> TenantRecord:
        self._require_free_name(request, database)
        existing = self._ownership.databases.get(database)
        if existing is None:
            if database in self._ownership.roles or database in self._offer.own_roles:
                raise self._taken(f"role {database}")
            return TenantRecord(request, database, database)
        if not self._offer.assignee(database):
            raise self._taken(f"database {database}")
        refused = f"database {database} cannot be handed over, because its owner {existing.owner}"
        if use := self._other_use(existing.owner):
            fix = f"{self._offer.its_owner} must change that, or spec.tenants.assign"
            raise Refusal(TenantReason.NAME_TAKEN, f"{refused} {use}", fix)
        if obstacle := obstacle_to_hand_over(self._offer, self._ownership, database):
            problem, fix = obstacle
            raise Refusal(TenantReason.NAME_TAKEN, f"{refused} {problem}", fix)
        return TenantRecord(request, database, existing.owner)

    def _require_free_name(self, request: Key, database: str) -> None:
        if database in self._offer.own_databases or self._offer.assignee(database) not in ("", str(request)):
            raise self._taken(f"database {database}")

    def _other_use(self, owner: str) -> str:
        """Return why the owner of a database is not free to become a tenant's login."""
        role = self._ownership.roles.get(owner)
        if role is None or owner in self._offer.own_roles:
            return "is a role of the cluster's manifest or configuration"
        if role.record is not None and (role.record in self._held or role.record.branch):
            return f"belongs to PostgresDatabase {role.record.owner}"
        return "has another database" if self._owned[owner] > 1 else name_problem(owner)

    def _require_no_data_elsewhere(self, request: DatabaseRequest, database: str) -> None:
        offer, status = self._offer, request.status
        if request.was_served(offer.cluster, database):
            return
        has_a_copy = self._data_of.get(request.key) == status.database
        if status.served_by not in ("", str(offer.cluster)) and not has_a_copy:
            problem = f"the data is in cluster {status.served_by}, and {offer.cluster} has no database {database}"
            fix = "change spec.cluster back. For an empty database, delete this object and create it again"
            raise Refusal(TenantReason.INVALID, problem, fix)
        if previous := status.database or self._data_of.get(request.key):
            problem = f"the data is in database {previous}, and {database} would be empty"
            fix = f"{offer.its_owner} must give {previous} to this object in spec.tenants.assign"
            raise Refusal(TenantReason.INVALID, problem, fix)

    def _count(self, namespace: str) -> None:
        limit = self._offer.consent.limit
        if self._used[namespace] >= limit:
            problem = f"namespace {namespace} has reached its limit of {limit}, counting databases without an object"
            fix = f"{self._offer.its_owner} must raise spec.tenants.maxPerNamespace, or drop one with spec.removal"
            raise Refusal(TenantReason.LIMIT_REACHED, problem, fix)
        self._used[namespace] += 1

    def _taken(self, subject: str) -> Refusal:
        return Refusal(TenantReason.NAME_TAKEN, f"{subject} is not this object's", _another_name(self._offer))
