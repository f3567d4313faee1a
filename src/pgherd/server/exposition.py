"""Streams the metrics in the Prometheus text format.

Nothing is kept between scrapes, so a deleted cluster has no series. 1,000 clusters have about 14,000 series, which take
a tenth of a second to render. Rendering therefore yields after every :data:`AT_ONCE` series and holds one family at a
time. Only the leader exports cluster series, so that they are not counted twice.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Iterator
from dataclasses import dataclass, field

from prometheus_client import PROCESS_COLLECTOR, Metric, generate_latest
from prometheus_client.registry import Collector

from pgherd.controllers.live_configuration import LiveConfiguration
from pgherd.controllers.postgresql import Controller
from pgherd.kube.lease_guard import LeaseGuard
from pgherd.server.cluster_metrics import cluster_families
from pgherd.server.cluster_readings import read_clusters
from pgherd.server.deleted_namespaces import DeletedNamespaces
from pgherd.server.health import Health
from pgherd.server.operator_metrics import cache_families, loop_families, own_families, queue_families

AT_ONCE = 500
"""Series that are rendered in one go: a few milliseconds."""


@dataclass(frozen=True)
class Exposition:
    """``requests``: to the API server, by (method, status), 0 for no answer."""

    controller: Controller = field(repr=False)
    configuration: LiveConfiguration = field(repr=False)
    guard: LeaseGuard
    health: Health
    requests: Counter[tuple[str, int]]
    namespaces: DeletedNamespaces

    async def texts(self) -> AsyncIterator[bytes]:
        """Render the metrics in Prometheus' text format."""
        for family in self._operator():
            for piece in pieces(family):
                yield piece
        await asyncio.sleep(0)
        # With incomplete caches, the missing clusters would look deleted, and their alerts would resolve.
        if self.guard.holds and not self.health.why_unready():
            readings = await read_clusters(self.controller, self.namespaces)
            for family in cluster_families(readings):
                for piece in pieces(family):
                    yield piece
                    await asyncio.sleep(0)

    def _operator(self) -> Iterator[Metric]:
        yield from own_families(self.configuration, leads=self.guard.holds)
        yield from queue_families(self.controller.queue, leads=self.guard.holds)
        yield from loop_families(self.controller, self.requests)
        yield from cache_families(self.controller.observer.caches, self.health)
        yield from PROCESS_COLLECTOR.collect()


class _SingleCollector(Collector):
    """Adapts one metric family to the registry interface."""

    def __init__(self, family: Metric) -> None:
        self._family = family

    def collect(self) -> Iterable[Metric]:
        return (self._family,)


def pieces(family: Metric) -> Iterator[bytes]:
    """The text of a family, which begins with its two lines of description, in pieces of :data:`AT_ONCE` series."""
    for start in range(0, max(len(family.samples), 1), AT_ONCE):
        part = Metric(family.name, family.documentation, family.type)
        part.samples = family.samples[start : start + AT_ONCE]
        text = generate_latest(_SingleCollector(part))
        yield text if start == 0 else text.split(b"\n", 2)[2]
