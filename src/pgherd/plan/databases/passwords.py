"""Keeps the superuser and replication passwords consistent between the Secrets, the database and the pods.

Invariant: the Secret is authoritative and is never overwritten. If the superuser's Secret was lost or edited, the
operator cannot log in. It then sets the password through the socket in the primary's pod (spec lifecycle W-22).

A pod reads its passwords only at start. After a change, a disconnected replica could not reconnect, and a promoted pod
would restore the old password. Every pod started before the change therefore gets the rolling update flag. For a change
by SQL, the flag is set first, so a crash in between is safe. Pods are recreated only after the change, because a new
pod could not replicate from a primary that rejects the new password.

A pod that was created after the Secret's last change already has the right password. Then only the database differs, as
on kept volumes, after a restore or after ``ALTER ROLE``, and the pod keeps running.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from pgherd.desired.databases.secrets import RoleOrigin
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.instances import Instance
from pgherd.plan.annotate import annotate_member
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import SetSuperuserPassword, Step, Wait
from pgjobs.keys import ROLLING_UPDATE_FLAG, ROLLING_UPDATE_REASON

RECHECK = 10.0


def plan_login(cluster: Cluster, method: str) -> Iterator[Step]:
    """Reset the superuser's password after the database rejected it."""
    leader, context = cluster.observed.leader, cluster.context
    name = context.config.users.super_username
    credential = context.credentials.get(name)
    # After a rotation the Secret names a role of its own, which may not exist at all.
    if leader is not None and credential is not None and credential.username == name:
        yield SetSuperuserPassword(
            reason="the database refuses the password in its Secret, which was lost or changed",
            namespace=cluster.observed.key.namespace,
            pod=leader.name,
            uid=leader.uid,
            role=name,
            password=credential.password,
            method=method,
        )
        yield from _flags(cluster, [name])
    yield Wait(reason="roles and databases are read when the superuser can log in", seconds=RECHECK)


def outdated_pods(cluster: Cluster) -> Iterator[Step]:
    """Flag the pods that were started with an outdated password."""
    return _flags(cluster, changed_logins(cluster))


def changed_logins(cluster: Cluster) -> list[str]:
    """Return the pod login roles whose passwords are known to differ between Secret and database.

    A role that is being rotated always counts, because a new pod would read its old password.
    """
    catalogs, credentials = cluster.observed.catalogs, cluster.context.credentials
    existing = catalogs.roles if isinstance(catalogs, Catalogs) else {}
    logins = [role for role in cluster.roles.roles.values() if role.origin is RoleOrigin.SYSTEM]
    rotating = [role for role in logins if role.name in credentials and credentials[role.name].next_login is not None]
    differing = [
        role
        for role in logins
        if role.password is not None and role.name in existing and not existing[role.name].password_fits
    ]
    return list(dict.fromkeys(role.name for role in rotating + differing))


def _has_password(cluster: Cluster, instance: Instance, role: str) -> bool:
    """Return True if the pod is known to have read the role's current password."""
    credential, pod = cluster.context.credentials.get(role), cluster.observed.child("Pod", instance.name)
    if credential is None or credential.next_login is not None or not credential.written or pod is None:
        return False
    # Times have whole seconds. A pod reads the Secret when its container starts, which is later than its creation.
    return credential.written <= (pod.metadata.creation_timestamp or "")


def _flags(cluster: Cluster, roles: Sequence[str]) -> Iterator[Step]:
    for instance in cluster.observed.instances:
        role = next((role for role in roles if not _has_password(cluster, instance, role)), "")
        if role and not instance.flagged and not instance.terminating:
            reason = f"it was started with another password of role {role}"
            marks = {ROLLING_UPDATE_FLAG: "true", ROLLING_UPDATE_REASON: reason}
            yield annotate_member(cluster.observed, instance, marks, reason, "ask for a rolling update")
