"""Reconciles the schemas, default privileges and extensions of each database.

Invariants:

* Only missing items yield steps. The same facts give the same steps in the same order.
* Nothing is revoked. Manual grants are kept, and so are manual revocations on single tables: existing objects are
  changed only when missing default privileges are added.
* Steps that need a missing role are left to a later pass, after its Secret and the role are created.

The Zalando operator grants these privileges once, so logins added later can read nothing. A privilege that is missing
only on a table was revoked on purpose, and granting it again would expose data. ``GRANT … ON ALL`` is avoided, because
it would include other owners' objects. Search paths are extended but never reordered.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from pgherd.desired.databases.schemas import PUBLIC_SCHEMA, DesiredSchema, DesiredSchemas, desired_schemas
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.contents import Contents
from pgherd.facts.databases.schemas import SchemaFacts, Schemas
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.extensions import installable
from pgherd.plan.databases.extensions import extension_changes, not_in_image
from pgherd.plan.databases.roles import available_roles
from pgherd.plan.databases.schema_steps import (
    AlterDefaultPrivileges,
    AlterSchemaOwner,
    CreateExtension,
    CreateSchema,
    GrantOnSchema,
)
from pgherd.plan.databases.search_paths import search_path_changes
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step

NEW_DATABASE = Schemas(schemas={PUBLIC_SCHEMA: SchemaFacts("")})
"""Assumed content of a database that this plan creates."""


def plan_schemas(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile the schemas. Unreadable catalogs are reported by the roles concern."""
    catalogs = cluster.observed.catalogs
    if isinstance(catalogs, Catalogs):
        roles = available_roles(cluster.roles, catalogs)
        desired, available = desired_schemas(cluster.context), installable(cluster.observed, cluster.context)
        for item in schema_changes(desired, catalogs, roles):
            if isinstance(item, CreateExtension) and available is not None and item.extension not in available:
                yield not_in_image(item, desired[item.database], available)
            else:
                yield item
        yield from search_path_changes(cluster.context, cluster.roles, catalogs)


def schema_changes(
    desired: Mapping[str, DesiredSchemas], catalogs: Catalogs, roles: frozenset[str]
) -> Iterator[Step | Blocked]:
    """Yield the steps for each database. ``roles`` are the roles that exist or that this plan creates."""
    files = catalogs.installable or {}
    for database, schemas in sorted(desired.items()):
        contents = catalogs.contents.get(database)
        if isinstance(contents, Unknown):
            yield Blocked(f"schemas and privileges in database/{database}", contents.reason, read_again=True)
        elif database not in catalogs.databases:
            yield from _changes(database, schemas, NEW_DATABASE, roles)
            # Listed extensions wait until the database exists, because its owner may still lack a password.
            yield from extension_changes(database, replace(schemas, listed_extensions=()), NEW_DATABASE, files)
        elif isinstance(contents, Contents) and contents.schemas is not None:
            yield from _changes(database, schemas, contents.schemas, roles)
            yield from extension_changes(database, schemas, contents.schemas, files)


def _changes(
    database: str, desired: DesiredSchemas, existing: Schemas, roles: frozenset[str]
) -> Iterator[Step | Blocked]:
    for schema in desired.schemas:
        yield from _schema(database, schema, existing.schemas.get(schema.name), roles)
    for creator, privileges in desired.defaults.items():
        missing = {one for one in privileges - existing.defaults.get(creator, frozenset()) if one.role in roles}
        if missing and creator.role in roles:
            yield AlterDefaultPrivileges(
                reason=f"{desired.source} defines default privileges for objects of {creator.role}",
                database=database,
                creator=creator.role,
                schema=creator.schema,
                granted=tuple(sorted(missing)),
            )


def _schema(
    database: str, desired: DesiredSchema, existing: SchemaFacts | None, roles: frozenset[str]
) -> Iterator[Step | Blocked]:
    if desired.owner not in roles:
        return
    if existing is None:
        reason = f"it does not exist, and {desired.source} needs it"
        yield CreateSchema(reason=reason, database=database, schema=desired.name, owner=desired.owner)
    elif existing.owner != desired.owner and desired.name != PUBLIC_SCHEMA:
        yield AlterSchemaOwner(
            reason=f"it belongs to {existing.owner}, and {desired.source} gives it to {desired.owner}",
            database=database,
            schema=desired.name,
            owner=desired.owner,
            previous=existing.owner,
        )
    granted = existing.granted if existing is not None else frozenset()
    missing = {(role, privilege) for role, privilege in desired.granted - granted if role in roles}
    if missing:
        yield GrantOnSchema(
            reason=f"{desired.source} grants them access",
            database=database,
            schema=desired.name,
            granted=tuple(sorted(missing)),
        )
