"""Reads the credentials of roles from their Secrets. An unusable Secret blocks only its own role."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from pgherd.desired.context import Credential, NextLogin
from pgherd.desired.databases.rotation import NEXT_PASSWORD, NEXT_USERNAME
from pgherd.desired.databases.secrets import RoleOrigin, RoleSecret
from pgherd.errors import Fault
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.observed import Observed
from pgherd.facts.secret import Secret
from pgherd.facts.secret_owner import claimed_by
from pgherd.plan.secrets.previous_secrets import PreviousSecrets
from pgherd.plan.secrets.secret_access import secret_fault
from pgjobs.keys import ROTATED


def credential(
    observed: Observed, role_secret: RoleSecret, draw: Callable[[], Secret], previous: PreviousSecrets
) -> Credential | Fault:
    """Return the content of a Secret that the cluster may use, or what is wrong with it.

    If the Secret does not exist, use the login from a previous Secret, then from the standby cluster's source, and
    finally a first password. Infrastructure roles are not handled here: their passwords come from the configuration.
    """
    unread = observed.unread_because("Secret", role_secret.namespace, role_secret.name)
    if unread:
        return secret_fault(
            observed,
            role_secret,
            f"cannot be read, so role {role_secret.role} is left as it is",
            f"allow it ({unread})",
        )
    secret = observed.child("Secret", role_secret.name, role_secret.namespace)
    if not isinstance(secret, SecretObject):
        known = _renamed(role_secret, previous) or _moved(observed, role_secret) or _of_source(observed, role_secret)
        return known or _first(observed, role_secret, draw)
    password = secret.data.get("password")
    if not password:
        fix = "set the password, or delete the Secret to generate a new one"
        return secret_fault(
            observed, role_secret, f"is missing or empty, so role {role_secret.role} is left as it is", fix, "password"
        )
    return _content(role_secret, secret, password)


def _first(observed: Observed, role_secret: RoleSecret, draw: Callable[[], Secret]) -> Credential | Fault:
    """Return the user's own password, or a generated one.

    The superuser does not wait for its source, because the secret store may need this database.
    """
    supplied = observed.named.passwords.get(role_secret.role)
    if isinstance(supplied, Fault) and role_secret.origin is not RoleOrigin.SYSTEM:
        return supplied
    password = supplied if isinstance(supplied, Secret) else draw()
    return Credential(username=role_secret.role, password=password, stored=False)


def _content(role_secret: RoleSecret, secret: SecretObject, password: Secret) -> Credential:
    username = secret.data.get("username")
    rotation = secret.data.get("nextRotation")
    return Credential(
        username=username.reveal() if username else role_secret.role,
        password=password,
        next_rotation=rotation.reveal() if rotation is not None else None,
        next_login=_next_login(secret),
        rotated=secret.metadata.annotations.get(ROTATED, ""),
        written=secret.metadata.data_written,
    )


def _renamed(role_secret: RoleSecret, previous: PreviousSecrets) -> Credential | None:
    """The login in the newest Secret that the role had under another name."""
    for secret in previous.get(role_secret.role, ()):
        if password := secret.data.get("password"):
            return replace(_content(role_secret, secret, password), stored=False)
    return None


def _moved(observed: Observed, role_secret: RoleSecret) -> Credential | None:
    """Return the login from the cluster's namespace if the role's Secret moves to another namespace.

    This includes a Secret that a user created.
    """
    previous = observed.child("Secret", role_secret.name)
    if role_secret.namespace == observed.key.namespace or not isinstance(previous, SecretObject):
        return None
    password, owner = previous.data.get("password"), claimed_by(previous)
    if not password or owner not in ("", str(observed.key)):
        return None
    return replace(_content(role_secret, previous, password), stored=False)


def _of_source(observed: Observed, role_secret: RoleSecret) -> Credential | None:
    """Return the login from the source's Secret. A standby cluster replicates its source's passwords."""
    secret = observed.source_cluster.secrets.get(role_secret.role)
    password = secret.data.get("password") if secret is not None else None
    if secret is None or not password:
        return None
    return Credential(username=_content(role_secret, secret, password).username, password=password, stored=False)


def _next_login(secret: SecretObject) -> NextLogin | None:
    username, password = secret.data.get(NEXT_USERNAME), secret.data.get(NEXT_PASSWORD)
    return NextLogin(username=username.reveal(), password=password) if username and password else None
