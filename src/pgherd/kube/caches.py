"""The operator's caches, which :mod:`pgherd.observe` reads instead of querying the API server.

Wait for :meth:`Caches.synced` before the first reconcile: until then the caches are incomplete. A standby operator
keeps its caches running so that it can take over immediately.

A kind that the operator may not list or watch is not cached. :meth:`Caches.refusals` reports it, and
:mod:`pgherd.observe.children` fetches its objects for each observation.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import Any, NoReturn, TypeVar, cast

from pgherd.facts.key import Key
from pgherd.facts.objects.logins import SIGNER, LoginRequest
from pgherd.facts.objects.shared_objects import Node
from pgherd.facts.objects.teams import PostgresTeam
from pgherd.facts.objects.view import View
from pgherd.kube.client import Kube, Selection
from pgherd.kube.informer import Informer, Refusal, Timing
from pgherd.kube.optional import follow, log_refusals
from pgherd.kube.resources import (
    CHILDREN,
    FOLLOWED_ON_REQUEST,
    LOGIN_REQUESTS,
    NETWORK_POLICIES,
    NODES,
    OPTIONAL,
    OPTIONAL_CHILDREN,
    PODS,
    POSTGRES_OPERATIONS,
    POSTGRES_TEAMS,
    POSTGRESQLS,
    Ref,
    Resource,
)
from pgherd.kube.store import Change, Store

V = TypeVar("V", bound=View)
STEADY = Timing()
_LABELLED = (*CHILDREN, *OPTIONAL_CHILDREN, *FOLLOWED_ON_REQUEST)


@dataclass(frozen=True)
class Scope:
    """The objects to watch.

    Empty ``namespaces`` means all namespaces. ``resources`` without a store are ignored. ``children_label`` is a label
    key that children must have; if it is empty, all objects of their kinds are watched.
    """

    namespaces: tuple[str, ...] = ()
    resources: tuple[Resource[Any], ...] = (
        POSTGRESQLS,
        *CHILDREN,
        *OPTIONAL,
        *FOLLOWED_ON_REQUEST,
        NODES,
        LOGIN_REQUESTS,
    )
    children_label: str = ""

    def selections(self, resource: Resource[Any]) -> list[Selection]:
        """One selection per namespace, or one for everything."""
        if resource is LOGIN_REQUESTS:
            return [Selection(fields=f"spec.signerName={SIGNER}")]
        # Users create operations, which name the cluster in their spec and have no label. Any policy can select a pod.
        is_labelled = resource in _LABELLED and resource not in (POSTGRES_OPERATIONS, NETWORK_POLICIES)
        labels = self.children_label if is_labelled else ""
        namespaces = self.namespaces if self.namespaces and resource.namespaced else ("",)
        return [Selection(namespace, labels) for namespace in namespaces]


class Caches:
    """Stores by kind. ``label`` is the key of the label that names the cluster (option ``cluster_name_label``)."""

    def __init__(
        self, label: str = "cluster-name", resources: Iterable[Resource[Any]] = (POSTGRESQLS, *CHILDREN)
    ) -> None:
        self.label = label
        self.informers: list[Informer[Any]] = []
        self._started = asyncio.Event()
        self._stores: dict[str, Store[Any]] = {resource.kind: Store(resource, label) for resource in resources}

    def store(self, resource: Resource[V]) -> Store[V]:
        """The store of a kind; ``KeyError`` when the kind is not cached."""
        return cast("Store[V]", self._stores[resource.kind])

    @property
    def child_resources(self) -> tuple[Resource[Any], ...]:
        """Kinds of children that are cached."""
        return tuple(kind for kind in _LABELLED if kind.kind in self._stores)

    def has(self, resource: Resource[Any]) -> bool:
        """True if the kind has a store."""
        return resource.kind in self._stores

    def watches(self, resource: Resource[Any], namespace: str) -> bool:
        """True if the store follows this namespace, so that an object's absence from it means something."""
        return any(
            informer.synced.is_set() and informer.refusal is None
            for informer in self.informers
            if informer.store.resource is resource and informer.selection.namespace in ("", namespace)
        )

    def get(self, resource: Resource[V], namespace: str, name: str) -> V | None:
        """One object by name."""
        return self.store(resource).get(namespace, name)

    def children(self, resource: Resource[V], cluster: Key) -> list[V]:
        """Objects of this kind that belong to the cluster, ordered by name."""
        return self.store(resource).of_cluster(cluster)

    def clusters(self) -> list[Key]:
        """Return the keys of all cached ``postgresql`` resources."""
        return sorted(self.store(POSTGRESQLS).keys())

    def nodes(self) -> Iterable[Node]:
        """Return all nodes, or none if nodes are not watched."""
        return self.store(NODES) if NODES.kind in self._stores and NODES.kind not in self.refusals() else ()

    def node(self, name: str) -> Node | None:
        """Return one of :meth:`nodes`."""
        return self.get(NODES, "", name) if self.nodes() else None

    def postgres_teams(self) -> tuple[PostgresTeam, ...] | str:
        """Return all ``PostgresTeam`` objects (none if the CRD is missing), or the reason why they are unknown."""
        if POSTGRES_TEAMS.kind not in self._stores:
            return "PostgresTeam objects are not watched"
        refusal = self.refusals().get(POSTGRES_TEAMS.kind)
        if refusal is not None and not refusal.missing:
            return f"PostgresTeam objects cannot be read: {refusal.error}"
        return tuple(self.store(POSTGRES_TEAMS))

    def login_requests(self) -> Iterable[LoginRequest]:
        """Return all login requests, or none if they are not watched."""
        return self.store(LOGIN_REQUESTS) if LOGIN_REQUESTS.kind in self._stores else ()

    def refusals(self, namespace: str = "") -> dict[str, Refusal]:
        """Return, by kind, the reason why objects in this namespace cannot be watched."""
        return {
            informer.store.resource.kind: informer.refusal
            for informer in self.informers
            if informer.refusal is not None and informer.selection.namespace in ("", namespace)
        }

    def on_node(self, change: Change) -> list[Key]:
        """Clusters with a pod on the node that changed."""
        node = change.new or change.old
        pods = self.store(PODS) if node is not None and PODS.kind in self._stores else ()
        clusters = {
            self.store(PODS).cluster_of(pod) for pod in pods if node and pod.spec.node_name == node.metadata.name
        }
        return sorted(key for key in clusters if key is not None)

    def fill(self, resource: Resource[V], views: Iterable[V]) -> None:
        """Add listed objects, for a single observation without informers."""
        if resource.kind in self._stores:
            for view in views:
                self.store(resource).put(view)

    def absorb(self, resource: Resource[Any], view: Any) -> None:
        """Cache the response to our own write, so that no later observation shows the state before it.

        The change is reported now, because its watch event will be ignored as a duplicate.
        """
        for informer in self.informers:
            if informer.store.resource is resource and informer.follows(view):
                informer.absorb(view)

    def evict(self, ref: Ref[Any], uid: str) -> None:
        """Remove the object with this UID after the server has confirmed its deletion."""
        for informer in self.informers:
            if informer.store.resource is ref.resource:
                informer.evict(Key(ref.namespace, ref.name), uid)

    async def run(
        self,
        kube: Kube,
        on_change: Callable[[Change], None],
        scope: Scope | None = None,
        timing: Timing = STEADY,
    ) -> NoReturn:
        """Run all informers until cancelled. ``on_change`` is called synchronously and must be fast."""
        scope = scope or Scope(children_label=self.label)

        def notify(change: Change) -> None:
            followed = change.old is None and change.new is None
            concerns_all = followed or change.resource is POSTGRES_TEAMS
            policy = change.new or change.old if change.resource is NETWORK_POLICIES and not change.initial else None
            if concerns_all:
                change = replace(change, clusters=tuple(self.clusters()))
            elif policy is not None:
                neighbors = self.store(POSTGRESQLS).keys(policy.metadata.namespace)
                change = replace(change, clusters=tuple(sorted({*change.clusters, *neighbors})))
            on_change(change)

        self.informers[:] = [
            Informer(kube, self.store(resource), selection, notify, timing)
            for resource in scope.resources
            if resource.kind in self._stores
            for selection in scope.selections(resource)
        ]
        for informer in self.informers:
            if informer.store.resource is NODES:
                informer.consequence = (
                    "primaries are not moved off cordoned nodes. To fix: grant list and watch on nodes"
                )
            if informer.store.resource is NETWORK_POLICIES:
                informer.consequence = "Patroni's port of Spilo stays open. To fix: grant the chart's permissions"
            if informer.store.resource is LOGIN_REQUESTS:
                informer.consequence = (
                    "pgherd login does not work. To fix: grant list and watch on certificatesigningrequests"
                )
        self._started.set()
        async with asyncio.TaskGroup() as group:
            group.create_task(log_refusals(self.informers, 8 * timing.first_backoff), name="missing rights")
            for informer in self.informers:
                group.create_task(follow(kube, informer), name=f"informer {informer.store.resource}")
        raise AssertionError("informers end only by cancellation")

    async def synced(self) -> None:
        """Wait until each kind has been listed once, or is known to be refused."""
        await self._started.wait()
        for informer in self.informers:
            await informer.synced.wait()
