"""The privileges that ``spec.grants`` lists, one by one.

A privilege on tables includes USAGE on their schema, without which it would be useless.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from pgherd.api.manifest.databases import Grant as Entry
from pgherd.desired.context import Context
from pgherd.desired.databases.prepared import prepared_databases, roles_of
from pgherd.desired.per_context import per_context
from pgherd.errors import Fault
from pgherd.facts.databases.declared import ALL_TABLES, Grant
from pgherd.facts.databases.schemas import Kind

_ON_TABLES = frozenset({"SELECT", "INSERT", "UPDATE", "DELETE", "TRUNCATE", "REFERENCES", "TRIGGER"})
_ON_SCHEMAS = frozenset({"CREATE", "USAGE"})
_ON_DATABASES = frozenset({"CONNECT", "CREATE", "TEMPORARY"})
_WRITES_SEQUENCES = frozenset({"INSERT", "UPDATE"})


@dataclass(frozen=True)
class DesiredGrants:
    """The valid grants, and the errors of skipped entries."""

    grants: frozenset[Grant] = frozenset()
    faults: tuple[Fault, ...] = ()


@per_context
def desired_grants(ctx: Context) -> DesiredGrants:
    """Return the privileges of ``spec.grants``."""
    faults = []
    grants: set[Grant] = set()
    for index, entry in enumerate(ctx.postgresql.spec.grants or ()):
        fault = _fault(f"spec.grants[{index}]", entry)
        if fault is None:
            grants.update(_grants(entry))
        else:
            faults.append(fault)
    return DesiredGrants(frozenset(grants), tuple(faults))


def _fault(path: str, entry: Entry) -> Fault | None:
    """Validate an entry. System schemas are refused because ``pg_authid`` holds all password verifiers."""
    schema = entry.schema_ or ""
    if entry.tables and not schema:
        return Fault(path, "names tables and no schema", "add schema")
    if schema.startswith("pg_") or schema == "information_schema":
        return Fault(f"{path}.schema", "belongs to PostgreSQL", "make the role a member of pg_monitor", schema)
    on, possible = ("tables", _ON_TABLES) if entry.tables else ("a schema", _ON_SCHEMAS)
    if not schema:
        on, possible = "a database", _ON_DATABASES
    if wrong := sorted(set(entry.privileges) - possible):
        problem = f"{wrong[0]} is not a privilege on {on}"
        return Fault(f"{path}.privileges", problem, f"choose from {', '.join(sorted(possible))}")
    return None


def _grants(entry: Entry) -> Iterator[Grant]:
    schema = entry.schema_ or ""
    for privilege in entry.privileges:
        for table in entry.tables or ("",):
            yield Grant(entry.database, entry.role, schema, table, privilege)
    if entry.tables:
        yield Grant(entry.database, entry.role, schema, "", "USAGE")
    if ALL_TABLES in (entry.tables or ()) and _WRITES_SEQUENCES.intersection(entry.privileges):
        yield Grant(entry.database, entry.role, schema, ALL_TABLES, "USAGE", Kind.SEQUENCES)


@per_context
def left_grants(ctx: Context) -> frozenset[Grant]:
    """Return the privileges that were removed from ``spec.grants`` and that nothing else in the manifest grants.

    A role of a prepared database keeps its privileges there, because they may be its default ones.
    """
    desired = desired_grants(ctx).grants
    prepared = {
        (database.name, role.name) for database in prepared_databases(ctx).databases for role in roles_of(database)
    }
    return frozenset(
        grant
        for grant in ctx.declared.grants - desired
        if replace(grant, name=ALL_TABLES) not in desired and (grant.database, grant.role) not in prepared
    )


def kept_grants(ctx: Context, grant: Grant) -> frozenset[Grant]:
    """For a removed privilege on all tables, return the grants on single tables that are still listed."""
    return frozenset(_by_schema(ctx).get(grant, ()) if grant.is_on_all else ())


@per_context
def _by_schema(ctx: Context) -> Mapping[Grant, list[Grant]]:
    """Return the listed privileges by the privilege on all tables that includes them."""
    grants: dict[Grant, list[Grant]] = {}
    for grant in desired_grants(ctx).grants:
        grants.setdefault(replace(grant, name=ALL_TABLES), []).append(grant)
    return grants


@per_context
def prepared_creators(ctx: Context) -> Mapping[tuple[str, str], frozenset[str]]:
    """Return the roles that will create tables, by prepared database and schema. They may own none yet."""
    return {
        (database.name, schema.name): frozenset((*database.roles.owners, *(schema.roles or database.roles).owners))
        for database in prepared_databases(ctx).databases
        for schema in database.schemas
    }


def compared_grants(ctx: Context) -> Mapping[str, frozenset[Grant]]:
    """Return the grants to look up in the catalogs, by database.

    A new entry is included only after it is recorded, so that it can always be revoked later.
    """
    grants: dict[str, set[Grant]] = {}
    for grant in (desired_grants(ctx).grants & ctx.declared.grants) | left_grants(ctx):
        grants.setdefault(grant.database, set()).add(grant)
    return {database: frozenset(found) for database, found in sorted(grants.items())}
