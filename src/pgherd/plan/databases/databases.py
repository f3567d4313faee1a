"""Creates databases and sets their owners (spec lifecycle 4.7). This module never drops a database."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.databases.databases import DesiredDatabase, DesiredDatabases, desired_databases, unsupported
from pgherd.desired.databases.guests import Guests
from pgherd.desired.databases.roles import DesiredRoles
from pgherd.desired.databases.secrets import RoleOrigin
from pgherd.facts.databases.catalogs import CLOSED_PUBLIC_SCHEMA, Catalogs
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.access_steps import AdmitToPublicSchema
from pgherd.plan.databases.guests import AT_ONCE
from pgherd.plan.databases.sql_steps import AlterDatabaseOwner, CreateDatabase
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step


def plan_databases(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile the databases. Unreadable catalogs are reported by the roles concern."""
    roles = cluster.roles
    databases = desired_databases(cluster.context, roles)
    for fault in databases.faults:
        shown = f" ({fault.value})" if fault.value else ""
        yield Blocked(fault.path, f"{fault.problem}{shown}; {fault.fix}")
    if isinstance(cluster.observed.catalogs, Catalogs):
        yield from database_changes(databases, roles, cluster.observed.catalogs)


def database_changes(databases: DesiredDatabases, roles: DesiredRoles, catalogs: Catalogs) -> Iterator[Step | Blocked]:
    """Create missing databases and correct their owners."""
    system = {role.name for role in roles.roles.values() if role.origin is RoleOrigin.SYSTEM}
    for database in databases.databases:
        existing = catalogs.databases.get(database.name)
        if existing is not None and (existing.owner == database.owner or catalogs.awaits_initialization(database.name)):
            continue
        owner = roles.roles[database.owner]
        if owner.name not in catalogs.roles and owner.waits_for_secret:
            continue  # its owner is created once the owner's Secret exists
        if owner.name not in catalogs.roles and owner.waits_for_password:
            yield Blocked(database.source, f"its owner {database.owner} does not exist yet", read_again=True)
        elif existing is None and (problem := unsupported(database.locale, catalogs.major)):
            yield Blocked(f"create database/{database.name}", f"spec.databaseOptions.{database.name}: {problem}")
        elif existing is None:
            guests = _first_guests(databases.guests, database, catalogs) if databases.guests else None
            # The schema public can be closed only from inside.
            has_open_schema = guests is not None and catalogs.major < CLOSED_PUBLIC_SCHEMA
            yield CreateDatabase(
                reason=f"it does not exist, and {database.source} names it",
                database=database.name,
                owner=database.owner,
                locale=database.locale,
                is_closed=bool(database.locale or database.init_sql or database.has_extensions or has_open_schema),
                guests=guests,
            )
        else:
            if existing.guests is not None and existing.is_entered and catalogs.major < CLOSED_PUBLIC_SCHEMA:
                yield AdmitToPublicSchema(reason="it is the new owner", database=database.name, owner=database.owner)
            yield AlterDatabaseOwner(
                reason=f"it belongs to {existing.owner}, and {database.source} says {database.owner}",
                database=database.name,
                owner=database.owner,
                previous="" if existing.owner in system else existing.owner,
            )


def _first_guests(guests: Guests, database: DesiredDatabase, catalogs: Catalogs) -> frozenset[str]:
    """Return as many guests as one transaction admits. The next pass admits the others."""
    return frozenset(sorted(guests.of(database.name).difference(catalogs.tenants, (database.owner,)))[:AT_ONCE])
