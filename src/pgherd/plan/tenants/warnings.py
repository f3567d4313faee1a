"""Warns a cluster's owner about databases that tenants can enter, and about tenants' data that will be dropped."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.databases.removal import DROP
from pgherd.errors import Fault
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.objects.tenants import listed_tenants
from pgherd.facts.observed import Observed

DESTROYS_TENANT = "DestroysTenant"
_SHOWN = 5


def tenant_warnings(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    if ctx.postgresql.spec.tenants is None:
        return
    if observed.last_catalogs is not None:
        yield from _open_databases(observed.last_catalogs)
    yield from _destructions(observed, ctx)


def _open_databases(catalogs: Catalogs) -> Iterator[FieldWarning]:
    public = {name for name, database in catalogs.databases.items() if database.is_entered and database.is_public}
    if names := sorted(public - catalogs.tenant_databases.keys() - {"postgres"}):
        more = f" and {len(names) - _SHOWN} more" if len(names) > _SHOWN else ""
        problem = f"tenants can also connect to {', '.join(names[:_SHOWN])}{more}"
        fix = "grant CONNECT to the roles that need it, including the pooler's, and revoke it from PUBLIC"
        yield FieldWarning("OpenToTenants", Fault("spec.tenants", problem, fix))


def _destructions(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    """A preview may be unable to read the catalogs. The status then names the tenants."""
    removal, catalogs = ctx.postgresql.spec.removal, observed.last_catalogs
    if removal is None or removal.databases != DROP:
        return
    owners = {one.database: f"{one.namespace}/{one.name}" for one in listed_tenants(observed.resource)}
    if catalogs is not None:
        owners = {name: str(record.owner) for name, record in catalogs.tenant_databases.items()}
    for name in sorted(owners.keys() & (removal.destroy_data_of or ())):
        problem = f"drops {name} with all its data, at once unless PostgresDatabase {owners[name]} still holds it"
        yield FieldWarning(DESTROYS_TENANT, Fault("spec.removal.destroyDataOf", problem, "remove the entry to keep it"))
