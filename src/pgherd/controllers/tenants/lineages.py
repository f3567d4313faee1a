"""Remembers the lineage of every cluster, and whose rounds depend on those of others.

A cluster without a pass has no lineage, and counts as unknown. So a new operator releases nothing too early.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from pgherd.desired.tenants.pair import Lineage, Pair, lineage_of
from pgherd.facts.key import Key
from pgherd.planning.passes import PlannedPass


@dataclass(frozen=True)
class Lineages:
    _known: dict[Key, Lineage] = field(default_factory=dict, repr=False)
    _unserved: dict[Key, frozenset[Key]] = field(default_factory=dict, repr=False)
    """For each cluster, the objects that name it or have a record there, and that it does not serve."""

    def follow(self, planned: PlannedPass) -> Iterable[Key]:
        """Take over the result of a pass. Return the clusters that need a round because of it."""
        observed, context = planned.observed, planned.context
        if context is None or observed.resource is None:
            return self.put(observed.key, None)
        return self.put(observed.key, lineage_of(observed, context, observed.resource.metadata.uid))

    def put(self, cluster: Key, lineage: Lineage | None) -> Iterable[Key]:
        """Store or forget a lineage. Return the clusters that need a round because of it."""
        before = self._known.pop(cluster, None)
        if lineage is not None:
            self._known[cluster] = lineage
        return tuple(self._unserved) if lineage != before else ()

    def pair(self, cluster: Key, is_current: Callable[[Lineage], bool]) -> Pair:
        """Return a snapshot, which a round can use in another thread."""
        return Pair(cluster, {key: lineage for key, lineage in self._known.items() if is_current(lineage)})

    def note_unserved(self, cluster: Key, requests: Iterable[Key]) -> bool:
        """Replace the objects that a cluster does not serve. Return True if one of them is new."""
        before, now = self._unserved.pop(cluster, frozenset()), frozenset(requests)
        if now:
            self._unserved[cluster] = now
        return not now <= before

    def concerned_with(self, request: Key) -> Iterable[Key]:
        """Return the clusters that have the object's record, but that it may not name."""
        return [cluster for cluster, requests in self._unserved.items() if request in requests]
