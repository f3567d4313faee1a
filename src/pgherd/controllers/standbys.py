"""Finds the standby clusters that need a pass because their source stops or starts.

They store the source's position (:mod:`pgherd.plan.pair.source_position`), and must do so before anyone deletes
that source. A standby that does not stream has no change of its own that would start a pass.

The clusters of a pair also need one when the other changes its role or its slots, or is deleted.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.facts.run_state import RunState
from pgherd.facts.source import Partner
from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRESQLS
from pgherd.observe.partner import read_partner
from pgherd.observe.source_cluster import cached_run_state
from pgjobs.writer import record_in


class Standbys:
    def __init__(self) -> None:
        self._source_of: dict[Key, Key] = {}
        self._by_source: dict[Key, dict[Key, bool]] = {}
        """For each source, its standbys, and whether their last pass saw the position of a stop."""
        self._partner_of: dict[Key, Key] = {}
        self._by_partner: dict[Key, dict[Key, Partner]] = {}
        """For each cluster, those whose partner it is, and what their last pass saw of it."""

    def follow(self, observed: Observed, request_pass: Callable[[Key], object]) -> None:
        """Remember the source and the partner that this pass has found. A replaced source gets a pass too."""
        self.evict(observed.key)
        source = observed.source_cluster
        if source.uid and source.key != observed.key:
            self._source_of[observed.key] = source.key
            self._by_source.setdefault(source.key, {})[observed.key] = source.stopped_at is not None
            if (record := record_in(observed.dynamic)) is not None and record.replaces:
                request_pass(source.key)
        if (partner := observed.partner) is not None:
            self._partner_of[observed.key] = partner.key
            self._by_partner.setdefault(partner.key, {})[observed.key] = partner

    def affected_by(self, source: Key, caches: Caches, config: OperatorConfiguration) -> Iterator[Key]:
        """Yield the standbys and partners for which a change of this cluster's objects matters."""
        partners = self._by_partner.get(source, {})
        yield from (key for key, seen in partners.items() if read_partner(caches, key, source) != seen)
        standbys, resource = self._by_source.get(source), caches.get(POSTGRESQLS, *source)
        if not standbys:
            return
        is_running = resource is None or cached_run_state(caches, resource, config) is RunState.RUNNING
        yield from (standby for standby, saw_position in standbys.items() if saw_position or not is_running)

    def evict(self, key: Key) -> None:
        for links, groups in ((self._source_of, self._by_source), (self._partner_of, self._by_partner)):
            if (other := links.pop(key, None)) is not None:
                del groups[other][key]
                if not groups[other]:
                    del groups[other]
