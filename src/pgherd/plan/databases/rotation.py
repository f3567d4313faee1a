"""Rotates passwords without locking clients out (spec lifecycle 4.5).

A rotation takes three passes, each of which reads its progress from the Secret and the database. First, the next login
is added to the Secret. Second, it is set in the database like any desired role (:mod:`pgherd.plan.databases.roles`).
Third, once the catalogs show it, it becomes the Secret's current login. After a crash the Secret always has a working
login. For an in-place rotation it has both passwords, and one of them works.

No login is published before the objects of the earlier ones belong to their role
(:mod:`pgherd.plan.databases.earlier_logins`). Previous logins are dropped after the retention period. A login with its
own privileges is disabled and reported, because privileges cannot be reassigned. The role's own password expires like a
login. The Zalando operator ends neither, so both wait for the retention after a rotation by this one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime

from pgdiagnosis.units import quantity
from pgherd.desired.context import Credential, NextLogin
from pgherd.desired.databases.client_certificates import certificate_roles
from pgherd.desired.databases.connection_keys import key_changes
from pgherd.desired.databases.roles import LONGEST_NAME
from pgherd.desired.databases.rotation import (
    NEXT_PASSWORD,
    NEXT_USERNAME,
    Rotation,
    interval,
    new_login,
    retention,
    rotated_logins,
    rotation,
)
from pgherd.desired.databases.secrets import RoleSecret, encoded, encoded_secret
from pgherd.desired.databases.user_options import password_sources
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.databases.dated_logins import login_date
from pgherd.facts.databases.verifiers import SCRAM
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.earlier_logins import earlier_login_changes
from pgherd.plan.databases.login_limits import new_lockout
from pgherd.plan.databases.roles import role_changes
from pgherd.plan.databases.rotation_steps import DrawLogin, PublishLogin
from pgherd.plan.databases.sql_steps import AlterRole, DropPassword, DropRole, HandOver, RoleStep
from pgherd.plan.databases.tenant_protection import held_for, sparing_tenants
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Manifest, PatchObject, Step
from pgjobs.keys import ORIGINAL_REPLACED, ROTATED
from pgjobs.values import format_time, parse_time


def plan_rotation(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Yield the next rotation step for each role that has a Secret."""
    if not can_rotate(cluster):
        return
    ready, spec = _ready(cluster), cluster.postgresql.spec
    listed = {*(spec.users_with_secret_rotation or ()), *(spec.users_with_in_place_secret_rotation or ())}
    for secret in cluster.role_secrets:
        credential = cluster.context.credentials.get(secret.role)
        if credential is None or not credential.stored or not _logs_in(cluster, secret):
            continue
        if credential.next_login is not None:
            if credential.next_login.username in ready:
                yield _publish(cluster, secret, credential.next_login)
        elif obstacle := controller_obstacle(cluster, secret):
            if secret.role in listed:
                fix = "remove the role from the manifest's rotation lists"
                yield Blocked(f"rotate role/{secret.role}", f"{obstacle}, and {fix}")
        elif reason := _due(cluster, secret, credential):
            yield tenant_obstacle(cluster, secret) or draw_login(cluster, secret, credential, reason)
        else:
            yield from _set_date(cluster, secret, credential)


def can_rotate(cluster: Cluster) -> bool:
    """True if the cluster has a healthy, writable primary that the operator may access."""
    leader, access = cluster.observed.leader, cluster.config.debug.enable_database_access is not False
    return access and not cluster.context.is_standby and leader is not None and leader.is_healthy


def controller_obstacle(cluster: Cluster, secret: RoleSecret) -> str:
    """Return why no rotation may begin if the password has another source, which would restore its own."""
    if source := password_sources(cluster.context).get(secret.role):
        return f"the password of {secret.role} comes from Secret {source.name}; change it there"
    controller = cluster.context.secret_controllers.get(secret.role)
    return f"{controller} controls the Secret of {secret.role}; change the password there" if controller else ""


def tenant_obstacle(cluster: Cluster, secret: RoleSecret) -> Blocked | None:
    """Return why no rotation may begin or end if the role is a tenant's login."""
    catalogs = _newest_catalogs(cluster)
    record = catalogs.tenants.get(secret.role) if catalogs is not None else None
    return held_for(record, f"rotate role/{secret.role}") if record else None


