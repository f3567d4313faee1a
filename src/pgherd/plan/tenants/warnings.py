"""Warns a cluster's owner about open databases, tenants' data that will be dropped, and templates."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.databases.removal import DROP
from pgherd.desired.replicas import replica_count
from pgherd.desired.tenants.templates import desired_templates
from pgherd.errors import Fault
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.objects.templates import listed_templates
from pgherd.facts.objects.tenants import listed_tenants
from pgherd.facts.observed import Observed
from pgherd.facts.reports.archive import archive_of
from pgherd.fields.paths import path_of

DESTROYS_TENANT = "DestroysTenant"
_SHOWN = 5


def tenant_warnings(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    yield from _templates(observed, ctx)
    if ctx.postgresql.spec.tenants is None:
        return
    if observed.last_catalogs is not None:
        yield from _open_databases(observed.last_catalogs)
    yield from _destructions(observed, ctx)


def _templates(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    """The templates' rounds have found the problems. An entry that is skipped has its own warning."""
    desired, listed = desired_templates(ctx), listed_templates(observed.resource)
    for one in listed:
        path = path_of(("spec", "templates", one.name))
        if one.problem and one.name in desired and desired[one.name].fault is None:
            yield FieldWarning("TemplateStale", Fault(path, f"is not refreshed: {one.problem}"))
        if one.copy_problem:
            yield FieldWarning("TemplateNotCopied", Fault(path, f"gives no new branches: {one.copy_problem}"))
    for orphan in sorted({path for one in listed for path in one.orphans}):
        problem = f"has left the directory {orphan} of a copy that a crash interrupted"
        yield FieldWarning("OrphanedDirectory", Fault("spec.templates", problem, "delete it in the primary's pod"))
    if desired and archive_of(one.member for one in observed.instances if one.member) is not None:
        problem = "fills the archive, because each base backup stores all branches in full"
        yield FieldWarning("BranchesArchived", Fault("spec.templates", problem, "use a cluster without backups"))
    method = (ctx.postgresql.spec.postgresql.parameters or {}).get("file_copy_method")
    if any(one.thin for one in listed) and replica_count(ctx) > 1 and method != "clone":
        fix = "set spec.postgresql.parameters.file_copy_method to clone"
        yield FieldWarning("ReplicasCopyInFull", Fault("spec.templates", "gets full copies on the replicas", fix))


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
        problem = f"drops {name} with all its data, at once unless PostgresDatabase {owners[name]} still owns it"
        yield FieldWarning(DESTROYS_TENANT, Fault("spec.removal.destroyDataOf", problem, "remove the entry to keep it"))
