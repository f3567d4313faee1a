"""Desired database roles (spec lifecycle 4.2, 4.3; spec api 4.4).

Invariant: a desired role is additive. Flags, memberships and settings granted by others are kept. A flag is removed
only if it is listed with the prefix ``NO``, or was listed before (:mod:`pgherd.plan.comparison.role_options`).

Roles come from several sources. If two have the same name, the higher origin wins, then the later definition.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from graphlib import CycleError, TopologicalSorter
from itertools import chain

from pgherd.api.manifest.user_options import UserOptions
from pgherd.desired.context import Context
from pgherd.desired.databases.password_method import password_encryption, password_method
from pgherd.desired.databases.prepared import prepared_databases, roles_of
from pgherd.desired.databases.secrets import RoleOrigin
from pgherd.desired.databases.teams import TEAM, members_of
from pgherd.desired.databases.user_options import user_options
from pgherd.desired.names import secret_name
from pgherd.desired.per_context import per_context
from pgherd.desired.poolers.settings import STREAM_ROLE, pooler_user, poolers, reserved
from pgherd.errors import Fault
from pgherd.facts.databases.catalogs import ROLE_FLAGS, SEARCH_PATH, path_text
from pgherd.facts.databases.dated_logins import login_date
from pgherd.facts.databases.verifiers import SCRAM
from pgherd.facts.secret import Secret

ROLE_NAME = re.compile(r"[a-z0-9]([-_a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-_a-z0-9]*[a-z0-9])?)*")
"""Names that a manifest may give to a role (spec api 2.4)."""
LOGIN_OF = "pgherd.login_of"
"""Role setting of a login whose name a Secret has chosen: the Secret's role. Only a superuser can set it."""
COPIED_LIMITS = "pgherd.limits"
"""Role setting of a login: the connection limit and the expiry of its role when they were last copied."""
TAKEN_FLAGS = "pgherd.taken"
"""Role setting of a login: the flags that it lost with its role, and gets back with it."""
ACTS_AS = "role"
"""Setting with which each session of a login starts as another role, which then owns its new objects."""

_NAME_FIX = "use lower-case letters, digits, '-' and '_', in segments that start and end with a letter or digit"
# PostgreSQL truncates longer names (NAMEDATALEN), so the role would never be found under its full name.
LONGEST_NAME = 63


@dataclass(frozen=True, kw_only=True)
class DesiredRole:
    """Desired state of one role.

    ``flags`` never contains ``NOLOGIN``. ``password`` is None if the role has none or its Secret is unreadable
    (:attr:`waits_for_password`). ``admin`` may grant this role. ``like`` is the parent of a rotated role, whose
    settings are copied while the role is ``unused``, that is, not in the Secret yet. ``waits_for_secret``: the Secret
    must be created first. ``departed_name``: the role's name while its user is in no team. ``options``: its entry of
    ``spec.userOptions``, which ``member_of`` and ``settings`` include. ``lists_path``: the manifest gives this prepared
    role a search path, even if that entry is skipped because of a mistake.
    """

    name: str
    origin: RoleOrigin
    flags: frozenset[str] = frozenset()
    password: Secret | None = field(default=None, repr=False)
    member_of: tuple[str, ...] = ()
    admin: str = ""
    settings: Mapping[str, str] = field(default_factory=dict)
    like: str = ""
    unused: bool = False
    waits_for_secret: bool = False
    departed_name: str = ""
    options: UserOptions = field(default_factory=UserOptions)
    lists_path: bool = False

    @property
    def waits_for_password(self) -> bool:
        """True if the role needs a password that is unknown. Such a role is left unchanged."""
        return "LOGIN" in self.flags and self.password is None and self.origin is not RoleOrigin.TEAM


@dataclass(frozen=True, kw_only=True)
class DesiredRoles:
    """The desired roles by name, and the errors of skipped ones."""

    roles: Mapping[str, DesiredRole]
    faults: tuple[Fault, ...] = ()
    method: str = SCRAM
    """How passwords are stored: ``scram-sha-256`` or ``md5``."""
    keeps_hashes: bool = False
    """The stored hashes take precedence over ``method`` (:mod:`pgherd.plan.databases.hashes`)."""

    @property
    def names(self) -> frozenset[str]:
        """Names to look up in the catalogs: the roles, their groups and their administrators."""
        roles = self.roles.values()
        groups = {group for role in roles for group in role.member_of}
        others = {name for role in roles for name in (role.admin, role.departed_name) if name}
        return frozenset({*self.roles, *groups, *others})


