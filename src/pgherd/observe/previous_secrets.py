"""Finds role Secrets in the caches after their name template or namespace has changed."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.desired.databases.previous_secrets import by_role
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.names import secret_name
from pgherd.facts.key import Key
from pgherd.facts.secret_owner import claimed_by
from pgherd.facts.view import View, fields
from pgherd.facts.workloads import StatefulSet
from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRESQLS, SECRETS, STATEFUL_SETS


def claimed_elsewhere(caches: Caches, cluster: Key, context: Context) -> dict[str, View]:
    """Cached Secrets of this cluster in the namespaces that its roles name, by ``NAMESPACE/name``."""
    prefixes = (role.partition(".")[0] for role in context.postgresql.spec.users or {} if "." in role)
    namespaces = {*prefixes, *(secret.namespace for secret in role_secrets(context))} - {cluster.namespace}
    return {
        f"{namespace}/{secret.metadata.name}": secret
        for namespace in namespaces
        for secret in caches.children(SECRETS, Key(namespace, cluster.name))
        if claimed_by(secret) == str(cluster)
    }


def previous_names(caches: Caches, cluster: Key, context: Context) -> tuple[str, ...]:
    """Names of the Secrets when the StatefulSet was written, for an operator that may read Secrets and not list them.

    Two names in the pod template tell how all were formed: those of the superuser and of the replication user.
    """
    statefulset = caches.get(STATEFUL_SETS, cluster.namespace, cluster.name)
    if statefulset is None:
        return ()
    superuser, replication = (_login(statefulset, suffix) for suffix in ("SUPERUSER", "STANDBY"))
    for before, after in _splits(*superuser):
        if superuser[0] and before + replication[0] + after == replication[1]:
            roles = (secret.role.replace("_", "-") for secret in role_secrets(context))
            return tuple(before + role + after for role in roles)
    return ()


def _login(statefulset: StatefulSet, suffix: str) -> tuple[str, str]:
    """A role as its Secret's name spells it, and that name; both empty if the pod template has none."""
    spec: dict[str, Any] = fields(statefulset.spec.template).get("spec") or {}
    variables = {
        variable.get("name"): variable
        for container in spec.get("containers") or ()
        for variable in container.get("env") or ()
    }
    user = variables.get(f"PGUSER_{suffix}", {}).get("value") or ""
    source = variables.get(f"PGPASSWORD_{suffix}", {}).get("valueFrom") or {}
    return user.replace("_", "-"), (source.get("secretKeyRef") or {}).get("name") or ""


def _splits(role: str, name: str) -> Iterable[tuple[str, str]]:
    """Yield the prefix and suffix around each occurrence of ``role`` in ``name``."""
    return (
        (name[:start], name[start + len(role) :]) for start in range(len(name)) if role and name.startswith(role, start)
    )


def clone_secret(caches: Caches, manifest: Postgresql, context: Context) -> str:
    """Name of the Secret with which a clone reads its source, where the name template does not give it.

    That is a source that was deleted, or that another operator manages: no Secret of the new name will ever exist.
    """
    clone = manifest.spec.clone
    if clone is None or not clone.cluster or clone.timestamp:
        return ""
    source, user = Key(context.namespace, clone.cluster), context.config.users.replication_username
    if caches.get(SECRETS, source.namespace, secret_name(context, user, source.name)) is not None:
        return ""
    if caches.get(POSTGRESQLS, source.namespace, source.name) is not None:
        return ""
    previous = by_role(caches.children(SECRETS, source), (user,)).get(user)
    return previous[0].metadata.name if previous else ""
