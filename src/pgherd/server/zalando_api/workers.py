"""Emulates the Zalando operator's workers, each of which is idle when all its clusters are done.

Invariant: ``"idle"`` means that every earlier change has completed, or has failed with the reason in the status (spec
lifecycle part 10, point 1). Clients wait for this. So it is reported only if a fresh list shows no cluster newer than
the cache, and no event arrives for :data:`QUIET` afterwards.

A cluster without progress for ``resource_check_timeout`` counts as done, as in the Zalando operator, so that clients do
not wait forever.

Passes are not tied to threads. A cluster's worker number is a hash of its name, the same in every process.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple
from zlib import crc32

import msgspec

from pgherd.controllers.postgresql import Controller
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource, read_status
from pgherd.facts.redaction import redacted
from pgherd.kube.client import Kube
from pgherd.kube.queue import Priority, Waiting
from pgherd.kube.resources import POSTGRESQLS, Resource
from pgherd.lanes import computed
from pgherd.observe.manifest import as_object
from pgherd.server.zalando_api.times import rfc3339

QUIET = 0.5
"""Seconds: twice as long as an informer lets events gather."""
IDLE = "idle"


class _ObjectMetadata(msgspec.Struct, rename="camel"):
    name: str = ""
    namespace: str = ""
    resource_version: str = "0"


class _ObjectVersion(msgspec.Struct):
    metadata: _ObjectMetadata


_VERSIONS = Resource(POSTGRESQLS.group, POSTGRESQLS.version, POSTGRESQLS.plural, POSTGRESQLS.kind, _ObjectVersion)


class Work(NamedTuple):
    """An unfinished cluster. ``since`` is a Unix timestamp."""

    cluster: Key
    since: float


@dataclass(frozen=True)
class Workers:
    """``count`` is the option ``workers`` of the start."""

    controller: Controller
    kube: Kube
    count: int

    def of(self, cluster: Key) -> int:
        """Return the number of the worker that handles a cluster."""
        return crc32(str(cluster).encode()) % self.count

    async def statuses(self) -> dict[str, Any]:
        """Number → ``"idle"``, or what the worker does."""
        statuses: dict[str, Any] = {str(number): IDLE for number in range(self.count)}
        for item in reversed(await self._certain_work(self._work)):
            statuses[str(self.of(item.cluster))] = self._status(item)
        return statuses

    async def status(self, number: int) -> Any:
        """Return the status of one worker."""
        work = await self._certain_work(lambda: [item for item in self._work() if self.of(item.cluster) == number])
        return next((self._status(item) for item in work if self.of(item.cluster) == number), IDLE)

    async def _certain_work(self, work: Callable[[], list[Work]]) -> list[Work]:
        """Return the outstanding work. The result is empty only if no change can be in transit."""
        if now := work():
            return now
        if unheard := [Work(key, time.time()) async for key in self._unheard()]:
            return unheard
        # Let events that were already received reach the queue.
        await asyncio.sleep(QUIET)
        return work()

    def _status(self, work: Work) -> dict[str, Any]:
        return {
            "CurrentCluster": {"Namespace": work.cluster.namespace, "Name": work.cluster.name},
            "CurrentProcess": self.process(work.cluster, work.since),
        }

    async def queues(self) -> dict[str, Any]:
        """Number → the clusters that wait for the worker."""
        queues: dict[str, Any] = {str(number): {"Keys": [], "List": []} for number in range(self.count)}
        for waiting in self.controller.queue.waiting:
            event, queue = await computed(self._event, waiting), queues[str(self.of(waiting.key))]
            queue["Keys"].append(f"{event['EventType']}-{event['UID']}")
            queue["List"].append(event)
        return queues

    def queue_sizes(self) -> dict[str, int]:
        """Number → how many clusters wait for the worker."""
        sizes = {str(number): 0 for number in range(self.count)}
        for waiting in self.controller.queue.waiting:
            sizes[str(self.of(waiting.key))] += 1
        return sizes

    def process(self, cluster: Key, since: float | None = None) -> Mapping[str, Any]:
        """Describe the current work on a cluster. The name is empty if there is none."""
        if since is None:
            since = next((work.since for work in self._work() if work.cluster == cluster), None)
        if since is None:
            return {"Name": "", "StartTime": "0001-01-01T00:00:00Z"}
        return {"Name": _process_name(self._resource(cluster)), "StartTime": rfc3339(since)}

    def _work(self) -> list[Work]:
        """List the unfinished clusters, those with a running pass first."""
        controller = self.controller
        patience = controller.configuration().timeouts.resource_check_timeout.total_seconds()
        present, now = controller.queue.present, time.time()
        begun = {key: controller.unfinished.since(key, patience) for key in {*present, *controller.unfinished.notes}}
        work = [Work(key, since or now) for key, since in begun.items() if since is not None or key in present]
        return sorted(work, key=lambda item: (not controller.queue.is_busy(item.cluster), item))

    async def _unheard(self) -> AsyncIterator[Key]:
        """Yield the clusters that are missing or outdated in the cache."""
        caches = self.controller.observer.caches
        store = caches.store(POSTGRESQLS)
        for informer in caches.informers:
            if informer.store is store:
                async for page in self.kube.pages(_VERSIONS, informer.selection):
                    for item in page.items:
                        key = Key(item.metadata.namespace, item.metadata.name)
                        if store.version(key) < int(item.metadata.resource_version):
                            yield key

    def _resource(self, cluster: Key) -> PostgresqlResource | None:
        return self.controller.observer.caches.get(POSTGRESQLS, *cluster) or self.controller.deleted.get(cluster)

    def _event(self, waiting: Waiting[Key]) -> dict[str, Any]:
        resource = self._resource(waiting.key)
        return {
            "EventTime": rfc3339(time.time() - waiting.seconds),
            "UID": resource.metadata.uid if resource is not None else "",
            "EventType": _event_type(resource, waiting),
            "OldSpec": None,
            "NewSpec": redacted(as_object(resource)) if resource is not None else None,
            "WorkerID": self.of(waiting.key),
        }


def _process_name(resource: PostgresqlResource | None) -> str:
    if resource is None or resource.metadata.deleting:
        return "deleting the cluster"
    for condition in read_status(resource).get("conditions") or ():
        if condition.get("type") == "Progressing" and condition.get("status") == "True" and condition.get("message"):
            return str(condition["message"])
    return "reconciling the cluster"


def _event_type(resource: PostgresqlResource | None, waiting: Waiting[Key]) -> str:
    if resource is None or resource.metadata.deleting:
        return "DELETE"
    if not read_status(resource):
        return "ADD"
    return "UPDATE" if waiting.priority is Priority.CHANGE else "SYNC"
