"""Keeps the logins of earlier rotations in line with their role.

Invariants:

* Their objects go to the role, so that each later login can use them. They keep their own access as its members.
* A login that the Secret names and that acts in its own name keeps its objects until the next rotation begins. Each
  hand-over locks tables, and its migrations would cause one.
* They lose each flag that the manifest takes from the role, get it back with the role, and follow its limits.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from pgherd.desired.context import Context
from pgherd.desired.databases.roles import ACTS_AS, TAKEN_FLAGS, DesiredRole, DesiredRoles, login_flags
from pgherd.desired.databases.rotation import rotated_logins
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.databases.verifiers import SCRAM
from pgherd.plan.comparison.role_options import role_of_login
from pgherd.plan.databases.login_limits import limit_changes
from pgherd.plan.databases.sql_steps import (
    AlterRole,
    HandOver,
    ResetRoleSetting,
    RoleStep,
    SetInheritance,
    SetRoleSetting,
)


def logins_of_roles(ctx: Context, roles: DesiredRoles, catalogs: Catalogs) -> Iterator[tuple[DesiredRole, RoleFacts]]:
    """Yield each role with each login that stands in for it, or has done so. A tenant's role has none."""
    dated = rotated_logins(catalogs.roles)
    for name, credential in ctx.credentials.items():
        if name in catalogs.tenants:
            continue
        # If the role never rotated, a role with a matching name is not ours.
        earlier = dated.get(name, ()) if credential.next_rotation is not None else ()
        for candidate in sorted({*earlier, credential.username} & catalogs.roles.keys()):
            is_other_role = candidate in roles.roles and roles.roles[candidate].like != name
            if name in roles.roles and not is_other_role and catalogs.roles[candidate].is_member_of(name):
                yield roles.roles[name], catalogs.roles[candidate]


def earlier_login_changes(ctx: Context, roles: DesiredRoles, catalogs: Catalogs) -> Iterator[RoleStep]:
    """Yield the changes of flags and limits, and then the hand-overs, for each login."""
    for role, login in logins_of_roles(ctx, roles, catalogs):
        databases = _to_hand_over(ctx, role, login, catalogs)
        flags = {"INHERIT"} if databases else set()
        taken = _taken_flags(login)
        if login.name not in roles.roles:
            flags |= taken & role.flags
            flags |= {flag for flag in login_flags(role) if flag.startswith("NO") or flag == "INHERIT"}
            yield from limit_changes(login.name, role.name, catalogs)

        reason = f"it stands in for role {role.name}"
        if missing := sorted(flag for flag in flags if not login.has(flag)):
            yield AlterRole(reason=reason, role=login.name, flags=tuple(missing), method=roles.method)
        elif taken & role.flags:
            yield _record_taken_flags(login, taken - role.flags, reason)
        if "INHERIT" in flags and login.inherits_from(role.name) is False:
            yield SetInheritance(reason=reason, role=login.name, group=role.name, inherits=True)
        for database in databases:
            reason = f"each login of role {role.name} must be able to use them"
            yield HandOver(reason=reason, role=login.name, heir=role.name, database=database)


def take_flags(name: str, flags: Collection[str], catalogs: Catalogs, reason: str) -> Iterator[RoleStep]:
    """Take flags from a role. A login records them first, so that they differ from those that a user has taken."""
    role = catalogs.roles[name]
    if role_of_login(catalogs, name) and not _taken_flags(role).issuperset(flags):
        yield _record_taken_flags(role, _taken_flags(role).union(flags), reason)
    yield AlterRole(reason=reason, role=name, flags=tuple(f"NO{flag}" for flag in sorted(flags)), method=SCRAM)


def _taken_flags(login: RoleFacts) -> frozenset[str]:
    return frozenset(login.settings.get(TAKEN_FLAGS, "").split())


def _record_taken_flags(login: RoleFacts, flags: Collection[str], reason: str) -> RoleStep:
    if not flags:
        return ResetRoleSetting(reason=reason, role=login.name, setting=TAKEN_FLAGS)
    return SetRoleSetting(reason=reason, role=login.name, setting=TAKEN_FLAGS, value=" ".join(sorted(flags)))


def _to_hand_over(ctx: Context, role: DesiredRole, login: RoleFacts, catalogs: Catalogs) -> list[str]:
    """Return the databases with objects that must go to the role now. A closed one follows when it opens."""
    credential = ctx.credentials[role.name]
    if login.name == credential.username and credential.next_login is None and not login.setting(ACTS_AS):
        return []
    existing = login.owns_in & catalogs.databases.keys()
    return sorted(name for name in existing if catalogs.databases[name].allows_connections)
