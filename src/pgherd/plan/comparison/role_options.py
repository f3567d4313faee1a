"""Compares the recorded flags, memberships and settings of roles with the manifest and the catalogs.

Invariant: only a recorded option counts as removed, and only if nothing else asks for it. So an adoption removes
nothing, and neither does an entry that is skipped because of a mistake.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from pgherd.desired.context import Context
from pgherd.desired.databases.removal import (
    KEEP,
    action,
    assigned_databases,
    left,
    named_roles,
    unlisted_roles,
)
from pgherd.desired.databases.roles import ACTS_AS, LOGIN_OF, DesiredRoles, desired_roles
from pgherd.desired.databases.rotation import rotated_logins
from pgherd.desired.databases.secrets import RoleOrigin
from pgherd.desired.databases.user_options import user_options
from pgherd.desired.per_context import per_context
from pgherd.facts.databases.catalogs import ROLE_FLAGS, Catalogs
from pgherd.facts.databases.declared import OptionKind, RoleOption

_GIVEN_FLAGS = {
    RoleOrigin.MANIFEST: frozenset(ROLE_FLAGS) - {"INHERIT"},
    RoleOrigin.PREPARED: frozenset({"LOGIN"}),
    # pgherd.plan.databases.departed_users ends the login.
    RoleOrigin.TEAM: frozenset({"SUPERUSER"}),
}


def options_to_record(ctx: Context, catalogs: Catalogs | None) -> frozenset[RoleOption]:
    """Return the options of the manifest, and the removed ones until all are known to be undone."""
    recorded = ctx.declared.options
    if catalogs is not None and not any(options_to_undo(ctx, catalogs)):
        recorded -= _removed(ctx)
    valid = user_options(ctx)
    listed = (option for option in _listed(ctx) if option.role in valid)
    return recorded.union(listed, _implied(ctx), _unwanted_logins(ctx, catalogs))


def options_to_undo(ctx: Context, catalogs: Catalogs) -> Iterator[RoleOption]:
    """Yield the removed options that are still in effect. A role's other logins have its flags and settings too."""
    if not (removed := _removed(ctx)):
        return
    roles = desired_roles(ctx)
    logins = logins_by_role(roles, catalogs)
    of_tenants = handed_over(ctx, catalogs).union(catalogs.tenants)
    for option in sorted(removed):
        if _is_desired(option, roles):
            continue
        is_flag = option.kind is OptionKind.FLAG
        if is_flag and option.role not in roles.roles and not _loses_flag(ctx, option):
            continue
        copies = logins.get(option.role, ()) if is_flag or option.kind is OptionKind.SETTING else ()
        held = (replace(option, role=name) for name in (option.role, *copies) if not (is_flag and name in of_tenants))
        yield from (one for one in held if _is_in_effect(one, catalogs))


def handed_over(ctx: Context, catalogs: Catalogs) -> frozenset[str]:
    """Return the owners of the databases that the manifest gives to tenants."""
    return frozenset(catalogs.databases[name].owner for name in assigned_databases(ctx) & catalogs.databases.keys())


def logins_by_role(roles: DesiredRoles, catalogs: Catalogs) -> dict[str, list[str]]:
    """Return the rotated and chosen logins of each role. A desired role is none just because of its name."""
    logins: dict[str, list[str]] = {}
    for name in catalogs.roles:
        if (name not in roles.roles or roles.roles[name].like) and (role := role_of_login(catalogs, name)):
            logins.setdefault(role, []).append(name)
    return logins


def role_of_login(catalogs: Catalogs, name: str) -> str:
    """Return the role that a rotated or chosen login stands in for; empty for any other role."""
    login = catalogs.roles[name]
    candidates = (*rotated_logins((name,)), login.settings.get(LOGIN_OF, ""))
    return next((role for role in candidates if login.is_member_of(role)), "")


@per_context
def _removed(ctx: Context) -> frozenset[RoleOption]:
    gone = ctx.declared.options.difference(_listed(ctx), _implied(ctx))
    return frozenset(one for one in gone if one.kind is not OptionKind.FLAG or _has_known_flags(ctx, one.role))


