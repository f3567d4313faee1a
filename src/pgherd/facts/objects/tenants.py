"""Views of ``PostgresDatabase`` objects, and of the list of tenants in a cluster's status."""

from __future__ import annotations

from enum import StrEnum
from typing import Any, NamedTuple

import msgspec

from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.view import Condition, Part, View, fields


class TenantReason(StrEnum):
    """Reasons of an object's conditions."""

    AVAILABLE = "Available"
    WAITING_FOR_CLUSTER = "WaitingForCluster"
    WAITING_FOR_PASSWORD = "WaitingForPassword"
    CREATING = "Creating"
    NOT_ALLOWED = "NotAllowed"
    NAME_TAKEN = "NameTaken"
    SECRET_TAKEN = "SecretTaken"
    LIMIT_REACHED = "LimitReached"
    INVALID = "Invalid"
    FAILED = "Failed"
    EXPIRED = "Expired"

    @property
    def is_error(self) -> bool:
        """True if waiting does not help."""
        return self not in (self.AVAILABLE, self.WAITING_FOR_CLUSTER, self.WAITING_FOR_PASSWORD, self.CREATING)


class Answer(NamedTuple):
    """The state of one object. The message of an error says who must change which field."""

    reason: TenantReason
    message: str = ""


class TimedCondition(Condition, frozen=True, kw_only=True):
    last_transition_time: str = ""
    observed_generation: int = 0


class RequestStatus(Part, frozen=True, kw_only=True):
    """``served_by``, ``database`` and ``secret`` are those with which the object was last ready."""

    observed_generation: int = 0
    cluster: str = ""
    served_by: str = ""
    database: str = ""
    secret: str = ""
    expires: str | None = None
    conditions: tuple[TimedCondition, ...] = ()

    def condition(self, kind: str) -> TimedCondition | None:
        return next((one for one in self.conditions if one.type == kind), None)


class DatabaseRequest(View, frozen=True, kw_only=True):
    """A ``PostgresDatabase``. Its ``spec`` is described in :mod:`pgherd.api.manifest.postgres_database`."""

    spec: dict[str, Any] = {}
    status: RequestStatus = RequestStatus()

    @property
    def cluster(self) -> Key:
        """The cluster that the object names."""
        named = self.spec.get("cluster") or {}
        return Key(named.get("namespace") or self.metadata.namespace, named.get("name", ""))

    @property
    def served_by(self) -> Key | None:
        """The cluster with which it was last ready."""
        namespace, _, name = self.status.served_by.partition("/")
        return Key(namespace, name) if name else None

    @property
    def clusters(self) -> set[Key]:
        """The cluster that it names, and the one that has its data."""
        return {self.cluster, self.served_by or self.cluster}

    @property
    def is_ready(self) -> bool:
        ready = self.status.condition("Ready")
        return ready is not None and ready.status == "True"

    def was_served(self, cluster: Key, database: str) -> bool:
        return (self.status.served_by, self.status.database) == (str(cluster), database)


class TenantState(StrEnum):
    SERVED = "Served"
    HELD = "Held"
    """The object keeps its data, but this cluster is a standby, or the object names its partner."""
    RELEASED = "Released"
    """The object was deleted, has moved or has lost the consent. ``spec.removal`` applies."""
    MISSING = "Missing"
    """The object is not there, but is not known to have been deleted or moved on purpose."""


class ListedTenant(Part, frozen=True, kw_only=True, omit_defaults=True):
    """One entry of ``status.tenants``. ``definition`` is the UID of the CRD under which the object was last seen.

    ``keeps_login``: the default of ``spec.removal`` spares it, because no edit under that default has released it. It
    is None in the entries of 0.4.0.
    """

    namespace: str
    name: str
    database: str
    state: str
    message: str = ""
    definition: str = ""
    keeps_login: bool | None = None
    origin: str = msgspec.field(default="", name="from")
    expires: str = ""

    @property
    def ownership(self) -> str:
        return f"{self.database} belongs to PostgresDatabase {self.namespace}/{self.name}"

    @property
    def lookup(self) -> str:
        """The command that shows the name of its Secret."""
        return f"kubectl get postgresdatabase {self.name} -n {self.namespace}"


def tenant_with(resource: PostgresqlResource | None, name: str) -> ListedTenant | None:
    """Return the tenant that has the database ``name``. Its login has that name too, unless it was handed over."""
    has_object = (TenantState.SERVED, TenantState.HELD)
    return next((one for one in listed_tenants(resource) if one.database == name and one.state in has_object), None)


def listed_tenants(resource: PostgresqlResource | None) -> tuple[ListedTenant, ...]:
    """Return ``status.tenants`` of a cluster; empty if it is absent or malformed."""
    if resource is None or b'"tenants"' not in bytes(resource.status):
        return ()
    try:
        return msgspec.convert(fields(resource.status).get("tenants") or (), tuple[ListedTenant, ...])
    except msgspec.ValidationError:
        return ()
