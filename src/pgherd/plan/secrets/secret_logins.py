"""Decides which logins a role's Secret may name in ``username`` and ``nextUsername``.

Invariant: editing a Secret gives the privileges of its role, and of no other. The operator creates the named login, or
sets its password, and the Secret may be in another team's namespace. A Secret with a refused name is unusable, so no
concern sees that name.

An existing role is accepted if it already has the Secret's password, because the editor then gains nothing. This covers
each rotation that an operator has begun. Otherwise it must be a login of the Secret's role, and have no more rights.

The superuser's Secret is exempt. Its editor has all rights, and the operator needs it to read the catalogs.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from pgherd.desired.context import Context
from pgherd.desired.databases.client_certificates import certificate_roles
from pgherd.desired.databases.roles import LOGIN_OF, LONGEST_NAME, DesiredRoles, desired_roles
from pgherd.desired.databases.rotation import NEXT_USERNAME, Rotation, rotated_logins, rotation
from pgherd.desired.databases.secrets import RoleSecret, role_secrets
from pgherd.desired.poolers.settings import reserved
from pgherd.errors import Fault
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.databases.dated_logins import login_date
from pgherd.facts.databases.verifiers import method_of
from pgherd.facts.objects.logins import login_role
from pgherd.facts.observed import Observed
from pgherd.facts.secret import Secret
from pgherd.plan.secrets.secret_access import secret_fault

_NO_ROLE = RoleFacts("", frozenset())


@dataclass(frozen=True)
class _Login:
    """A name other than the role's own, in the key ``key`` of a Secret."""

    secret: RoleSecret
    key: str
    name: str
    password: Secret

    @property
    def is_rotated(self) -> bool:
        return login_date(self.secret.role, self.name) is not None


def without_foreign_logins(observed: Observed, ctx: Context) -> Context:
    """Make the Secrets with refused names unusable. Call it again once the catalogs have been read."""
    review = _Review(ctx, tuple(_logins(ctx)))
    faults: dict[str, Fault] = {}
    for login in review.logins:
        problem = review.name_problem(login)
        if not problem and isinstance(observed.catalogs, Catalogs):
            problem = review.role_problem(login, observed.catalogs)
        if problem:
            faults.setdefault(login.secret.role, _fault(observed, login, problem))
    if not faults:
        return ctx
    credentials = {role: credential for role, credential in ctx.credentials.items() if role not in faults}
    return replace(ctx, credentials=credentials, unusable_secrets={**ctx.unusable_secrets, **faults})


def _logins(ctx: Context) -> Iterator[_Login]:
    for secret in role_secrets(ctx):
        credential = ctx.credentials.get(secret.role)
        if credential is None or not credential.stored or secret.role == ctx.config.users.super_username:
            continue
        for key, login in (("username", credential), (NEXT_USERNAME, credential.next_login)):
            if login is not None and login.username != secret.role:
                yield _Login(secret, key, login.username, login.password)


def _fault(observed: Observed, login: _Login, problem: str) -> Fault:
    """Leave the value out, because it may be a password in the wrong key."""
    correction = "remove the key" if login.key == NEXT_USERNAME else f"write {login.secret.role}"
    fix = f"{correction}, or delete the Secret to get a new one"
    return secret_fault(observed, login.secret, problem, fix, login.key)


@dataclass(frozen=True)
class _Review:
    """The logins in all Secrets of one cluster."""

    ctx: Context
    logins: Sequence[_Login]

    def name_problem(self, login: _Login) -> str:
        """Return why the name is refused whether or not it exists; empty if it is not."""
        name = login.name
        if name in self._taken:
            return "is the name of another role"
        if not name.isprintable() or len(name.encode()) > LONGEST_NAME:
            return f"has a control character, or more than {LONGEST_NAME} bytes"
        if login.is_rotated:
            return ""
        if not self._may_choose_name(login):
            return f"is neither {login.secret.role} nor one of its rotated logins"
        if self._is_reserved(name):
            return "is reserved for another role"
        return "is also in the Secret of another role" if len(self._claimants[name]) > 1 else ""

    def role_problem(self, login: _Login, catalogs: Catalogs) -> str:
        """Return why the role of that name must not be created or changed; empty if it may."""
        role, existing = login.secret.role, catalogs.roles.get(login.name, _NO_ROLE)
        is_member = existing.is_member_of(role)
        works = existing.password_fits and "LOGIN" in existing.flags
        if not self._may_add_logins(login.secret):
            return "" if works and is_member else f"is no working login of {role}, which does not rotate to new logins"
        if not catalogs.has_role(login.name) or (existing.password_fits and is_member):
            return ""
        # A verifier in the Secret does not prove that the editor knows the password.
        if works and not method_of(login.password.reveal()):
            return ""
        if not is_member or not (login.is_rotated or existing.settings.get(LOGIN_OF) == role):
            return f"names an existing role that is no login of {role}"
        further = _further_rights(existing, catalogs.roles.get(role, _NO_ROLE))
        return f"names a login with more rights than {role} ({', '.join(further)})" if further else ""

    def _may_choose_name(self, login: _Login) -> bool:
        return login.key != NEXT_USERNAME and login.secret.namespace == self.ctx.namespace

    def _may_add_logins(self, secret: RoleSecret) -> bool:
        """False if only the manifest may ask for another name, which escapes the role's rules in ``pg_hba.conf``."""
        if rotation(self.ctx, secret) is Rotation.NEW_LOGIN:
            return True
        return secret.namespace == self.ctx.namespace and secret.role not in self._certificate_roles

    def _is_reserved(self, name: str) -> bool:
        """True for names of PostgreSQL, personal logins, departed team members and other roles' rotations."""
        departed = self.ctx.config.teams_api.role_deletion_suffix
        return (
            name in ("public", "none")
            or name.startswith(("pg_", login_role("")))
            or bool(departed and name.endswith(departed))
            or any(role in self._roles.roles for role in rotated_logins((name,)))
        )

    @cached_property
    def _roles(self) -> DesiredRoles:
        return desired_roles(replace(self.ctx, credentials={}))

    @cached_property
    def _taken(self) -> frozenset[str]:
        teams = self.ctx.config.teams_api
        return self._roles.names | reserved(self.ctx) | {teams.pam_role_name, teams.team_admin_role}

    @cached_property
    def _certificate_roles(self) -> frozenset[str]:
        return frozenset(certificate_roles(self.ctx))

    @cached_property
    def _claimants(self) -> Mapping[str, set[str]]:
        """Name → the roles whose Secrets have chosen it."""
        claimants: dict[str, set[str]] = {}
        for login in filter(self._may_choose_name, self.logins):
            claimants.setdefault(login.name, set()).add(login.secret.role)
        return claimants


def _further_rights(login: RoleFacts, role: RoleFacts) -> list[str]:
    """Return the flags and groups that the login has and its role lacks."""
    flags = login.flags - role.flags - {"LOGIN", "INHERIT"}
    joined = {one.group for one in login.member_of if one.group != role.name and not role.is_inside(one.group)}
    administered = {one.group for one in login.member_of if one.admin and not role.is_admin_of(one.group)}
    return sorted(flags | joined | administered)
