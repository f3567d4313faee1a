"""Finds role Secrets in the caches after their name template or namespace has changed."""

from __future__ import annotations

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.desired.databases.previous_secrets import by_role, form_in_template, name_in
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.names import secret_name
from pgherd.facts.key import Key
from pgherd.facts.objects.view import View
from pgherd.facts.secret_owner import claimed_by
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
    form = form_in_template(statefulset) if statefulset is not None else ""
    return tuple(name_in(form, secret.role) for secret in role_secrets(context) if form)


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
