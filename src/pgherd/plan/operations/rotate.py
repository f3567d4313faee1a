"""``Rotate``: rotate passwords now, regardless of their schedule.

Invariant: a rotation is complete when the Secret's last rotation time has changed. The operation only starts it, and
:mod:`pgherd.plan.databases.rotation` does the rest.
"""

from __future__ import annotations

from pgherd.api.operation import Phase
from pgherd.desired.databases.rotation import rotation
from pgherd.desired.databases.secrets import RoleOrigin, RoleSecret
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.objects.tenants import tenant_with
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.rotation import can_rotate, controller_obstacle, draw_login, tenant_obstacle
from pgherd.plan.operations.progress import Progress, failed, pending, succeeded
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step

STANDBYS_NEED_PASSWORD = "Standby clusters of this one stop receiving WAL until you copy the password to their Secrets"


def rotate(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Rotate the role ``role``, or else all roles that have rotation enabled."""
    name = operation.spec.arguments.get("role", "")
    secrets = _meant(cluster, name)
    if isinstance(secrets, str):
        return failed(secrets)
    if not can_rotate(cluster):
        return pending("there is no healthy primary to set a password on")
    begun: list[OperationStep] = []
    draws: list[Step] = []
    waiting = []
    for secret in secrets:
        credential, step = cluster.context.credentials[secret.role], operation.step(_rotation_of(secret))
        if step is not None and credential.rotated != step.before.get("rotated", ""):
            continue
        waiting.append(secret.role)
        if step is None:
            begun.append(OperationStep(name=_rotation_of(secret), before={"rotated": credential.rotated}))
        if credential.next_login is None:
            draw = draw_login(cluster, secret, credential, operation.reason)
            if isinstance(draw, Blocked):
                return failed(str(draw))
            draws.append(draw)
    if not waiting:
        logins = [_with_login(secret.role, cluster.context.credentials[secret.role].username) for secret in secrets]
        replication = cluster.config.users.replication_username
        standbys = f". {STANDBYS_NEED_PASSWORD}" if any(secret.role == replication for secret in secrets) else ""
        skipped = "" if name else "".join(f". {sentence}" for sentence in _left_to_tenants(cluster))
        return succeeded(f"new passwords are in the Secrets: {', '.join(logins)}{standbys}{skipped}")
    message = f"setting new passwords in the database: {', '.join(waiting)}"
    return Progress(Phase.RUNNING, message, tuple(begun), tuple(draws))


def _with_login(role: str, login: str) -> str:
    return role if login == role else f"{role} as {login}"


def _rotation_of(secret: RoleSecret) -> str:
    return f"rotate {secret.role}"


def _scheduled(cluster: Cluster) -> list[RoleSecret]:
    return [secret for secret in cluster.role_secrets if rotation(cluster.context, secret) is not None]


def _left_to_tenants(cluster: Cluster) -> list[str]:
    """Return a sentence for each role that has rotation enabled, but is a tenant's login."""
    obstacles = ((secret.role, tenant_obstacle(cluster, secret)) for secret in _scheduled(cluster))
    return [f"Skipped {role}: {held.because}" for role, held in obstacles if held]


def _meant(cluster: Cluster, name: str) -> list[RoleSecret] | str:
    """Return the Secrets of the selected roles, or an error message."""
    if cluster.context.is_standby:
        return "a standby cluster has the roles and passwords of its source; rotate them there"
    if not name:
        secrets = [secret for secret in _scheduled(cluster) if not _obstacle(cluster, secret)]
        skipped = ". ".join(_left_to_tenants(cluster))
        return secrets or skipped or "no role of this cluster has rotation enabled; specify a role"
    secret = next((secret for secret in cluster.role_secrets if secret.role == name), None)
    if secret is None and (tenant := tenant_with(cluster.observed.resource, name)):
        fix = f"edit the key password of its Secret, or of the one in its passwordFrom. To find it: {tenant.lookup}"
        return f"{tenant.ownership}. To fix: {fix}"
    if secret is None:
        return f"there is no role {name} with a Secret"
    return _obstacle(cluster, secret) or [secret]


def _obstacle(cluster: Cluster, secret: RoleSecret) -> str:
    """Why the role cannot rotate; empty when it can."""
    role, credential = cluster.roles.roles.get(secret.role), cluster.context.credentials.get(secret.role)
    if held := tenant_obstacle(cluster, secret):
        return held.because
    if secret.origin is RoleOrigin.INFRASTRUCTURE:
        return f"the password of {secret.role} comes from the Secret that the configuration names; change it there"
    if role is None or "LOGIN" not in role.flags:
        return f"{secret.role} does not log in according to the manifest"
    if credential is None or not credential.stored:
        return f"the Secret of {secret.role} cannot be used"
    return controller_obstacle(cluster, secret)
