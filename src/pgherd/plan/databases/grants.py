"""Reconciles privileges with ``spec.grants``.

Invariant: an application never loses a privilege that the manifest still grants. All grants run before any revocation.
Narrowing a privilege from all tables to some happens in one transaction.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import groupby

from pgherd.desired.context import Context
from pgherd.desired.databases.grants import compared_grants, desired_grants, kept_grants, left_grants, prepared_creators
from pgherd.desired.databases.removal import named_databases
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.declared import Grant, GrantFacts
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.declared import is_gone
from pgherd.plan.databases.access_steps import GrantPrivileges, RevokePrivileges
from pgherd.plan.databases.guests import guest_changes
from pgherd.plan.databases.roles import available_roles
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step

Facts = Mapping[Grant, GrantFacts]

NOT_GIVEN = GrantFacts(objects=1, held=0)
"""Assumed state of a grant that has not been observed yet, as in a forecast."""
RECHECK = 60.0
"""Seconds between checks for a missing schema or table. No event announces its creation."""


def plan_grants(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile the privileges. Unreadable catalogs are reported by the roles concern."""
    context, catalogs = cluster.context, cluster.observed.catalogs
    for fault in desired_grants(context).faults:
        yield Blocked(fault.path, f"{fault.problem}; {fault.fix}")
    if isinstance(catalogs, Catalogs):
        roles = available_roles(cluster.roles, catalogs)
        yield from guest_changes(context, catalogs, roles)
        yield from grant_changes(context, catalogs, roles)


def grant_changes(ctx: Context, catalogs: Catalogs, roles: frozenset[str]) -> Iterator[Step | Blocked]:
    """Yield grants, then revocations. ``roles`` are the roles that exist or that this plan creates."""
    gone = left_grants(ctx)
    for database, grants in compared_grants(ctx).items():
        contents = catalogs.contents.get(database)
        what = f"privileges in database/{database}"
        if isinstance(contents, Unknown):
            yield Blocked(what, contents.reason, read_again=True)
        elif database not in catalogs.databases and database not in named_databases(ctx):
            yield Blocked(what, "the database does not exist", seconds=RECHECK, read_again=True)
        elif database in catalogs.databases:
            facts = contents.grants if contents is not None else {}
            yield from _given(ctx, sorted(grants - gone), facts, roles)
            yield from _taken(ctx, catalogs, facts, sorted(grants & gone))


def _given(ctx: Context, grants: list[Grant], known: Facts, roles: frozenset[str]) -> Iterator[Step | Blocked]:
    missing: dict[Grant, frozenset[str]] = {}
    for grant in grants:
        facts = known.get(grant, NOT_GIVEN)
        expected = prepared_creators(ctx).get((grant.database, grant.schema), frozenset()) & roles
        creators = (facts.creators | expected) - facts.shared - {grant.role} if grant.is_on_all else frozenset()
        if grant.role not in roles:
            yield Blocked(_what(grant), f"role {grant.role} does not exist", seconds=RECHECK, read_again=True)
        elif not facts.objects and not grant.is_on_all:
            yield Blocked(_what(grant), "it does not exist", seconds=RECHECK, read_again=True)
        elif facts.held < facts.objects or creators:
            missing[grant] = creators
    for place, same in groupby(sorted(missing, key=_place), key=_place):
        grants_here = tuple(same)
        yield GrantPrivileges(
            reason="spec.grants lists it",
            database=place.database,
            role=place.role,
            privileges=tuple(grant.privilege for grant in grants_here),
            schema=place.schema,
            name=place.name,
            kind=place.kind,
            creators=tuple(sorted(frozenset().union(*(missing[grant] for grant in grants_here)))),
        )


def _taken(ctx: Context, catalogs: Catalogs, known: Facts, grants: list[Grant]) -> Iterator[Step]:
    def place_and_kept(grant: Grant) -> tuple[Grant, tuple[str, ...]]:
        return _place(grant), tuple(sorted(kept.name for kept in kept_grants(ctx, grant)))

    leaving = sorted((grant for grant in grants if not is_gone(ctx, catalogs, grant)), key=place_and_kept)
    for (place, keeps), same in groupby(leaving, key=place_and_kept):
        grants_here = tuple(same)
        facts = [known[grant] for grant in grants_here if grant in known]
        yield RevokePrivileges(
            reason="spec.grants no longer lists it",
            database=place.database,
            role=place.role,
            privileges=tuple(grant.privilege for grant in grants_here),
            schema=place.schema,
            name=place.name,
            kind=place.kind,
            creators=tuple(sorted(frozenset().union(*(one.shared for one in facts)))),
            keeps=keeps,
        )


def _place(grant: Grant) -> Grant:
    """Return the key that groups grants which differ only in the privilege."""
    return replace(grant, privilege="")


def _what(grant: Grant) -> str:
    place = ".".join(filter(None, (grant.schema, grant.name))) or "the database"
    return f"{grant.privilege} on {place} in database/{grant.database} for role/{grant.role}"
