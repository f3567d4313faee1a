"""Reads the objects of a cluster's source and standbys, which the operator has in its caches and a forecast has not."""

from __future__ import annotations

from typing import Any

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.client.views.outside import Outside
from pgherd.errors import Forbidden
from pgherd.facts.key import Key
from pgherd.facts.members import MemberRole
from pgherd.facts.objects.services import Service
from pgherd.facts.observed import Observed
from pgherd.kube.caches import Caches
from pgherd.kube.client import Selection
from pgherd.kube.resources import POSTGRESQLS, SECRETS, SERVICES, Resource
from pgherd.observe.followers import candidates, is_about_to_start
from pgherd.observe.partner import partner_uid
from pgherd.observe.patroni_state import RESOURCES
from pgherd.observe.source_cluster import (
    READ_OF_SOURCE,
    followed_host,
    is_address,
    service_name,
    source_host,
    source_service,
)


async def fill_source(outside: Outside, caches: Caches, observed: Observed, *, has_secrets: bool) -> bool:
    """Add the source to the caches. True if it is a Service that the operator sees too.

    Without ``has_secrets``, the forecast already says that it could not read the Secrets of this namespace.
    """
    manifest = observed.manifest
    if not isinstance(manifest, Postgresql) or not (host := source_host(manifest, observed.patroni)):
        return False
    try:
        services = await _candidates(outside, caches.label, host)
        caches.fill(SERVICES, (one for one in services if outside.may_be_watched(one.metadata.namespace)))
        service = source_service(caches, host, observed.key.namespace)
        if service is not None:
            key = Key(service.metadata.namespace, service.metadata.labels[caches.label])
            await _fill_cluster(outside, caches, key, has_secrets=has_secrets)
    except Forbidden as refusal:
        # The host may be no Service, so the refusal matters only if a step depends on the source.
        if _needs_source(observed, manifest, host):
            outside.lacks(f"the source {host}", refusal)
        return False
    return service is not None


async def fill_followers(outside: Outside, caches: Caches, observed: Observed, config: OperatorConfiguration) -> bool:
    """Add the standbys of a cluster that is about to start again. True if it may have any."""
    if observed.resource is None or not observed.volumes.retained or not is_about_to_start(observed, config):
        return False
    try:
        for kind in RESOURCES:
            caches.fill(kind, await _states(outside, kind, caches.label))
        found = candidates(caches, observed.resource)
        for key in found:
            await _fill_cluster(outside, caches, key, has_secrets=False)
    except Forbidden as refusal:
        outside.lacks("its standby clusters", refusal)
        return False
    return bool(found)


async def fill_partner(outside: Outside, caches: Caches, observed: Observed) -> bool:
    """Add the other cluster of a pair. True if it is in this namespace."""
    if not (uid := partner_uid(observed)) or observed.partner is not None:
        return False
    try:
        for other in await outside.session.kube.list(POSTGRESQLS, Selection(observed.key.namespace)):
            if other.metadata.uid == uid:
                await _fill_cluster(outside, caches, other.key, has_secrets=False)
                return True
    except Forbidden as refusal:
        outside.lacks("the other cluster of its pair", refusal)
    return False


async def _states(outside: Outside, kind: Resource[Any], label: str) -> list[Any]:
    """List the objects that may have Patroni's state. A standby can be in any namespace."""
    session = outside.session
    try:
        views = await session.kube.list(kind, Selection("", label))
    except Forbidden as refusal:
        outside.lacks("standby clusters in other namespaces", refusal)
        views = await session.kube.list(kind, Selection(session.namespace, label))
    return [one for one in views if outside.may_be_watched(one.metadata.namespace)]


def _needs_source(observed: Observed, manifest: Postgresql, host: str) -> bool:
    """True if the cluster is to be promoted, or follows its source under another name than ``host``."""
    if manifest.spec.standby is None:
        leader = observed.leader.member if observed.leader is not None else None
        return leader is not None and leader.role is MemberRole.STANDBY_LEADER
    return followed_host(observed.patroni) not in ("", host)


async def _candidates(outside: Outside, label: str, host: str) -> list[Service]:
    """List the clusters' Services in the namespace that ``host`` names. An address can be in any namespace."""
    session = outside.session
    if not is_address(host):
        name = service_name(host, session.namespace)
        return await session.kube.list(SERVICES, Selection(name.namespace, label)) if name is not None else []
    try:
        return await session.kube.list(SERVICES, Selection("", label))
    except Forbidden:
        nearby = await session.kube.list(SERVICES, Selection(session.namespace, label))
        if not any(service.spec.cluster_ip == host for service in nearby):
            raise
        return nearby


async def _fill_cluster(outside: Outside, caches: Caches, key: Key, *, has_secrets: bool) -> None:
    session, (namespace, name) = outside.session, key
    children = Selection(namespace, f"{caches.label}={name}")
    resource = await session.kube.find(POSTGRESQLS.at(namespace, name))
    caches.fill(POSTGRESQLS, [resource] if resource is not None else [])
    for kind in READ_OF_SOURCE:
        caches.fill(kind, await session.kube.list(kind, children))
    if has_secrets and namespace == session.namespace:
        caches.fill(SECRETS, await session.kube.list(SECRETS, children))
