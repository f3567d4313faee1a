"""Reads the other namespaces that a manifest puts Secrets into: their consent, and clusters of the same name."""

from __future__ import annotations

from contextlib import suppress

from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import role_secrets
from pgherd.errors import Forbidden
from pgherd.facts.secret_owner import CONSENT, SENDERS, Recipient
from pgherd.facts.unknown import Unknown
from pgherd.kube.client import Kube
from pgherd.kube.resources import CONFIG_MAPS, POSTGRESQLS
from pgherd.lanes import computed


async def read_recipients(kube: Kube, context: Context) -> dict[str, Recipient]:
    """Return the recipients by namespace. The caches are not used, because they may not cover these namespaces."""
    namespaces = {secret.namespace for secret in await computed(role_secrets, context)} - {context.namespace}
    return {namespace: await _recipient(kube, namespace, context.name) for namespace in sorted(namespaces)}


async def _recipient(kube: Kube, namespace: str, cluster: str) -> Recipient:
    senders: str | Unknown | None
    try:
        consent = await kube.find(CONFIG_MAPS.at(namespace, CONSENT))
        senders = consent.data.get(SENDERS, "") if consent is not None else None
    except Forbidden as refusal:
        senders = Unknown(str(refusal))
    with suppress(Forbidden):  # the Secrets of a cluster that may not be read still name their owner
        return Recipient(senders, has_namesake=await kube.find(POSTGRESQLS.at(namespace, cluster)) is not None)
    return Recipient(senders)