def draw_login(cluster: Cluster, secret: RoleSecret, credential: Credential, reason: str) -> Step | Blocked:
    """Start a rotation. The role keeps its name unless it is configured to rotate with new logins."""
    login = secret.role
    if rotation(cluster.context, secret) is Rotation.NEW_LOGIN:
        login = new_login(secret.role, credential.username, cluster.now.date())
    what = f"rotate role/{secret.role}"
    if len(login) > LONGEST_NAME:
        return Blocked(what, f"{login} is too long for a role name; rotate it in place")
    if login != secret.role and login in cluster.roles.roles:
        return Blocked(what, f"{login} is the name of another role; rename that one")
    if login != secret.role and (lockout := new_lockout(credential.username, secret.role, _newest_catalogs(cluster))):
        return Blocked(what, lockout, read_again=True)
    return DrawLogin(
        reason=reason,
        namespace=secret.namespace,
        secret=secret.name,
        resource_version=_version(cluster, secret),
        role=secret.role,
        login=login,
    )


def _newest_catalogs(cluster: Cluster) -> Catalogs | None:
    catalogs = cluster.observed.catalogs
    return catalogs if isinstance(catalogs, Catalogs) else cluster.observed.last_catalogs


def _logs_in(cluster: Cluster, secret: RoleSecret) -> bool:
    role = cluster.roles.roles.get(secret.role)
    return role is not None and role.origin is secret.origin and "LOGIN" in role.flags


def _due(cluster: Cluster, secret: RoleSecret, credential: Credential) -> str:
    """Why the role rotates now; empty when it does not."""
    kind = rotation(cluster.context, secret)
    if kind is not Rotation.NEW_LOGIN and login_date(secret.role, credential.username):
        return f"{credential.username} is a rotated login; the role {'keeps its name' if kind else 'is not rotated'}"
    date = parse_time(credential.next_rotation)
    if kind is None or date is None or cluster.now < date:
        return ""
    return f"its password rotation was due at {credential.next_rotation}"


def _set_date(cluster: Cluster, secret: RoleSecret, credential: Credential) -> Iterator[Step]:
    """Set the date of the first rotation, or bring the next one forward if the interval was shortened."""
    if rotation(cluster.context, secret) is None:
        return
    latest, date = cluster.now + interval(cluster.context), parse_time(credential.next_rotation)
    if date is None or date > latest:
        yield PatchObject(
            reason=f"passwords are changed every {quantity(interval(cluster.context).days, 'day')}",
            kind="Secret",
            namespace=secret.namespace,
            name=secret.name,
            patch={"data": {"nextRotation": encoded(format_time(latest))}},
            what=f"set the next rotation to {format_time(latest)}",
            resource_version=_version(cluster, secret),
        )


def _ready(cluster: Cluster) -> frozenset[str]:
    """Return the next logins that are completely set up, and can use the objects of the earlier ones.

    A step that a tenant holds back is not awaited, because the database may already refuse the previous password.
    """
    catalogs = cluster.observed.catalogs
    credentials = cluster.context.credentials.items()
    following = {role: one.next_login.username for role, one in credentials if one.next_login is not None}
    if not following or not isinstance(catalogs, Catalogs):
        return frozenset()
    steps = (sparing_tenants(item, catalogs) for item in role_changes(cluster.roles, catalogs))
    unfinished = {step.role for step in steps if isinstance(step, RoleStep)}
    changes = earlier_login_changes(cluster.context, cluster.roles, catalogs)
    heirs = {step.heir for step in changes if isinstance(step, HandOver)}
    logins = {login for role, login in following.items() if role not in heirs and role not in catalogs.tenants}
    return frozenset(logins & catalogs.roles.keys() - unfinished)


def _publish(cluster: Cluster, secret: RoleSecret, login: NextLogin) -> Step:
    """Make the next login the Secret's current login."""
    content: Manifest = {
        "username": encoded(login.username),
        "password": encoded_secret(login.password),
        NEXT_USERNAME: None,
        NEXT_PASSWORD: None,
    }
    annotations = {ROTATED: format_time(cluster.now)}
    if isinstance(live := cluster.observed.child("Secret", secret.name, secret.namespace), SecretObject):
        content |= key_changes(cluster.context, secret, live, login.username, login.password)
    was_original = cluster.context.credentials[secret.role].username == secret.role
    if login.username != secret.role and (was_original or _original_replaced(cluster, secret) is None):
        annotations[ORIGINAL_REPLACED] = format_time(cluster.now)
    if rotation(cluster.context, secret) is not None:
        content["nextRotation"] = encoded(format_time(cluster.now + interval(cluster.context)))
    elif cluster.context.credentials[secret.role].next_rotation is not None:
        content["nextRotation"] = ""
    return PublishLogin(
        reason="the database accepts the new login",
        kind="Secret",
        namespace=secret.namespace,
        name=secret.name,
        patch={"metadata": {"annotations": annotations}, "data": content},
        what=f"publish the new password of login {login.username}",
        resource_version=_version(cluster, secret),
    )