def _listed(ctx: Context) -> Iterator[RoleOption]:
    """Yield the options of ``spec.userOptions``, including those of invalid entries."""
    for role, entry in (ctx.postgresql.spec.user_options or {}).items():
        yield from (RoleOption(role, OptionKind.MEMBER, group) for group in entry.groups)
        yield from (RoleOption(role, OptionKind.ADMIN, group) for group in entry.admin_of or ())
        yield from (RoleOption(role, OptionKind.SETTING, name.lower()) for name in entry.settings or ())


@per_context
def _implied(ctx: Context) -> frozenset[RoleOption]:
    """Return the flags of the roles, and the memberships that owners have because of their databases."""
    spec = ctx.postgresql.spec
    flags = (
        RoleOption(role.name, OptionKind.FLAG, flag)
        for role in desired_roles(ctx).roles.values()
        if not role.like
        for flag in role.flags.intersection(_GIVEN_FLAGS.get(role.origin, ()))
    )
    owners = named_roles(ctx).intersection((spec.databases or {}).values())
    groups = ctx.config.users.additional_owner_roles
    return frozenset((*flags, *(RoleOption(owner, OptionKind.MEMBER, group) for owner in owners for group in groups)))


def _unwanted_logins(ctx: Context, catalogs: Catalogs | None) -> Iterator[RoleOption]:
    """Count LOGIN as given if an edit adds an existing role with ``nologin``. A first record reflects no edit."""
    if not any(option.kind is OptionKind.FLAG for option in ctx.declared.options):
        return
    for role in desired_roles(ctx).roles.values():
        if role.origin is RoleOrigin.MANIFEST and "LOGIN" not in role.flags and role.name not in ctx.declared.roles:
            login = RoleOption(role.name, OptionKind.FLAG, "LOGIN")
            if catalogs is None or _is_in_effect(login, catalogs):
                yield login


def _has_known_flags(ctx: Context, name: str) -> bool:
    """False while the role's entry is invalid, or while a source that may describe it is unread."""
    if ctx.infrastructure_roles_unread:
        return False
    role = desired_roles(ctx).roles.get(name)
    if role is not None and role.origin is not RoleOrigin.TEAM:
        return True
    if role is None and name in ctx.declared.roles:
        return name in unlisted_roles(ctx) or (action(ctx, "roles") == KEEP and name not in named_roles(ctx))
    return not (ctx.teams.doubts or ctx.teams.unconfirmed)


def _loses_flag(ctx: Context, option: RoleOption) -> bool:
    """True if a role that is not desired loses this flag here. The removal disables the logins of those that left."""
    return option.role in unlisted_roles(ctx) and not (option.name == "LOGIN" and option.role in left(ctx).roles)


def _is_desired(option: RoleOption, roles: DesiredRoles) -> bool:
    """True if a prepared database or the configuration gives the role the same."""
    role, group = roles.roles.get(option.role), roles.roles.get(option.name)
    if role is None:
        return False
    if option.kind is OptionKind.FLAG:
        return not role.flags.isdisjoint((option.name, f"NO{option.name}"))  # either is applied with the role
    if option.kind is OptionKind.SETTING:
        return option.name in map(str.lower, role.settings)
    is_admin = group is not None and group.admin == role.name
    return is_admin or (option.kind is OptionKind.MEMBER and option.name in role.member_of)


def _is_in_effect(option: RoleOption, catalogs: Catalogs) -> bool:
    if (role := catalogs.roles.get(option.role)) is None:
        return False
    match option.kind:
        case OptionKind.ADMIN:
            return role.is_admin_of(option.name)
        case OptionKind.FLAG:
            return role.has(option.name)
        case OptionKind.MEMBER:
            return role.is_member_of(option.name)
        case OptionKind.SETTING if option.name == ACTS_AS:
            return role.setting(ACTS_AS) not in (None, role_of_login(catalogs, role.name))
        case OptionKind.SETTING:
            return role.setting(option.name) is not None
