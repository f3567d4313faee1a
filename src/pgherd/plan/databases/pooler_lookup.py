"""The poolers' lookup function, database by database (spec lifecycle 4.11). It is never removed.

A database that cannot be read is left for the next pass and does not hold the others back.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.databases import pooler_lookup
from pgherd.desired.databases.pooler_lookup import DesiredLookup, desired_lookup
from pgherd.errors import Fault
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.contents import FunctionFacts, LookupFacts
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.sql_steps import InstallLookup
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step


def plan_pooler_lookup(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile the lookup function. Unreadable catalogs are reported by the roles concern."""
    lookup = desired_lookup(cluster.context)
    if isinstance(lookup, Fault):
        yield Blocked(lookup.path, f"{lookup.problem} ({lookup.value}); {lookup.fix}")
    elif lookup is not None and isinstance(cluster.observed.catalogs, Catalogs):
        role = cluster.roles.roles.get(lookup.role)
        if role is not None and role.waits_for_secret and lookup.role not in cluster.observed.catalogs.roles:
            return  # the role is created once its Secret exists
        # A role whose password is not known is not created, so nothing can be granted to it.
        created = role is not None and not role.waits_for_password
        yield from lookup_changes(lookup, cluster.observed.catalogs, role_comes=created)


def lookup_changes(lookup: DesiredLookup, catalogs: Catalogs, *, role_comes: bool = False) -> Iterator[Step | Blocked]:
    """Install the function where needed. ``role_comes`` is true if this plan creates the pooler's missing role."""
    if lookup.role not in catalogs.roles and not role_comes:
        yield Blocked("the poolers' lookup function", f"role {lookup.role} does not exist yet", read_again=True)
        return
    for name, contents in sorted(catalogs.contents.items()):
        if isinstance(contents, Unknown):
            yield Blocked(f"the poolers' lookup function in database/{name}", contents.reason, read_again=True)
        elif contents.lookup is not None and (problem := _problem(contents.lookup, lookup.source)):
            yield InstallLookup(
                reason=f"{problem}; poolers need it to look up passwords",
                database=name,
                schema=lookup.schema,
                role=lookup.role,
                source=lookup.source,
                drop_first=_is_in_the_way(contents.lookup.function),
                intruders=contents.lookup.intruders,
            )


def _problem(facts: LookupFacts, source: str) -> str:
    function = facts.function
    if facts.intruders:
        return f"{', '.join(facts.intruders)} could replace the function"
    if function is None:
        return "the function does not exist"
    if _is_in_the_way(function):
        return "the existing function with this name is not the operator's"
    attributes = (function.language, function.source, function.settings, function.definer)
    if attributes != (pooler_lookup.LANGUAGE, source, pooler_lookup.SETTINGS, True):
        return "the function differs from this release's definition"
    if function.public:
        return "PUBLIC may call the function"
    return "" if function.callable and facts.schema else "the pooler's role may not call the function"


def _is_in_the_way(function: FunctionFacts | None) -> bool:
    """True if the function must be dropped first.

    Replacing it cannot change its signature, and would keep an untrusted owner and their grants.
    """
    return function is not None and (not function.trusted or function.signature != pooler_lookup.SIGNATURE)
