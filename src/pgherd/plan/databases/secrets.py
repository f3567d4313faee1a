"""Plans credential Secrets. An existing Secret is authoritative for its password.

pgherd creates missing Secrets, with passwords generated before planning, and updates only the metadata of existing ones
(spec lifecycle 4.4). The exceptions follow a source: infrastructure roles, and roles with ``passwordFrom``.

The Secrets that pods and poolers need to start are separate concerns. Any other Secret blocks only its own role, which
is created after it.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.databases.connection_keys import key_changes, with_connection_keys
from pgherd.desired.databases.secrets import (
    RoleOrigin,
    RoleSecret,
    desired_role_secret,
    encoded,
    encoded_secret,
)
from pgherd.desired.poolers.deployment import desired_pooler_auth_secret
from pgherd.desired.poolers.settings import sidecar_poolers, unknown_users
from pgherd.errors import Fault
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.fingerprint import same_data
from pgherd.facts.objects.view import View
from pgherd.plan.apply import MISSING, plan_apply
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.rotation_steps import CopyPassword
from pgherd.plan.plan import Blocked
from pgherd.plan.secrets.secret_access import controller_of
from pgherd.plan.steps import CreateSecret, Manifest, PatchObject, Step
from pgjobs.keys import REPLACED_BY

_CHOSEN_BY_PEOPLE = (RoleOrigin.MANIFEST, RoleOrigin.INFRASTRUCTURE)
_OF_ANOTHER_CONCERN = (RoleOrigin.SYSTEM, RoleOrigin.POOLER)


def plan_pod_secrets(cluster: Cluster) -> Iterator[Step]:
    """Create the missing Secrets that database pods need to start."""
    return _created(cluster, RoleOrigin.SYSTEM)


def plan_pooler_secret(cluster: Cluster) -> Iterator[Step]:
    """Create the Secret of the pooler's role if it is missing."""
    if not sidecar_poolers(cluster.context):
        yield from _created(cluster, RoleOrigin.POOLER)


def plan_sidecar_users(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Plan the role Secret and the user lists that PgBouncer sidecars need to start."""
    ctx = cluster.context
    if sidecar_poolers(ctx):
        yield from _created(cluster, RoleOrigin.POOLER)
    for role in sidecar_poolers(ctx):
        if reason := unknown_users(ctx):
            yield Blocked(f"the user list of PgBouncer in the database pods ({role.value})", reason)
        else:
            yield from plan_apply(cluster, desired_pooler_auth_secret(ctx, role))


def plan_role_secrets(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Create the Secrets of all other roles, and update the labels and annotations of every Secret.

    A role with an invalid name or flags gets no Secret, because its name may be invalid for a Secret too.
    """
    roles = cluster.roles.roles
    for secret in cluster.role_secrets:
        if secret.origin in _CHOSEN_BY_PEOPLE and secret.role not in roles:
            continue
        # Two writes to one Secret would conflict, so a new password waits for the next pass.
        for step in tuple(_plan_secret(cluster, secret)) or _copy_password(cluster, secret):
            if not (isinstance(step, CreateSecret) and secret.origin in _OF_ANOTHER_CONCERN):
                yield step
        yield from _update_previous(cluster, secret)


def _created(cluster: Cluster, origin: RoleOrigin) -> Iterator[Step]:
    for secret in cluster.role_secrets:
        if secret.origin is origin and cluster.observed.child("Secret", secret.name, secret.namespace) is None:
            yield from (step for step in _plan_secret(cluster, secret) if isinstance(step, CreateSecret))


def _plan_secret(cluster: Cluster, secret: RoleSecret) -> Iterator[Step]:
    """Create or update one Secret. An unusable Secret is left alone and reported with its role."""
    if secret.role in cluster.context.unusable_secrets:
        return
    manifest = desired_role_secret(cluster.context, secret)
    if is_mirror(cluster.context, secret):
        yield from plan_apply(cluster, manifest)
    elif cluster.live(manifest) is None:
        yield CreateSecret(reason=MISSING, manifest=with_connection_keys(cluster.context, secret, manifest))
    else:
        yield from plan_apply(cluster, without_content(manifest))


def _copy_password(cluster: Cluster, secret: RoleSecret) -> Iterator[Step | Blocked]:
    """Follow the role's ``passwordFrom``. A rotation that has begun ends first."""
    ctx, role = cluster.context, secret.role
    supplied, login = cluster.observed.named.passwords.get(role), ctx.credentials.get(role)
    live = cluster.observed.child("Secret", secret.name, secret.namespace)
    if supplied is None or login is None or login.next_login or not isinstance(live, SecretObject):
        return
    if (login.username, login.password) == (role, supplied):
        return
    field = f"spec.userOptions.{role}.passwordFrom"
    if isinstance(supplied, Fault):
        yield Blocked(field, f"{supplied.problem}, so the role keeps its password; {supplied.fix}")
    elif live.immutable or role in ctx.secret_controllers:
        yield Blocked(field, f"Secret {secret.name} is immutable or has another controller; remove it or the field")
    else:
        data = {"username": encoded(role), "password": encoded_secret(supplied)}
        yield CopyPassword(
            reason=f"{field} has another password",
            kind="Secret",
            namespace=secret.namespace,
            name=secret.name,
            patch={"data": {**data, **key_changes(ctx, secret, live, role, supplied)}},
            what="copy the password",
            resource_version=live.metadata.resource_version,
            role=role,
        )


def is_mirror(ctx: Context, secret: RoleSecret) -> bool:
    """True if pgherd also reconciles the content of the Secret."""
    return secret.origin is RoleOrigin.INFRASTRUCTURE and secret.role not in ctx.secret_controllers


def _update_previous(cluster: Cluster, secret: RoleSecret) -> Iterator[Step]:
    """Give the role's login to the Secrets that it had under other names, which applications may still read."""
    present = cluster.observed.child("Secret", secret.name, secret.namespace)
    login = cluster.context.credentials.get(secret.role)
    if present is None or login is None:
        return
    if REPLACED_BY in present.metadata.annotations:
        yield _patch(present, {"metadata": {"annotations": {REPLACED_BY: None}}}, "its name is in use again", "unmark")
    for previous in cluster.previous_secrets.get(secret.role, ()):
        if controller_of(previous, cluster.observed):
            continue
        data = {"username": encoded(login.username), "password": encoded_secret(login.password)}
        marked = previous.metadata.annotations.get(REPLACED_BY) == secret.name
        if not marked or not same_data(previous.data, {"data": data}):
            keys = key_changes(cluster.context, secret, previous, login.username, login.password)
            kept = {key: value for key, value in keys.items() if key in previous.data}
            patch = {"metadata": {"annotations": {REPLACED_BY: secret.name}}, "data": {**data, **kept}}
            yield _patch(previous, patch, f"{secret.name} replaced it", "copy the current login")


def _patch(secret: View, patch: Manifest, reason: str, what: str) -> PatchObject:
    """Patch instead of apply, so that a later apply of labels and annotations does not remove the content."""
    return PatchObject(
        reason=reason,
        kind="Secret",
        namespace=secret.metadata.namespace,
        name=secret.metadata.name,
        patch=patch,
        what=what,
        resource_version=secret.metadata.resource_version,
    )


def without_content(manifest: Manifest) -> Manifest:
    """Return the part of a Secret that pgherd reconciles after creation."""
    return {key: value for key, value in manifest.items() if key not in ("data", "stringData", "type", "immutable")}
