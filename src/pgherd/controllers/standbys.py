"""Finds the standby clusters that need a pass because their source hibernates or wakes.

They store the source's position (:mod:`pgherd.plan.leadership.hibernated_source`), and must do so before anyone deletes
that source. A standby that does not stream has no change of its own that would start a pass.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRESQLS


class Standbys:
    def __init__(self) -> None:
        self._source_of: dict[Key, Key] = {}
        self._by_source: dict[Key, dict[Key, bool]] = {}
        """For each source, its standbys, and whether their last pass saw the position of a hibernation."""

    def follow(self, observed: Observed) -> None:
        """Remember the source that this pass has found."""
        self.evict(observed.key)
        source = observed.source_cluster
        if source.uid and source.key != observed.key:
            self._source_of[observed.key] = source.key
            self._by_source.setdefault(source.key, {})[observed.key] = source.hibernated_at is not None

    def affected_by(self, source: Key, caches: Caches) -> Iterator[Key]:
        """Yield the standbys for which a change of this cluster's objects matters."""
        for standby, saw_position in self._by_source.get(source, {}).items():
            resource = caches.get(POSTGRESQLS, *source)
            if saw_position or (resource is not None and (resource.is_hibernated or resource.asks_for_no_members)):
                yield standby

    def evict(self, key: Key) -> None:
        if (source := self._source_of.pop(key, None)) is not None:
            del self._by_source[source][key]
            if not self._by_source[source]:
                del self._by_source[source]
