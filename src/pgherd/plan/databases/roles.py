"""Reconciles roles, memberships and role settings (spec lifecycle 4.6).

Invariant: an up-to-date role yields no step, so an idle resync writes nothing. Stored passwords are checked during
observation (:mod:`pgherd.observe.passwords`).

An attribute is removed only on request: by a flag that starts with ``NO``, or by leaving the manifest. All roles
are created before the first membership is granted, so one pass is enough.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.databases.roles import ACTS_AS, DesiredRole, DesiredRoles
from pgherd.desired.databases.secrets import RoleOrigin
from pgherd.facts.databases.catalogs import SEARCH_PATH, Catalogs, RoleFacts, setting_values
from pgherd.facts.databases.declared import OptionKind
from pgherd.facts.databases.verifiers import method_of
from pgherd.facts.observed import NOT_ASKED
from pgherd.facts.unknown import LoginRefused, Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.role_options import options_to_undo, role_of_login
from pgherd.plan.databases.earlier_logins import take_flags
from pgherd.plan.databases.hashes import method_of_new_roles, method_of_role, method_without_catalogs
from pgherd.plan.databases.login_limits import limit_changes
from pgherd.plan.databases.passwords import outdated_pods, plan_login
from pgherd.plan.databases.prepared_paths import REPLACED_PATH, path_settings
from pgherd.plan.databases.sql_steps import (
    AlterRole,
    CreateRole,
    GrantMembership,
    ResetRoleSetting,
    RestoreLogin,
    RevokeMembership,
    SetInheritance,
    SetRoleSetting,
)
from pgherd.plan.databases.tenant_protection import held_for
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step, Wait

RECHECK = 10.0
"""Seconds. A new leader also triggers a pass."""

_IN_OPTIONS = "spec.userOptions names it"
_SOURCES = {
    RoleOrigin.MANIFEST: "spec.users names it",
    RoleOrigin.INFRASTRUCTURE: "the configuration's infrastructure roles name it",
    RoleOrigin.TEAM: "its owner is in a team that uses this cluster",
    RoleOrigin.SYSTEM: "the cluster cannot work without it",
    RoleOrigin.PREPARED: "spec.preparedDatabases needs it",
    RoleOrigin.POOLER: "the connection pooler logs in with it",
    RoleOrigin.STREAM: "spec.streams needs it",
}


def plan_pod_logins(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile the two roles that pods log in with. Pods are flagged before a password changes."""
    roles, catalogs = cluster.roles, cluster.observed.catalogs
    if isinstance(catalogs, LoginRefused):
        yield from plan_login(cluster, method_without_catalogs(cluster))
    elif isinstance(catalogs, Catalogs):
        yield from outdated_pods(cluster)
        yield from (step for step in role_changes(roles, catalogs) if _is_pod_login(roles, step))


