"""Warns a cluster's owner about databases that tenants can enter, and about tenants' data that will be dropped."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.advice.notice import Notice
from pgherd.desired.context import Context
from pgherd.desired.databases.removal import DROP
from pgherd.errors import Fault
from pgherd.facts.observed import Observed

_SHOWN = 5


def tenant_notices(observed: Observed, ctx: Context) -> Iterator[Notice]:
    spec, catalogs = ctx.postgresql.spec, observed.last_catalogs
    if spec.tenants is None or catalogs is None:
        return
    public = {name for name, database in catalogs.databases.items() if database.is_entered and database.is_public}
    if names := sorted(public - catalogs.tenant_databases.keys() - {"postgres"}):
        more = f" and {len(names) - _SHOWN} more" if len(names) > _SHOWN else ""
        problem = f"tenants can also connect to {', '.join(names[:_SHOWN])}{more}"
        fix = "grant CONNECT to the roles that need it, including the pooler's, and revoke it from PUBLIC"
        yield Notice("OpenToTenants", Fault("spec.tenants", problem, fix))
    destroyed = spec.removal.destroy_data_of if spec.removal and spec.removal.databases == DROP else None
    for record in filter(None, map(catalogs.tenant_databases.get, destroyed or ())):
        problem = f"drops {record.database} with all its data as soon as PostgresDatabase {record.owner} is released"
        yield Notice("DestroysTenant", Fault("spec.removal.destroyDataOf", problem, "remove the entry to keep it"))