@per_context
def desired_roles(ctx: Context) -> DesiredRoles:
    """Return the desired roles. Invalid ones are skipped without affecting the others."""
    faults: list[Fault] = []
    roles: dict[str, DesiredRole] = {}
    sources = (_manifest_roles(ctx, faults), _infrastructure_roles(ctx, faults), _team_roles(ctx), _system_roles(ctx))
    for role in chain(*sources, _prepared_roles(ctx), _pooler_roles(ctx), _stream_roles(ctx)):
        earlier = roles.get(role.name)
        if earlier is None or earlier.origin <= role.origin:
            roles[role.name] = role
    roles = _with_options(ctx, roles, faults)
    taken = frozenset({*roles, *reserved(ctx)})
    with_passwords = [
        with_password for role in roles.values() for with_password in _with_password(ctx, role, taken, faults)
    ]
    return DesiredRoles(
        roles={role.name: role for role in with_passwords},
        faults=tuple(faults),
        method=password_method(ctx),
        keeps_hashes=ctx.inherited.is_recorded and not password_encryption(ctx),
    )


def normalised_flags(flags: Iterable[str]) -> frozenset[str]:
    """Upper case, ``LOGIN`` unless ``NOLOGIN`` is present, which is left out (spec api 4.4).

    :raises ValueError: an unknown flag, or one together with its opposite.
    """
    upper = {flag.upper() for flag in flags}
    if unknown := sorted(flag for flag in upper if flag.removeprefix("NO") not in ROLE_FLAGS):
        raise ValueError(f"unknown flag {', '.join(unknown)}")
    if both := sorted(flag for flag in upper if f"NO{flag}" in upper):
        raise ValueError(f"{both[0]} and NO{both[0]} exclude each other")
    return frozenset(upper - {"NOLOGIN"} if "NOLOGIN" in upper else upper | {"LOGIN"})


def _manifest_roles(ctx: Context, faults: list[Fault]) -> Iterator[DesiredRole]:
    spec, teams = ctx.postgresql.spec, ctx.config.teams_api
    owners = set((spec.databases or {}).values())
    taken = reserved(ctx)
    for name, flags in (spec.users or {}).items():
        if name in taken:
            continue  # pgherd.desired.advice reports this
        normalised = _checked(f"spec.users.{name}", name, flags, faults)
        if normalised is None:
            continue
        yield DesiredRole(
            name=name,
            origin=RoleOrigin.MANIFEST,
            flags=normalised,
            member_of=tuple(ctx.config.users.additional_owner_roles) if name in owners else (),
            admin=teams.team_admin_role if teams.enable_admin_role_for_users else "",
        )


def _infrastructure_roles(ctx: Context, faults: list[Fault]) -> Iterator[DesiredRole]:
    taken = reserved(ctx)
    for name, role in sorted(ctx.infrastructure_roles.items()):
        if name in taken:
            continue  # pgherd.desired.advice reports this
        flags = _checked(f"infrastructure role {name}", name, role.flags, faults)
        if flags is not None:
            yield DesiredRole(
                name=name,
                origin=RoleOrigin.INFRASTRUCTURE,
                flags=flags,
                member_of=role.member_of,
                admin=role.admin,
                settings=role.settings,
            )


def _team_roles(ctx: Context) -> Iterator[DesiredRole]:
    """Yield the roles of team members, except for reserved names and names that PostgreSQL would truncate."""
    options, taken = ctx.config.teams_api, reserved(ctx)
    deprecated = options.enable_team_member_deprecation
    for member in members_of(ctx.config, ctx.team, ctx.teams):
        if member.name in taken or "\0" in member.name or len(member.name.encode()) > LONGEST_NAME:
            continue
        admin = options.team_admin_role if not member.superuser else ""
        yield DesiredRole(
            name=member.name,
            origin=RoleOrigin.TEAM,
            flags=frozenset({"LOGIN", "SUPERUSER"} if member.superuser else {"LOGIN"}),
            member_of=tuple(filter(None, (options.pam_role_name, admin))),
            settings={**options.team_api_role_configuration, TEAM: member.team},
            departed_name=f"{member.name}{options.role_deletion_suffix}" if deprecated else "",
        )


def _checked(path: str, name: str, flags: Iterable[str], faults: list[Fault]) -> frozenset[str] | None:
    """The normalised flags of a role whose name and flags are right."""
    if not ROLE_NAME.fullmatch(name):
        faults.append(Fault(path, "not a role name", _NAME_FIX))
    elif len(name) > LONGEST_NAME:
        faults.append(Fault(path, f"longer than {LONGEST_NAME} characters", "choose a shorter name"))
    else:
        try:
            return normalised_flags(flags)
        except ValueError as error:
            faults.append(Fault(path, str(error), f"flags are {', '.join(ROLE_FLAGS)}, each also with NO in front"))
    return None


def _system_roles(ctx: Context) -> Iterator[DesiredRole]:
    """Yield the roles that Patroni creates. Only their passwords and essential flags are reconciled."""
    users = ctx.config.users
    yield DesiredRole(name=users.super_username, origin=RoleOrigin.SYSTEM, flags=frozenset({"SUPERUSER", "LOGIN"}))
    yield DesiredRole(
        name=users.replication_username, origin=RoleOrigin.SYSTEM, flags=frozenset({"REPLICATION", "LOGIN"})
    )