def plan_roles(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile all other roles. An invalid role is reported and does not block the rest."""
    roles, catalogs = cluster.roles, cluster.observed.catalogs
    for fault in roles.faults:
        yield Blocked(fault.path, f"{fault.problem}; {fault.fix}")
    if isinstance(catalogs, Catalogs):
        yield from (step for step in role_changes(roles, catalogs) if not _is_pod_login(roles, step))
        yield from option_removal(cluster.context, catalogs)
    elif isinstance(catalogs, Unknown) and catalogs is not NOT_ASKED and not isinstance(catalogs, LoginRefused):
        yield Wait(reason=_awaited(cluster, catalogs), seconds=RECHECK)


def option_removal(ctx: Context, catalogs: Catalogs) -> Iterator[Step]:
    """Undo the flags, memberships and settings that have left the manifest."""
    reason = "the manifest no longer gives it"
    flags: dict[str, set[str]] = {}
    for option in options_to_undo(ctx, catalogs):
        own = role_of_login(catalogs, option.role) if option.name == ACTS_AS else ""
        if option.kind is OptionKind.FLAG:
            flags.setdefault(option.role, set()).add(option.name)
        elif option.kind is OptionKind.SETTING and own:
            yield SetRoleSetting(reason=reason, role=option.role, setting=ACTS_AS, value=own)
        elif option.kind is OptionKind.SETTING:
            yield ResetRoleSetting(reason=reason, role=option.role, setting=option.name)
        else:
            admin = option.kind is OptionKind.ADMIN
            yield RevokeMembership(reason=reason, role=option.role, group=option.name, admin=admin)
    for role, taken in flags.items():
        yield from take_flags(role, taken, catalogs, reason)


def _awaited(cluster: Cluster, catalogs: Unknown) -> str:
    """Every start and every failover has a time without a primary. The condition Ready says if that is a problem."""
    leader = cluster.observed.leader
    if leader is None:
        return "waiting for a primary"
    if not leader.is_healthy:
        return f"waiting for {leader.name} to start"
    problem, patroni = f"roles and databases cannot be read: {catalogs.reason}", cluster.postgresql.spec.patroni
    if "pg_hba.conf" in catalogs.reason and patroni is not None and patroni.pg_hba:
        return f"{problem}. To fix: add a line to spec.patroni.pg_hba that admits the operator from that host"
    return problem


def _is_pod_login(roles: DesiredRoles, item: Step | Blocked) -> bool:
    return isinstance(item, AlterRole) and roles.roles[item.role].origin is RoleOrigin.SYSTEM


def available_roles(roles: DesiredRoles, catalogs: Catalogs) -> frozenset[str]:
    """The roles that exist, and those that this plan creates."""
    own = (role for role in roles.roles.values() if role.like not in catalogs.tenants)
    created = {role.name for role in own if not (role.waits_for_secret or role.waits_for_password)}
    return frozenset(catalogs.roles) | created


def role_changes(roles: DesiredRoles, catalogs: Catalogs) -> Iterator[Step | Blocked]:
    """Yield the steps that turn the existing roles into the desired ones."""
    present = []
    method = method_of_new_roles(roles, catalogs)
    for role in roles.roles.values():
        existing = catalogs.roles.get(role.name)
        if record := catalogs.tenants.get(role.like):
            yield held_for(record, f"let role/{role.name} stand in for role/{role.like}")
            continue
        if role.waits_for_secret and existing is None:
            yield Wait(reason=f"role/{role.name} is created once its Secret exists", seconds=RECHECK)
            continue
        if role.waits_for_password and existing is None:
            yield Blocked(f"create role/{role.name}", "its password is not known")
            continue
        if superuser := _foreign_superuser(role, catalogs):
            fix = f"remove {role.name} from the team, or grant {role.member_of[0]} to that role if it is this person's"
            why = f"role {superuser} is a superuser that no team has created; {fix}"
            yield Blocked(f"give role/{role.name} to a team member", why, read_again=True)
            continue
        if existing is None and role.departed_name in catalogs.roles:
            yield RestoreLogin(reason=f"{role.name} is in a team again", role=role.name, present=role.departed_name)
            continue  # its other attributes were kept
        present.append(role)
        if existing is None:
            yield CreateRole(
                reason=f"it does not exist, and {_SOURCES[role.origin]}",
                role=role.name,
                flags=tuple(sorted(role.flags)),
                password=role.password,
                method=method,
            )
        else:
            yield from _alter(role, existing, method_of_role(roles, existing, method))
    available = available_roles(roles, catalogs)
    for role in present:
        yield from _memberships(role, catalogs, available)
        yield from _inheritance(role, catalogs)
        yield from _administrator(role, catalogs, available)
        yield from _settings(role, catalogs)
        yield from _settings_in_databases(role, catalogs)
        if role.like:
            yield from limit_changes(role.name, role.like, catalogs, is_new=_is_new_login(role, catalogs))


def _foreign_superuser(role: DesiredRole, catalogs: Catalogs) -> str:
    """Return the superuser that an ordinary team member would take over by having its name, if any."""
    if role.origin is not RoleOrigin.TEAM or "SUPERUSER" in role.flags or not role.member_of:
        return ""
    existing = catalogs.roles.get(role.name) or catalogs.roles.get(role.departed_name)
    if existing is None or "SUPERUSER" not in existing.flags or existing.is_member_of(role.member_of[0]):
        return ""
    return existing.name


def _alter(role: DesiredRole, existing: RoleFacts, method: str) -> Iterator[Step]:
    missing = sorted(flag for flag in role.flags if not existing.has(flag))
    outdated = _password_problem(role, existing, method)
    if missing or outdated:
        flags = f"the role needs {', '.join(missing)}" if missing else ""
        yield AlterRole(
            reason="; ".join(filter(None, (flags, outdated))),
            role=role.name,
            flags=tuple(missing),
            password=role.password if outdated else None,
            method=method,
        )


def _password_problem(role: DesiredRole, existing: RoleFacts, method: str) -> str:
    """Why the stored password must be replaced; empty when it is right."""
    if role.password is None:
        return ""
    if existing.verifier is None:
        return "it has no password"
    if not existing.password_fits:
        return "its password is being rotated" if role.unused else "its password is not the one in its Secret"
    if existing.verifier.method != method and not method_of(role.password.reveal()):
        return f"passwords are to be stored as {method}"
    return ""


def _memberships(role: DesiredRole, catalogs: Catalogs, available: frozenset[str]) -> Iterator[Step | Blocked]:
    existing = catalogs.roles.get(role.name)
    listed, administered = set(role.options.groups), set(role.options.admin_of or ())
    for group in role.member_of:
        admin = group in administered
        if existing is not None and (existing.is_admin_of(group) if admin else existing.is_member_of(group)):
            continue
        what = f"make role/{role.name} member of role/{group}"
        if group not in available:
            yield Blocked(what, f"role {group} does not exist", read_again=True)
            continue
        # Clusters older than the option have the reverse membership, and PostgreSQL rejects cycles.
        group_facts = catalogs.roles.get(group)
        if group_facts is not None and role.name in group_facts.inside:
            why = f"role {group} is a member of {role.name} through other roles: revoke one of these memberships"
            yield Blocked(what, why, read_again=True)
            continue
        if group_facts is not None and group_facts.is_member_of(role.name):
            if group in listed and (group != role.admin or role.origin is RoleOrigin.PREPARED):
                yield Blocked(what, f"role {group} is a member of {role.name}, so that is a cycle", read_again=True)
                continue
            yield RevokeMembership(
                reason=f"{role.name} must be a member of {group}, and memberships cannot be circular",
                role=group,
                group=role.name,
            )
        reason = _IN_OPTIONS if group in listed else _membership_reason(role, group)
        yield GrantMembership(reason=reason, role=role.name, group=group, admin=admin)


def _inheritance(role: DesiredRole, catalogs: Catalogs) -> Iterator[Step]:
    """Apply a listed INHERIT or NOINHERIT to the role's existing memberships."""
    existing, inherits = catalogs.roles.get(role.name), "INHERIT" in role.flags
    if existing is None or not (inherits or "NOINHERIT" in role.flags):
        return
    for group in role.member_of:
        if existing.inherits_from(group) not in (None, inherits):
            reason = f"the role has {'INHERIT' if inherits else 'NOINHERIT'}, and this membership is older"
            yield SetInheritance(reason=reason, role=role.name, group=group, inherits=inherits)


def _membership_reason(role: DesiredRole, group: str) -> str:
    if role.like:
        return f"it is the rotated login of {group}"
    if role.origin in (RoleOrigin.INFRASTRUCTURE, RoleOrigin.PREPARED):
        return f"{_SOURCES[role.origin]} as a member of {group}"
    return f"{role.name} owns a database, and additional_owner_roles names {group}"


def _administrator(role: DesiredRole, catalogs: Catalogs, available: frozenset[str]) -> Iterator[Step | Blocked]:
    if not role.admin or role.admin in (role.name, *role.member_of):
        return
    existing, admin = catalogs.roles.get(role.name), catalogs.roles.get(role.admin)
    if admin is not None and admin.is_admin_of(role.name):
        return
    if existing is not None and existing.is_inside(role.admin):
        return  # this would create a cycle
    if role.admin not in available:
        yield Blocked(
            f"make role/{role.admin} administrator of role/{role.name}",
            f"role {role.admin} does not exist",
            read_again=True,
        )
        return
    option = "" if role.origin is RoleOrigin.PREPARED else " (enable_admin_role_for_users)"
    yield GrantMembership(
        reason=f"members of {role.admin} may grant {role.name} to others{option}",
        role=role.admin,
        group=role.name,
        admin=True,
    )


def _settings(role: DesiredRole, catalogs: Catalogs) -> Iterator[Step]:
    existing, first = catalogs.roles.get(role.name), _first_settings(role, catalogs)
    listed = {name.lower() for name in role.options.settings or ()}
    desired: dict[str, str | None] = {**first, **role.settings}
    if role.origin is RoleOrigin.PREPARED:
        present = existing.settings if existing is not None and SEARCH_PATH in existing.settings else first
        desired = {name: value for name, value in desired.items() if name not in (SEARCH_PATH, REPLACED_PATH)}
        desired |= path_settings(role, present)

    for name, value in desired.items():
        current = existing.setting(name) if existing is not None else None
        if value is None:
            if current is not None:
                yield ResetRoleSetting(reason="spec.userOptions lists no search_path", role=role.name, setting=name)
        elif current is None or setting_values(name, current) != setting_values(name, value):
            origin = _IN_OPTIONS if name in listed else _SOURCES[role.origin]
            source = f"it stands in for role {role.like}" if name in first else origin
            reason = "removing search_path restores it" if name == REPLACED_PATH else f"it differs, and {source}"
            yield SetRoleSetting(reason=reason, role=role.name, setting=name, value=value)


def _is_new_login(role: DesiredRole, catalogs: Catalogs) -> bool:
    return bool(role.like) and (role.unused or role.name not in catalogs.roles)


def _first_settings(role: DesiredRole, catalogs: Catalogs) -> dict[str, str]:
    """Return the settings that only a new login gets: it acts as its role, and copies the role's settings.

    A login that is in use may own tables, which it could no longer use as its role. The pooler creates none.
    """
    if not _is_new_login(role, catalogs):
        return {}
    copied = catalogs.roles[role.like].settings if role.like in catalogs.roles else {}
    acts_as = {} if role.origin is RoleOrigin.POOLER else {ACTS_AS: role.like}
    return acts_as | {name.lower(): value for name, value in copied.items()}


def _settings_in_databases(role: DesiredRole, catalogs: Catalogs) -> Iterator[Step]:
    """Copy the settings that a role has in single databases to its new login."""
    if not _is_new_login(role, catalogs):
        return
    reason = f"it differs, and it stands in for role {role.like}"
    for database, settings in catalogs.settings_in(role.like).items():
        if not database or database in catalogs.tenant_databases:
            continue
        present = catalogs.settings_in(role.name).get(database, {})
        for name, value in settings.items():
            if name not in present or setting_values(name, present[name]) != setting_values(name, value):
                yield SetRoleSetting(reason=reason, role=role.name, setting=name, value=value, database=database)
