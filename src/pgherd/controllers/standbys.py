"""Finds the standby clusters that need a pass because their source stops or starts.

They store the source's position (:mod:`pgherd.plan.leadership.source_position`), and must do so before anyone deletes
that source. A standby that does not stream has no change of its own that would start a pass.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.facts.run_state import RunState
from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRESQLS
from pgherd.observe.source_cluster import cached_run_state


class Standbys:
    def __init__(self) -> None:
        self._source_of: dict[Key, Key] = {}
        self._by_source: dict[Key, dict[Key, bool]] = {}
        """For each source, its standbys, and whether their last pass saw the position of a stop."""

    def follow(self, observed: Observed) -> None:
        """Remember the source that this pass has found."""
        self.evict(observed.key)
        source = observed.source_cluster
        if source.uid and source.key != observed.key:
            self._source_of[observed.key] = source.key
            self._by_source.setdefault(source.key, {})[observed.key] = source.stopped_at is not None

    def affected_by(self, source: Key, caches: Caches, config: OperatorConfiguration) -> Iterator[Key]:
        """Yield the standbys for which a change of this cluster's objects matters."""
        standbys, resource = self._by_source.get(source), caches.get(POSTGRESQLS, *source)
        if not standbys:
            return
        is_running = resource is None or cached_run_state(caches, resource, config) is RunState.RUNNING
        yield from (standby for standby, saw_position in standbys.items() if saw_position or not is_running)

    def evict(self, key: Key) -> None:
        if (source := self._source_of.pop(key, None)) is not None:
            del self._by_source[source][key]
            if not self._by_source[source]:
                del self._by_source[source]
