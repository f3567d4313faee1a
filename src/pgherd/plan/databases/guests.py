"""Grants and revokes CONNECT on the databases that the operator has created closed to ``PUBLIC``.

Invariants:

* A database without the record (:mod:`pgjobs.guests`) keeps its grants, and so does a role that a user has admitted.
* A role loses CONNECT only because of what the manifest says about it. One that is merely absent keeps it, as in a
  clone without ``spec.users``, or while the infrastructure roles are unread.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.databases.databases import desired_databases
from pgherd.desired.databases.guests import desired_guests
from pgherd.desired.databases.prepared import prepared_databases
from pgherd.desired.databases.removal import named_databases, named_roles
from pgherd.desired.databases.roles import desired_roles
from pgherd.desired.poolers.settings import pooler_user
from pgherd.facts.databases.catalogs import Catalogs, DatabaseFacts
from pgherd.plan.databases.access_steps import AdmitGuests

AT_ONCE = 1000
"""Grants per transaction. Each locks its role, and the server's lock table is small."""


def guest_changes(ctx: Context, catalogs: Catalogs, roles: frozenset[str]) -> Iterator[AdmitGuests]:
    """Yield the steps for each database that differs. ``roles`` exist, or this plan creates them."""
    guests = desired_guests(ctx)
    owners = {one.name: one.owner for one in desired_databases(ctx, desired_roles(ctx)).databases if one.owner in roles}
    existing = roles | catalogs.unread_roles
    had_grants: dict[str, set[str]] = {}
    for grant in ctx.declared.grants:
        had_grants.setdefault(grant.database, set()).add(grant.role)

    for name, database in sorted(catalogs.databases.items()):
        if database.guests is None:
            continue
        if name in catalogs.tenant_databases:
            granted: frozenset[str] = frozenset()
            revoked = database.guests.difference(guests.by_database.get(name, ()), (pooler_user(ctx),))
        else:
            desired = guests.of(name)
            granted = (desired & existing) - _admitted(database, owners.get(name, database.owner), catalogs)
            extra = database.guests - desired
            revoked = extra.intersection(catalogs.tenants) | extra.intersection(had_grants.get(name, ()))
            if name in named_databases(ctx) and not prepared_databases(ctx).faults:
                revoked |= extra & named_roles(ctx)
        granted, revoked = granted.difference(catalogs.tenants), (revoked & existing) - {database.owner}
        yield from _steps(name, (database.guests & existing) - revoked, sorted(granted), revoked)


def _steps(database: str, kept: frozenset[str], granted: list[str], revoked: frozenset[str]) -> Iterator[AdmitGuests]:
    """Yield the grants in batches. The first one also revokes."""
    for start in range(0, len(granted) or bool(revoked), AT_ONCE):
        yield AdmitGuests(
            reason="it is closed to PUBLIC, and the manifest says who may connect",
            database=database,
            granted=frozenset(granted[start : start + AT_ONCE]),
            revoked=frozenset() if start else revoked,
            recorded=kept.union(granted[: start + AT_ONCE]),
        )


def _admitted(database: DatabaseFacts, next_owner: str, catalogs: Catalogs) -> frozenset[str]:
    """Return the roles that need no grant. An owner loses its privileges to the next one, so it needs its own."""
    if next_owner == database.owner or catalogs.awaits_initialization(database.name):
        return database.may_connect | {next_owner}
    return (database.may_connect - {database.owner}) | {next_owner}
