"""Reads a cluster's objects from the caches, or from the API server for kinds that are not cached.

Permissions vary by installation. The Zalando role, for example, can get Services but not list them (spec deployment
2.4). An uncached kind is listed for this cluster or fetched by its possible names. If that is also forbidden, the kind
is reported as unread, never as empty.
"""

from __future__ import annotations

import asyncio
from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.errors import Forbidden, NotFound
from pgherd.facts.key import Key
from pgherd.facts.objects.view import View
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube, Selection
from pgherd.kube.resources import (
    FOLLOWED_ON_REQUEST,
    NETWORK_POLICIES,
    OPTIONAL_CHILDREN,
    POSTGRES_OPERATIONS,
    Resource,
)

AT_ONCE = 8
"""Requests in flight for one cluster. Those of other clusters wait behind them for the rate limit."""


@dataclass(frozen=True)
class Children:
    """``by_kind`` maps each installed kind to its objects by name. ``unread`` maps a kind to its read error."""

    by_kind: dict[str, dict[str, View]] = field(default_factory=dict)
    unread: dict[str, str] = field(default_factory=dict)


def on_request(config: OperatorConfiguration) -> tuple[Resource[Any], ...]:
    """Kinds that are children because the configuration asks for them."""
    return (NETWORK_POLICIES,) if config.kubernetes.enable_network_policies is not None else ()


async def read_children(
    caches: Caches,
    kube: Kube,
    cluster: Key,
    names: Mapping[str, Iterable[str]],
    requested: Container[Resource[Any]] = (),
) -> Children:
    """Read all children. Errors other than refusals propagate.

    ``names`` lists their possible names by kind. ``requested`` is the result of :func:`on_request`.
    """
    children, refusals = Children(), caches.refusals(cluster.namespace)
    for resource in caches.child_resources:
        if resource in FOLLOWED_ON_REQUEST and resource not in requested:
            continue
        kind = resource.kind
        refusal = refusals.get(kind)
        if refusal is None:
            views: Iterable[View] = caches.children(resource, cluster)
        elif resource is POSTGRES_OPERATIONS and not refusal.missing:
            try:
                views = await _operations(caches, kube, cluster)
            except Forbidden as error:
                children.unread[kind] = str(error)
                continue
            except NotFound:
                continue
        elif resource in OPTIONAL_CHILDREN and (refusal.missing or not names.get(kind)):
            continue
        else:
            try:
                if refusal.listable:
                    selection = Selection(cluster.namespace, f"{caches.label}={cluster.name}")
                    views = await kube.list(resource, selection)
                elif kind in names:
                    views = await _by_name(caches, kube, resource, cluster, names[kind])
                else:
                    raise refusal.error
            except (Forbidden, NotFound) as error:
                children.unread[kind] = str(error)
                views = ()
                if resource in OPTIONAL_CHILDREN:
                    continue
        children.by_kind[kind] = {view.metadata.name: view for view in views}
    return children


async def _operations(caches: Caches, kube: Kube, cluster: Key) -> list[View]:
    """List operations directly, in case the permission was granted since.

    Missing a running operation could restart members in the middle of it. Raises Forbidden or NotFound.
    """
    operations = await kube.list(POSTGRES_OPERATIONS, Selection(cluster.namespace))
    belongs = caches.store(POSTGRES_OPERATIONS).cluster_of
    return [operation for operation in operations if belongs(operation) == cluster]


async def _by_name(
    caches: Caches, kube: Kube, resource: Resource[Any], cluster: Key, names: Iterable[str]
) -> list[View]:
    """Fetch objects by name, ignoring those that belong to another cluster."""
    refs = [resource.at(cluster.namespace, name) for name in dict.fromkeys(names)]
    views: list[View | None] = []
    for start in range(0, len(refs), AT_ONCE):
        views += await asyncio.gather(*(kube.find(ref) for ref in refs[start : start + AT_ONCE]))
    belongs = caches.store(resource).cluster_of
    return [view for view in views if view is not None and belongs(view) == cluster]
