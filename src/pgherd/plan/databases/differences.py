"""Describes how roles and databases differ from the manifest in ways that no step repairs.

An administrator may have made these changes on purpose, and the Zalando operator keeps them too. Whatever a manifest
cannot express, such as a connection limit or an ordinary membership, counts only if it defeats what the manifest says.
A tenant's role and database are not compared, because a cure would harm the tenant. A superuser that the
manifest does not declare always counts, because it can undo everything that the manifest says.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta

from pgherd.desired.advice.parameters import OFF, ON
from pgherd.desired.context import Context
from pgherd.desired.databases.connection_keys import default_database
from pgherd.desired.databases.databases import desired_databases
from pgherd.desired.databases.roles import ACTS_AS, DesiredRole, DesiredRoles, desired_roles
from pgherd.desired.databases.search_paths import OWN_PATH
from pgherd.desired.databases.secrets import RoleOrigin, role_secrets
from pgherd.facts.databases.catalogs import (
    SEARCH_PATH,
    Catalogs,
    DatabaseFacts,
    Override,
    RoleFacts,
    setting_values,
)
from pgherd.facts.databases.ownership import INVALID_DATABASE
from pgherd.facts.objects.logins import login_role
from pgherd.plan.databases.earlier_logins import logins_of_roles
from pgherd.plan.databases.login_limits import lockouts
from pgherd.plan.databases.search_paths import path_differences
from pgjobs.sql_quoting import readable_identifier
from pgjobs.values import format_time, parse_time

READ_ONLY = "default_transaction_read_only"
EXPIRY_WARNING = timedelta(days=7)
"""Time before the end of a password from which it is reported. The alert for certificates has the same."""


def undeclared_superusers(ctx: Context, catalogs: Catalogs) -> list[str]:
    """Return the superusers that neither the manifest nor the configuration makes one, sorted by name."""
    roles = desired_roles(ctx)
    declared = {role.name for role in roles.roles.values() if "SUPERUSER" in role.flags}
    logins = {login.name for role, login in logins_of_roles(ctx, roles, catalogs) if role.name in declared}
    personal = {login_role(name) for name in declared if roles.roles[name].origin is RoleOrigin.TEAM}
    superusers = {name for name in catalogs.powerful_roles if not name.startswith("pg_")}
    return sorted(superusers - declared - logins - personal)


def may_lack_roles(ctx: Context) -> bool:
    """True if a source of roles was not read, so that a declared role can look undeclared."""
    return bool(ctx.infrastructure_roles_unread or ctx.teams.troubles)


def password_expiries(ctx: Context, catalogs: Catalogs) -> dict[str, datetime]:
    """Return role → its ``VALID UNTIL``, for the roles that log in with a Secret."""
    names = (role.name for role in desired_roles(ctx).roles.values() if role.password is not None)
    ends = {name: catalogs.roles[name].valid_until for name in names if name in catalogs.roles}
    return {name: time for name, end in ends.items() if (time := parse_time(end.replace(" UTC", "Z")))}


def risks(ctx: Context, catalogs: Catalogs, now: datetime) -> Iterator[str]:
    """Yield one sentence for each further superuser and each password that expires soon, with its cure."""
    roles = desired_roles(ctx).roles
    for name in () if may_lack_roles(ctx) else undeclared_superusers(ctx, catalogs):
        if name not in roles or name in catalogs.tenants:  # the others are differences
            fix = f"ALTER ROLE {readable_identifier(name)} NOSUPERUSER"
            yield f"role {name} is a superuser, but the manifest does not declare it. To fix: {fix}"
    for name, time in password_expiries(ctx, catalogs).items():
        if time <= now + EXPIRY_WARNING and not catalogs.roles[name].has_expired:
            model = catalogs.roles.get(roles[name].like)
            source = model.name if model and model.valid_until == catalogs.roles[name].valid_until else name
            fix = f"ALTER ROLE {readable_identifier(source)} VALID UNTIL 'infinity'"
            yield f"the password of role {name} expires at {format_time(time)}. To fix: {fix}"


def catalog_differences(ctx: Context, catalogs: Catalogs) -> Iterator[str]:
    """Yield one sentence for each difference, with its cure."""
    roles = desired_roles(ctx)
    databases = desired_databases(ctx, roles).databases
    owners = {database.name: database.owner for database in databases if database.name not in catalogs.tenant_databases}
    for role in roles.roles.values():
        if (existing := catalogs.roles.get(role.name)) and (role.like or role.name) not in catalogs.tenants:
            yield from _flags(role, existing)
            yield from _groups(role, existing, roles, catalogs)
            yield from _acting(role, existing)
            yield from _login(role, existing, catalogs)
    for role, login in logins_of_roles(ctx, roles, catalogs):
        if "LOGIN" in login.flags - role.flags:
            fix = f"ALTER ROLE {readable_identifier(login.name)} NOLOGIN"
            yield f"role {role.name} has NOLOGIN in the manifest, but {login.name} logs in for it. To fix: {fix}"
    yield from path_differences(ctx, roles, catalogs)
    for name in owners:
        if name in catalogs.databases and not catalogs.awaits_initialization(name):
            yield from _closed(catalogs.databases[name])
    yield from _connect_privileges(ctx, owners, catalogs)
    yield from _overrides(ctx, roles, owners, catalogs)


def _flags(role: DesiredRole, existing: RoleFacts) -> Iterator[str]:
    present = existing.flags - {"INHERIT"} if "INHERIT" in existing.flags else existing.flags | {"NOINHERIT"}
    if "SUPERUSER" in role.flags:
        present &= {"LOGIN"}  # the others give it nothing
    extra = sorted(flag for flag in present if role.flags.isdisjoint((flag, _opposite(flag))))
    if not extra:
        return
    opposites = [_opposite(flag) for flag in extra]
    fix = f"ALTER ROLE {readable_identifier(role.name)} {' '.join(opposites)}"
    if role.origin is RoleOrigin.MANIFEST and "LOGIN" not in extra:
        fix = f"add {', '.join(opposites).lower()} to spec.users.{role.like or role.name}"
    yield f"role {role.name} has {', '.join(extra)}, which the manifest does not give it. To fix: {fix}"


def _opposite(flag: str) -> str:
    return flag.removeprefix("NO") if flag.startswith("NO") else f"NO{flag}"


def _groups(role: DesiredRole, existing: RoleFacts, roles: DesiredRoles, catalogs: Catalogs) -> Iterator[str]:
    if "SUPERUSER" in role.flags:
        return
    for group in (membership.group for membership in existing.member_of):
        is_desired = group in role.member_of or (group in roles.roles and roles.roles[group].admin == role.name)
        if group in catalogs.powerful_roles and not is_desired:
            fix = f"REVOKE {readable_identifier(group)} FROM {readable_identifier(role.name)}"
            yield f"role {role.name} can gain a superuser's rights as a member of {group}. To fix: {fix}"


def _acting(role: DesiredRole, existing: RoleFacts) -> Iterator[str]:
    """PostgreSQL only warns the client if it cannot apply the setting ``role``."""
    if role.like or ACTS_AS not in map(str.lower, role.options.settings or ()) or "SUPERUSER" in existing.flags:
        return
    (model,) = setting_values(ACTS_AS, role.settings[ACTS_AS])
    if model not in ("none", role.name, *role.member_of) and not existing.is_inside(model):
        fix = f"add {model} to spec.userOptions.{role.name}.memberOf"
        yield f"role {role.name} cannot act as {model}, because it is not a member. To fix: {fix}"


def _login(role: DesiredRole, existing: RoleFacts, catalogs: Catalogs) -> Iterator[str]:
    if role.password is None:
        return
    copied = lockouts(catalogs.roles[role.like]) if role.like in catalogs.roles else {}
    for cause, clause in lockouts(existing).items():
        fix = f"ALTER ROLE {readable_identifier(role.like if cause in copied else role.name)} {clause}"
        yield f"role {role.name} cannot log in with its Secret: {cause}. To fix: {fix}"


def _closed(database: DatabaseFacts) -> Iterator[str]:
    problem, name = f"database {database.name} accepts no connections", readable_identifier(database.name)
    if database.connection_limit == INVALID_DATABASE:
        fix = f"DROP DATABASE {name}, after which pgherd creates an empty one. For its data, run pgherd recover"
        yield f"{problem}: it is invalid after an interrupted DROP DATABASE. To fix: {fix}"
    elif not database.allows_connections:
        yield f"{problem}. To fix: ALTER DATABASE {name} ALLOW_CONNECTIONS true"
    elif database.connection_limit == 0:
        yield f"{problem}: its connection limit is 0. To fix: ALTER DATABASE {name} CONNECTION LIMIT -1"


def _connect_privileges(ctx: Context, owners: dict[str, str], catalogs: Catalogs) -> Iterator[str]:
    """A role needs the databases that it owns, and the one in its Secret."""
    if not catalogs.may_not_connect:
        return
    needed = {(owner, database) for database, owner in owners.items()}
    secrets = (secret for secret in role_secrets(ctx) if secret.origin is not RoleOrigin.SYSTEM)
    needed |= {(secret.role, default_database(ctx, secret)) for secret in secrets}
    for role, database in sorted(needed & catalogs.may_not_connect):
        if role in catalogs.tenants or database in catalogs.tenant_databases:
            continue
        fix = f"GRANT CONNECT ON DATABASE {readable_identifier(database)} TO {readable_identifier(role)}"
        yield f"role {role} may not connect to database {database}. To fix: {fix}"


def _overrides(ctx: Context, roles: DesiredRoles, owners: dict[str, str], catalogs: Catalogs) -> Iterator[str]:
    declared = {name.lower(): value for name, value in (ctx.postgresql.spec.postgresql.parameters or {}).items()}
    writers = {"", *owners.values()}
    patroni = ctx.postgresql.spec.patroni
    is_synchronous = patroni is not None and patroni.synchronous_mode
    for one in catalogs.overrides:
        if one.database in catalogs.tenant_databases or (one.role and not _is_compared(one, roles, catalogs)):
            continue
        scope, reset = _scope(one)
        if one.name in declared:
            if setting_values(one.name, one.value) != setting_values(one.name, declared[one.name]):
                yield f"{scope} overrides spec.postgresql.parameters.{one.name}. To fix: {reset}"
        elif is_synchronous and one.name == "synchronous_commit" and one.value.lower() in {*OFF, "local"}:
            yield f"{scope} commits without the standby of spec.patroni.synchronous_mode. To fix: {reset}"
        elif _makes_read_only(one) and one.role in writers and (not one.database or one.database in owners):
            yield f"{scope} is read-only by default. To fix, unless an import or export has set this: {reset}"


def _is_compared(override: Override, roles: DesiredRoles, catalogs: Catalogs) -> bool:
    """False for the roles of others, and for the settings that pgherd gives to a role."""
    role = roles.roles.get(override.role) if override.role not in catalogs.tenants else None
    if override.name == SEARCH_PATH and OWN_PATH in catalogs.settings_in(override.role).get(override.database, ()):
        return False
    return role is not None and override.name not in map(str.lower, roles.roles.get(role.like, role).settings)


def _makes_read_only(override: Override) -> bool:
    return override.name == READ_ONLY and override.value.lower() in ON


def _scope(override: Override) -> tuple[str, str]:
    """Return whom the setting applies to, and the statement that removes it."""
    role, database, reset = override.role, override.database, f"RESET {override.name}"
    if role and database:
        statement = f"ALTER ROLE {readable_identifier(role)} IN DATABASE {readable_identifier(database)} {reset}"
        return f"role {role} in database {database}", statement
    if database:
        return f"database {database}", f"ALTER DATABASE {readable_identifier(database)} {reset}"
    if role:
        return f"role {role}", f"ALTER ROLE {readable_identifier(role)} {reset}"
    return "every role", f"ALTER ROLE ALL {reset}"
