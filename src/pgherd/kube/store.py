"""The cached objects of one kind, indexed by name and by cluster.

Invariant: the store holds the newest version of each object seen in any list, watch event or write response, so these
may arrive in any order. The only exception is a server that was restored from a backup: with ``rewound``, listed
objects replace the cached ones regardless of version.

Only the event loop changes a store. Other threads may get, iterate and read a cluster's objects. Each of these is
atomic.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from operator import attrgetter
from typing import Any, Generic, TypeVar

from pgherd.facts.key import Key
from pgherd.facts.objects.logins import LoginRequest
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.objects.tenants import DatabaseRequest
from pgherd.facts.objects.view import View
from pgherd.kube.resources import POSTGRESQLS, Resource
from pgherd.kube.significance import SIGNIFICANCE

V = TypeVar("V", bound=View)
Terms = Callable[[V], Iterable[str]]
_NAME = attrgetter("metadata.name", "metadata.namespace")


@dataclass(frozen=True, slots=True)
class Change:
    """An object was added (``old`` is None), modified, or deleted (``new`` is None).

    ``initial`` marks objects from the first list. ``clusters`` are those that the object belongs or belonged to. If
    both ``old`` and ``new`` are None, the kind has just become watchable, which affects all clusters.
    """

    resource: Resource[Any]
    old: View | None
    new: View | None
    clusters: tuple[Key, ...]
    initial: bool


class Store(Generic[V]):
    """``label`` is the key of the label that names an object's cluster (option ``cluster_name_label``)."""

    def __init__(self, resource: Resource[V], label: str) -> None:
        self.resource = resource
        self._label = label
        self._objects: dict[Key, V] = {}
        self._clusters: dict[Key, list[V]] = {}
        self._indexes: dict[Terms[V], dict[str, set[Key]]] = {}
        self._significant = SIGNIFICANCE.get(resource.kind)

    def __len__(self) -> int:
        return len(self._objects)

    def __iter__(self) -> Iterator[V]:
        return iter(list(self._objects.values()))

    def get(self, namespace: str, name: str) -> V | None:
        """The object of that name."""
        return self._objects.get(Key(namespace, name))

    def version(self, key: Key) -> int:
        """Return the cached resource version, or 0 if the object is unknown."""
        stored = self._objects.get(key)
        return stored.metadata.version if stored is not None else 0

    def keys(self, namespace: str = "") -> set[Key]:
        """Names of all objects, or of those in one namespace."""
        return {key for key in self._objects if not namespace or key.namespace == namespace}

    def of_cluster(self, cluster: Key) -> list[V]:
        """Objects of one cluster, ordered by name."""
        return list(self._clusters.get(cluster, ()))

    def find(self, terms: Terms[V], term: str) -> list[V]:
        """Return the objects for which the function ``terms`` yields this term. Its first use builds an index."""
        if terms not in self._indexes:
            self._indexes[terms] = {}
            for view in self._objects.values():
                _index(self._indexes[terms], view.key, (), terms(view))
        return [self._objects[key] for key in sorted(self._indexes[terms].get(term, ()))]

    def cluster_of(self, view: V) -> Key | None:
        """Return the object's cluster: from the spec of a request, else from the label, else from the owner."""
        metadata = view.metadata
        if self.resource is POSTGRESQLS:
            return Key(metadata.namespace, metadata.name)
        if isinstance(view, PostgresOperation):
            return Key(metadata.namespace, view.spec.cluster) if view.spec.cluster else None
        if isinstance(view, DatabaseRequest):
            return view.cluster
        if isinstance(view, LoginRequest):
            return view.cluster_and_verifier[0] if view.cluster_and_verifier else None
        name = metadata.labels.get(self._label)
        if not name:
            owner = metadata.owner(POSTGRESQLS.kind)
            name = owner.name if owner else ""
        return Key(metadata.namespace, name) if name else None

    def put(self, view: V, *, initial: bool = False, rewound: bool = False) -> Change | None:
        """Store an object. Return None if it is not newer or the change is insignificant."""
        key = view.key
        old = self._objects.get(key)
        if old is not None:
            if not rewound and view.metadata.version <= old.metadata.version:
                return None
            if view == old:
                return None
        self._objects[key] = view
        for terms, index in self._indexes.items():
            _index(index, key, terms(old) if old is not None else (), terms(view))
        before = self.cluster_of(old) if old is not None else None
        after = self.cluster_of(view)
        if before != after:
            self._leave(before, view)
        self._enter(after, view)
        if old is not None and before == after and self._significant and not self._significant(old, view):
            return None
        return Change(self.resource, old, view, _distinct(before, after), initial)

    def drop(self, key: Key, version: int, *, rewound: bool = False) -> Change | None:
        """Remove an object that no longer existed at ``version``, unless the cached one is newer."""
        old = self._objects.get(key)
        if old is None or (not rewound and old.metadata.version > version):
            return None
        del self._objects[key]
        for terms, index in self._indexes.items():
            _index(index, key, terms(old), ())
        cluster = self.cluster_of(old)
        self._leave(cluster, old)
        return Change(self.resource, old, None, _distinct(cluster), False)

    def _enter(self, cluster: Key | None, view: V) -> None:
        """Add the object to its cluster, or replace its previous version there."""
        if cluster is not None:
            members = self._clusters.setdefault(cluster, [])
            place = bisect_left(members, _NAME(view), key=_NAME)
            is_known = place < len(members) and _NAME(members[place]) == _NAME(view)
            members[place : place + is_known] = [view]

    def _leave(self, cluster: Key | None, view: V) -> None:
        if cluster is None:
            return
        members = self._clusters[cluster]
        del members[bisect_left(members, _NAME(view), key=_NAME)]
        if not members:
            del self._clusters[cluster]


def _index(index: dict[str, set[Key]], key: Key, before: Iterable[str], after: Iterable[str]) -> None:
    for term in set(before):
        index[term].remove(key)
        if not index[term]:
            del index[term]
    for term in after:
        index.setdefault(term, set()).add(key)


def _distinct(*clusters: Key | None) -> tuple[Key, ...]:
    return tuple(dict.fromkeys(cluster for cluster in clusters if cluster is not None))
