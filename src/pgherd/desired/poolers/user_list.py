"""The users that PgBouncer knows without asking the server, and the changes of them that need new pods.

Invariants:

* The version is written in the same request as the list, and before any pod template. So a change reaches the pods even
  if the operator stops in between.
* An unchanged list keeps its version, so neither an adoption nor an update of pgherd replaces a pod.
* An added or removed user needs no new pod. PgBouncer looks up unknown users, and the server refuses disabled ones.
"""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.desired.names import ServiceRole, pooler_auth_secret
from pgherd.desired.poolers.settings import pooler_user, unknown_users
from pgherd.facts.databases.user_lists import Version
from pgherd.facts.secret import Secret

VERSION_VARIABLE = "PGHERD_USER_LIST_VERSION"
"""Has the version in a sidecar, because the annotations of database pods change without new pods."""


def desired_passwords(ctx: Context) -> dict[str, Secret]:
    """Return the password of each user in the list, the pooler's own login first.

    :raises LookupError: the context lacks the credential of the pooler's role.
    """
    user = pooler_user(ctx)
    credential = ctx.credentials.get(user)
    if credential is None:
        raise LookupError(f"the context of {ctx.namespace}/{ctx.name} has no credential of role {user}")
    others = sorted(ctx.infrastructure_roles.keys() - {credential.username})
    return {credential.username: credential.password} | {
        name: ctx.infrastructure_roles[name].password for name in others
    }


def desired_version(ctx: Context, role: ServiceRole) -> Version:
    """Return the version that the list has after this pass."""
    present = ctx.user_lists.get(pooler_auth_secret(ctx, role))
    credential = ctx.credentials.get(pooler_user(ctx))
    if present is None:
        return Version()
    if credential is None or unknown_users(ctx):
        return present.version  # the list is not written

    if present.passwords is None:
        is_changed = is_lockout = not credential.stored
    else:
        listed = present.passwords
        changed = {user for user, password in desired_passwords(ctx).items() if listed.get(user, password) != password}
        is_changed = bool(changed) or credential.username not in listed
        is_lockout = credential.username in changed
    return Version(present.version.changes + is_changed, present.version.lockouts + is_lockout)