def plan_expired_logins(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Update the logins of earlier rotations, and drop those that are older than the retention.

    If their role needs a certificate, younger ones are disabled, because their passwords would bypass it.
    """
    catalogs = cluster.observed.catalogs
    if not isinstance(catalogs, Catalogs):
        return
    yield from earlier_login_changes(cluster.context, cluster.roles, catalogs)
    oldest, logins = (cluster.now - retention(cluster.context)).date(), rotated_logins(catalogs.roles)
    needs_certificate = frozenset(certificate_roles(cluster.context))
    for secret in cluster.role_secrets:
        credential = cluster.context.credentials.get(secret.role)
        if credential is None or credential.next_rotation is None:
            continue  # never rotated, so a role with a matching name is not ours
        is_enforced = _has_expired_original(cluster, secret)
        if is_enforced and _has_unused_password(cluster, secret, catalogs):
            yield DropPassword(reason="it has a rotated login, and the retention period is over", role=secret.role)
        for name in logins.get(secret.role, ()):
            login, made = catalogs.roles[name], login_date(secret.role, name)
            if name in cluster.roles.roles or not login.is_member_of(secret.role):
                continue
            if secret.role in needs_certificate and "LOGIN" in login.flags:
                reason = f"it is a previous login of role {secret.role}, which needs a certificate"
                yield AlterRole(reason=reason, role=name, flags=("NOLOGIN",), method=cluster.roles.method)
            elif made and made < oldest and not _was_just_replaced(cluster, secret, name, logins[secret.role]):
                yield from _drop(login, secret.role, catalogs, disables=is_enforced)


def _has_expired_original(cluster: Cluster, secret: RoleSecret) -> bool:
    """True after the retention of the role's own password, which counts as made one interval before it was replaced."""
    ctx, replaced = cluster.context, _original_replaced(cluster, secret)
    return replaced is not None and replaced.date() < (cluster.now - retention(ctx) + interval(ctx)).date()


def _has_unused_password(cluster: Cluster, secret: RoleSecret, catalogs: Catalogs) -> bool:
    """True if the role has a password of its own, although its Secret has only rotated logins."""
    role, existing = cluster.roles.roles.get(secret.role), catalogs.roles.get(secret.role)
    if role is None or role.password is not None or existing is None or existing.verifier is None:
        return False
    return login_date(secret.role, cluster.context.credentials[secret.role].username) is not None


def _original_replaced(cluster: Cluster, secret: RoleSecret) -> datetime | None:
    present = cluster.observed.child("Secret", secret.name, secret.namespace)
    return parse_time(present.metadata.annotations.get(ORIGINAL_REPLACED)) if present is not None else None


def _was_just_replaced(cluster: Cluster, secret: RoleSecret, login: str, logins: Iterable[str]) -> bool:
    """True for half an interval after the Secret got the next login. A rotation can be later than the retention."""
    recent = cluster.now - interval(cluster.context) / 2
    following = min((name for name in logins if name > login), default="")
    present = cluster.observed.child("Secret", secret.name, secret.namespace)
    if present is not None and following in ("", cluster.context.credentials[secret.role].username):
        rotated = parse_time(present.metadata.annotations.get(ROTATED))
        if rotated is not None:
            return rotated > recent
    drawn = login_date(secret.role, following)
    return drawn is not None and drawn >= recent.date()


def _drop(login: RoleFacts, role: str, catalogs: Catalogs, *, disables: bool) -> Iterator[Step | Blocked]:
    reason = f"role {role} has a newer login, and the retention period is over"
    databases = sorted(login.owns_in & catalogs.databases.keys())
    closed = [name for name in databases if not catalogs.databases[name].allows_connections]
    if disables and "LOGIN" in login.flags and (login.needed_in or closed):
        yield AlterRole(reason=reason, role=login.name, flags=("NOLOGIN",), method=SCRAM)
    elif login.needed_in:
        database = min(login.needed_in)
        why = f"it has its own privileges or default privileges in database {database}; revoke them with DROP OWNED"
        if "LOGIN" in login.flags:
            why += ". Until then it can log in, unless you run ALTER ROLE … NOLOGIN"
        yield Blocked(f"drop role/{login.name}", why)
    elif closed:
        why = f"it owns objects in database {closed[0]}, which accepts no connections; open or drop that database"
        yield Blocked(f"drop role/{login.name}", why)
    elif not login.owns_in:
        yield DropRole(reason=reason, role=login.name)


def _version(cluster: Cluster, secret: RoleSecret) -> str:
    present = cluster.observed.child("Secret", secret.name, secret.namespace)
    return present.metadata.resource_version if present is not None else ""
