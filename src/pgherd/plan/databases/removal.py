"""Disables or drops roles and databases that were removed from the manifest, as ``spec.removal`` specifies.

Invariants:

* Data is deleted only for a database listed in ``destroyDataOf``, and only while no client is connected.
* The objects of a dropped role are reassigned to the database owner, but never to a superuser. The role's functions
  would otherwise run with superuser privileges.
* It is safe to stop after any step. The order is: disable the login, reassign objects, revoke privileges, drop the
  role. The next pass finds the remaining work.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.databases.removal import DISABLE, DROP, action, left, named_databases
from pgherd.desired.databases.roles import desired_roles
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.role_options import handed_over, logins_by_role
from pgherd.plan.databases.access_steps import CloseDatabase, DropDatabase, DropPrivileges, OpenDatabase
from pgherd.plan.databases.earlier_logins import take_flags
from pgherd.plan.databases.sql_steps import DropRole, HandOver
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step

RECHECK = 310.0
"""Seconds; slightly longer than the interval at which teams are read (:mod:`pgherd.observe.teams`)."""
_REASON = "it was removed from the manifest, and spec.removal says {}"


def plan_removal(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Remove databases first, so that there is less to reassign. Roles are then dropped in the next pass."""
    catalogs = cluster.observed.catalogs
    if isinstance(catalogs, Catalogs):
        databases = tuple(database_removal(cluster.context, catalogs))
        yield from databases
        waits = any(isinstance(item, DropDatabase) for item in databases)
        roles = tuple(role_removal(cluster.context, catalogs, only_disable=waits))
        if roles and (doubts := _doubts(cluster.context)):
            yield Blocked("remove roles that left the manifest", doubts, seconds=RECHECK, read_again=True)
        else:
            yield from roles


def _doubts(ctx: Context) -> str:
    """Return why it is unknown whether the configuration or a team still needs a removed role.

    Teams delay only a drop. Their outage must not keep a login open, and a team gives a disabled one back.
    """
    if action(ctx, "roles") != DROP:
        return ctx.infrastructure_roles_unread
    return "; ".join(filter(None, (ctx.infrastructure_roles_unread, *ctx.teams.doubts, ctx.teams.unconfirmed)))


def database_removal(ctx: Context, catalogs: Catalogs) -> Iterator[Step | Blocked]:
    """Reopen databases that are back in the manifest, and close or drop removed ones."""
    for name in sorted(ctx.declared.closed & named_databases(ctx) & catalogs.databases.keys()):
        if not catalogs.databases[name].allows_connections:
            yield OpenDatabase(reason="the manifest names it again", database=name)
    policy, removal = action(ctx, "databases"), ctx.postgresql.spec.removal
    destroyed = frozenset((removal.destroy_data_of if removal else None) or ())
    for name in sorted(left(ctx).databases & catalogs.databases.keys()):
        reason = _REASON.format(policy)
        if policy == DISABLE and name in ctx.declared.closed and catalogs.databases[name].allows_connections:
            yield CloseDatabase(reason=reason, database=name)
        elif policy == DROP and name in destroyed:
            yield DropDatabase(reason=f"{reason}, and destroyDataOf names it", database=name)
        elif policy == DROP:
            yield Blocked(f"drop database/{name}", "its data is kept until spec.removal.destroyDataOf names it")


def role_removal(ctx: Context, catalogs: Catalogs, *, only_disable: bool = False) -> Iterator[Step | Blocked]:
    """Disable or drop each removed role and its other logins. The owner of an assigned database stays."""
    policy, logins = action(ctx, "roles"), logins_by_role(desired_roles(ctx), catalogs)
    owned = {database.owner: name for name, database in sorted(catalogs.databases.items(), reverse=True)}
    staying = handed_over(ctx, catalogs)
    reason = _REASON.format(policy) if policy == DROP else "it was removed from the manifest"
    for name in sorted(left(ctx).roles):
        named = filter(None, map(catalogs.roles.get, (name, *logins.get(name, ()))))
        family = [role for role in named if role.name not in staying]
        for role in family:
            if "LOGIN" in role.flags:
                yield from take_flags(role.name, {"LOGIN"}, catalogs, reason)
            # Only their membership identifies the logins, so the role goes last.
            has_logins = role.name == name and len(family) > 1
            if policy == DROP and "LOGIN" not in role.flags and not only_disable and not has_logins:
                yield from _drop(role, catalogs, owned.get(role.name), reason)


def _drop(role: RoleFacts, catalogs: Catalogs, owned: str | None, reason: str) -> Iterator[Step | Blocked]:
    """``owned`` is the first database that the role owns."""
    what = f"drop role/{role.name}"
    if owned is not None:
        yield Blocked(what, f"it owns database {owned}; name another owner in spec.databases", read_again=True)
        return
    for database in sorted(role.owns_in):
        heir = catalogs.databases.get(database)
        if heir is None or heir.owner_is_superuser:
            why = f"it owns objects in database {database}, whose owner is a superuser; run REASSIGN OWNED"
            yield Blocked(what, why, read_again=True)
            return
        yield HandOver(reason=reason, role=role.name, heir=heir.owner, database=database)
    if role.owns_in:
        return
    for database in sorted(role.needed_in):
        yield DropPrivileges(reason=reason, role=role.name, database=database)
    if not role.needed_in:
        yield DropRole(reason=reason, role=role.name)
