"""Compares the recorded memberships and settings of ``spec.userOptions`` with the manifest and the catalogs.

Invariant: only a recorded option counts as removed, and only if nothing else asks for it. An entry that is skipped
because of a mistake removes nothing.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from pgherd.api.manifest.user_options import UserOptions
from pgherd.desired.context import Context
from pgherd.desired.databases.roles import ACTS_AS, LOGIN_OF, DesiredRoles, desired_roles
from pgherd.desired.databases.rotation import rotated_logins
from pgherd.desired.databases.user_options import user_options
from pgherd.facts.catalogs import Catalogs
from pgherd.facts.declared import OptionKind, RoleOption


def options_to_record(ctx: Context, catalogs: Catalogs | None) -> frozenset[RoleOption]:
    """Return the options of the manifest, and the removed ones until all are known to be undone."""
    recorded = ctx.declared.options
    if catalogs is not None and not any(options_to_undo(ctx, catalogs)):
        recorded -= _removed(ctx)
    return recorded.union(_options(user_options(ctx)))


def options_to_undo(ctx: Context, catalogs: Catalogs) -> Iterator[RoleOption]:
    """Yield the removed options that are still in effect. A role's other logins have copies of its settings."""
    if not (removed := _removed(ctx)):
        return
    roles = desired_roles(ctx)
    logins: dict[str, list[str]] = {}
    for name in catalogs.roles:
        logins.setdefault(role_of_login(catalogs, name), []).append(name)
    for option in sorted(removed):
        if _is_desired(option, roles):
            continue
        copies = logins.get(option.role, ()) if option.kind is OptionKind.SETTING else ()
        held = (replace(option, role=name) for name in (option.role, *copies))
        yield from (one for one in held if _is_in_effect(one, catalogs))


def role_of_login(catalogs: Catalogs, name: str) -> str:
    """Return the role that a rotated or chosen login stands in for; empty for any other role."""
    login = catalogs.roles[name]
    candidates = (*rotated_logins((name,)), login.settings.get(LOGIN_OF, ""))
    return next((role for role in candidates if login.is_member_of(role)), "")


def _removed(ctx: Context) -> frozenset[RoleOption]:
    return ctx.declared.options.difference(_options(ctx.postgresql.spec.user_options or {}))


def _options(entries: Mapping[str, UserOptions]) -> Iterator[RoleOption]:
    for role, entry in entries.items():
        yield from (RoleOption(role, OptionKind.MEMBER, group) for group in entry.groups)
        yield from (RoleOption(role, OptionKind.ADMIN, group) for group in entry.admin_of or ())
        yield from (RoleOption(role, OptionKind.SETTING, name.lower()) for name in entry.settings or ())


def _is_desired(option: RoleOption, roles: DesiredRoles) -> bool:
    """True if a prepared database or the configuration gives the role the same."""
    role, group = roles.roles.get(option.role), roles.roles.get(option.name)
    if role is None:
        return False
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
        case OptionKind.MEMBER:
            return role.is_member_of(option.name)
        case OptionKind.SETTING if option.name == ACTS_AS:
            return role.setting(ACTS_AS) not in (None, role_of_login(catalogs, role.name))
        case OptionKind.SETTING:
            return role.setting(option.name) is not None
