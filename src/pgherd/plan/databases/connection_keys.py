"""Keeps the connection keys of existing Secrets current. No pod of the cluster reads them, so nothing restarts.

A new Secret is created with them, and a rotation publishes them together with the password.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.databases.connection_keys import key_changes
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.rotation import plan_rotation
from pgherd.plan.databases.secrets import plan_role_secrets
from pgherd.plan.steps import PatchObject, Step
from pgjobs.keys import APPLIED


def plan_connection_keys(cluster: Cluster) -> Iterator[PatchObject]:
    """Patch each Secret that no other concern writes in this pass, because two writes would conflict."""
    steps = list(_patches(cluster))
    if steps:
        others = (*plan_role_secrets(cluster), *plan_rotation(cluster))
        written = {other.subject for other in others if isinstance(other, Step)}
        yield from (step for step in steps if step.subject not in written)


def _patches(cluster: Cluster) -> Iterator[PatchObject]:
    for secret in cluster.role_secrets:
        live = cluster.observed.child("Secret", secret.name, secret.namespace)
        if not isinstance(live, SecretObject) or secret.role in cluster.context.unusable_secrets:
            continue
        # A Secret without the annotation is adopted first.
        if APPLIED not in live.metadata.annotations or not (password := live.data.get("password")):
            continue
        username = live.data["username"].reveal() if live.data.get("username") else secret.role
        if changes := key_changes(cluster.context, secret, live, username, password):
            yield PatchObject(
                reason=f"missing or outdated: {', '.join(changes)}",
                kind="Secret",
                namespace=secret.namespace,
                name=secret.name,
                patch={"data": changes},
                what="update the connection keys",
                resource_version=live.metadata.resource_version,
            )