def _prepared_roles(ctx: Context) -> Iterator[DesiredRole]:
    for database in prepared_databases(ctx).databases:
        for role in roles_of(database):
            owner_roles = tuple(ctx.config.users.additional_owner_roles) if role.owns else ()
            entry = (ctx.postgresql.spec.user_options or {}).get(role.name)
            yield DesiredRole(
                name=role.name,
                origin=RoleOrigin.PREPARED,
                flags=frozenset({"LOGIN"}) if role.login else frozenset(),
                member_of=(*role.member_of, *owner_roles),
                admin=role.admin,
                settings={SEARCH_PATH: path_text(("$user", *role.path))},
                lists_path=entry is not None and SEARCH_PATH in map(str.lower, entry.settings or ()),
            )


def _pooler_roles(ctx: Context) -> Iterator[DesiredRole]:
    if poolers(ctx):
        yield DesiredRole(name=pooler_user(ctx), origin=RoleOrigin.POOLER, flags=frozenset({"LOGIN"}))


def _stream_roles(ctx: Context) -> Iterator[DesiredRole]:
    if ctx.postgresql.spec.streams:
        yield DesiredRole(name=STREAM_ROLE, origin=RoleOrigin.STREAM, flags=frozenset({"REPLICATION", "LOGIN"}))


def _with_options(ctx: Context, roles: dict[str, DesiredRole], faults: list[Fault]) -> dict[str, DesiredRole]:
    """Add the memberships and settings of ``spec.userOptions``, unless the memberships form a cycle."""
    changed = {
        name: replace(
            role,
            member_of=tuple(dict.fromkeys((*role.member_of, *options.groups))),
            settings={**role.settings, **{key.lower(): value for key, value in (options.settings or {}).items()}},
            options=options,
        )
        for name, options in user_options(ctx).items()
        if (role := roles.get(name))
    }
    if any(role.options.groups for role in changed.values()) and (cycle := _cycle(roles | changed)):
        faults.append(Fault("spec.userOptions", f"memberships form a cycle: {' in '.join(cycle)}", "remove one"))
        return roles
    return roles | changed


def _cycle(roles: Mapping[str, DesiredRole]) -> list[str]:
    """Return roles of which each is a member of the next, and the last is the first; empty if there are none."""
    graph: TopologicalSorter[str] = TopologicalSorter()
    for role in roles.values():
        for group in role.member_of:
            graph.add(group, role.name)
    try:
        graph.prepare()
    except CycleError as error:
        return list(error.args[1])
    return []


def _with_password(
    ctx: Context, role: DesiredRole, taken: frozenset[str], faults: list[Fault]
) -> Iterator[DesiredRole]:
    """The role with the password of its Secret.

    After a rotation, the Secret names another role that inherits from this one. This role keeps its password, because
    clients may still use it (spec lifecycle 4.5). During a rotation the next login is created first, and the current
    one is unchanged unless it is the same role. A name in ``taken`` is refused, because that role would get this
    password. :mod:`pgherd.plan.secrets.secret_logins` protects the roles that are not desired.
    """
    credential = ctx.credentials.get(role.name)
    if role.name in ctx.unusable_secrets:
        faults.append(ctx.unusable_secrets[role.name])
        yield role
    elif credential is None or "LOGIN" not in role.flags:
        yield role
    elif not credential.stored:
        yield replace(role, waits_for_secret=True)
    elif not credential.password or "\0" in credential.password.reveal():
        # PostgreSQL stores no password then, and the role would be altered in every pass.
        secret = secret_name(ctx, role.name)
        problem, fix = "empty, or with a NUL byte", "write a password, or delete the Secret to get a new one"
        faults.append(Fault(f"Secret/{secret} data.password", problem, fix))
        yield role
    elif credential.username != role.name and credential.username in taken:
        problem, fix = "is the name of another role", f"write {role.name}, or delete the Secret to get a new one"
        faults.append(Fault(f"Secret/{secret_name(ctx, role.name)} data.username", problem, fix, credential.username))
        yield role
    else:
        logins, following = {credential.username: credential.password}, credential.next_login
        if following is not None and (following.username == role.name or following.username not in taken):
            logins[following.username] = following.password
        in_place = following is not None and following.username == role.name
        yield replace(role, password=logins.pop(role.name, None), unused=in_place)
        for name, password in logins.items():
            mark = {} if login_date(role.name, name) else {LOGIN_OF: role.name}
            yield DesiredRole(
                name=name,
                origin=role.origin,
                flags=login_flags(role),
                password=password,
                member_of=(role.name,),
                settings={**role.settings, **mark},
                options=UserOptions(settings=role.options.settings),
                lists_path=role.lists_path,
                like=role.name,
                unused=name != credential.username,
            )


def login_flags(role: DesiredRole) -> frozenset[str]:
    """Return the flags of the role's other logins. With NOINHERIT, they would lack even the role's own privileges."""
    return role.flags - {"NOINHERIT"} | {"INHERIT"} if "NOINHERIT" in role.flags else role.flags
