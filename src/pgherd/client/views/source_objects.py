"""Reads the objects of a standby cluster's source, which the operator has in its caches and a forecast has not."""

from __future__ import annotations

import contextlib

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.client.views.outside import Outside
from pgherd.errors import Forbidden, NotFound
from pgherd.facts.observed import Observed
from pgherd.facts.services import Service
from pgherd.kube.caches import Caches
from pgherd.kube.client import Selection
from pgherd.kube.resources import POSTGRESQLS, SECRETS, SERVICES
from pgherd.observe.source_cluster import (
    READ_OF_SOURCE,
    followed_host,
    is_address,
    service_name,
    source_host,
    source_service,
)


async def fill_source(outside: Outside, caches: Caches, observed: Observed) -> bool:
    """Add the source to the caches. True if it is a Service that the operator sees too."""
    manifest = observed.manifest
    host = source_host(manifest, observed.patroni) if isinstance(manifest, Postgresql) else ""
    if not host:
        return False
    try:
        services = await _candidates(outside, caches.label, host)
        caches.fill(SERVICES, (one for one in services if outside.may_be_watched(one.metadata.namespace)))
        service = source_service(caches, host, observed.key.namespace)
        if service is not None:
            await _fill_cluster(outside, caches, service)
    except Forbidden as refusal:
        # A cluster that already follows this host has no step that depends on it, and the host may be no Service.
        if followed_host(observed.patroni) not in ("", host):
            outside.lacks(f"the source {host}", refusal)
        return False
    return service is not None


async def _candidates(outside: Outside, label: str, host: str) -> list[Service]:
    """List the clusters' Services in the namespace that ``host`` names. An address can be in any namespace."""
    session = outside.session
    if not is_address(host):
        name = service_name(host, session.namespace)
        return await session.kube.list(SERVICES, Selection(name.namespace, label)) if name is not None else []
    try:
        return await session.kube.list(SERVICES, Selection("", label))
    except Forbidden:
        return await session.kube.list(SERVICES, Selection(session.namespace, label))


async def _fill_cluster(outside: Outside, caches: Caches, service: Service) -> None:
    session, namespace = outside.session, service.metadata.namespace
    name = service.metadata.labels[caches.label]
    children = Selection(namespace, f"{caches.label}={name}")
    caches.fill(POSTGRESQLS, filter(None, [await session.kube.find(POSTGRESQLS.at(namespace, name))]))
    for kind in READ_OF_SOURCE:
        caches.fill(kind, await session.kube.list(kind, children))
    if namespace == session.namespace:
        with contextlib.suppress(Forbidden, NotFound):  # the forecast reports unreadable Secrets for the cluster itself
            caches.fill(SECRETS, await session.kube.list(SECRETS, children))
