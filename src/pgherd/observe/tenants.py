"""Observes ``PostgresDatabase`` objects, their Secrets and their databases."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace

from pgherd.desired.tenants.tenant import Tenant
from pgherd.errors import Fault, Forbidden
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.ownership import Ownership, TenantRecord
from pgherd.facts.databases.tenant_facts import RecordedObjects, TenantSecrets
from pgherd.facts.key import Key
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.tenants import DatabaseRequest
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube
from pgherd.kube.resources import CUSTOM_RESOURCE_DEFINITIONS, POSTGRES_DATABASES, SECRETS
from pgherd.observe.named_objects import NamedObjectsReader
from pgherd.postgres.catalogs import read_installable
from pgherd.postgres.connection import Address, Connection, connect
from pgherd.postgres.contents import read_contents

LOGIN_TIMEOUT = 5
"""Seconds. A tenant's ``VACUUM FULL`` of the catalogs blocks logins to its database."""


@dataclass(frozen=True)
class TenantReader:
    """Reads the Kubernetes side of tenants, from the caches where possible."""

    caches: Caches
    kube: Kube
    named: NamedObjectsReader

    def requests(self, cluster: Key) -> list[DatabaseRequest]:
        """Return the objects that name the cluster, except those that are being deleted."""
        if not self.caches.has(POSTGRES_DATABASES):
            return []
        return [
            request
            for request in self.caches.children(POSTGRES_DATABASES, cluster)
            if not request.metadata.deleting and self.caches.watches(POSTGRES_DATABASES, request.metadata.namespace)
        ]

    async def recorded(self, records: Iterable[TenantRecord]) -> RecordedObjects:
        """Look up the records' objects. The CRD is read last, so that it explains each absence."""
        objects = {record.owner: self._cached(record.owner) for record in records}
        try:
            definition = await self.kube.find(CUSTOM_RESOURCE_DEFINITIONS.at("", POSTGRES_DATABASES.name))
        except Forbidden:
            return RecordedObjects(objects)
        if definition is None or definition.metadata.deleting:
            return RecordedObjects(dict.fromkeys(objects, Unknown(f"the CRD {POSTGRES_DATABASES} was deleted")))
        return RecordedObjects(objects, definition.metadata.uid)

    async def secrets(self, tenant: Tenant) -> TenantSecrets:
        namespace, name = tenant.record.owner.namespace, tenant.manifest.secret_name
        earlier, source = tenant.request.status.secret, tenant.manifest.spec.password_from
        supplied = await self.named.password(namespace, tenant.record.role, source) if source else None
        is_replaced = earlier not in ("", name, source and source.name)
        return TenantSecrets(
            current=await self._secret(namespace, name),
            previous=await self._secret(namespace, earlier) if is_replaced else None,
            supplied=replace(supplied, path="spec.passwordFrom") if isinstance(supplied, Fault) else supplied,
        )

    def _cached(self, request: Key) -> DatabaseRequest | Unknown | None:
        if not self.caches.watches(POSTGRES_DATABASES, request.namespace):
            return Unknown(f"the operator cannot watch {POSTGRES_DATABASES} in namespace {request.namespace}")
        return self.caches.get(POSTGRES_DATABASES, *request)

    async def _secret(self, namespace: str, name: str) -> SecretObject | None:
        """The caches lack the Secrets of others, so only the server can say that a name is free."""
        cached = self.caches.get(SECRETS, namespace, name) if self.caches.watches(SECRETS, namespace) else None
        if cached is not None:
            return cached
        return await self.kube.find(SECRETS.at(namespace, name))


@asynccontextmanager
async def impatient_session(address: Address, database: str = "postgres") -> AsyncIterator[Connection]:
    """Open a superuser's session that gives up quickly on a tenant's locks."""
    async with connect(replace(address, database=database), writable=True, timeout=LOGIN_TIMEOUT) as conn:
        await conn.execute("SET lock_timeout = '1s'")
        yield conn


async def read_inside(address: Address, tenant: Tenant, ownership: Ownership) -> Catalogs | None:
    """Read the contents of a tenant's database; None if it needs none, or is not open to its login yet."""
    name, desired = tenant.record.database, tenant.contents
    database = ownership.databases.get(name)
    if not desired.asks_for(name) or database is None or not database.allows_connections:
        return None
    async with impatient_session(address, name) as conn:
        contents = await read_contents(conn, desired, name)
        installed = contents.schemas.extensions if contents.schemas else {}
        lacks_one = any(extension not in installed for extension in tenant.manifest.spec.extensions or ())
        installable = await read_installable(conn) if lacks_one else None
        return Catalogs(conn.info.server_version, contents={name: contents}, installable=installable)
