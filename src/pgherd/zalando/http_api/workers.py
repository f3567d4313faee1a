"""Workers as the reference has them: each looks after some clusters, and is idle when all of these are done with.

Invariant: ``"idle"`` means that every change made before the question was carried through, or has failed and the status
of its cluster says why (spec lifecycle part 10, point 1). Programs wait for it. So an answer that would be idle is held
back until it is certain that no change is still on its way from the API server to us: a fresh list of all clusters
shows none that is newer than ours, and for :data:`QUIET` afterwards nothing came.

A cluster in which nothing has moved for ``resource_check_timeout`` does not count any more, although it is not as
wanted: the reference gives up then, and a program must not wait for ever.

A pass here is no thread, so the number of a worker is made up: by the name of the cluster, the same in every process.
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
from pgherd.facts.postgresql import PostgresqlResource
from pgherd.facts.redaction import redacted
from pgherd.kube.client import Kube
from pgherd.kube.queue import Priority, Waiting
from pgherd.kube.resources import POSTGRESQLS, Resource
from pgherd.observe.manifest import as_object, read_status
from pgherd.zalando.http_api.times import rfc3339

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
    """A cluster that is not done with; ``since`` in seconds of the epoch."""

    cluster: Key
    since: float


@dataclass(frozen=True)
class Workers:
    """``count`` is the option ``workers`` of the start."""

    controller: Controller
    kube: Kube
    count: int

    def of(self, cluster: Key) -> int:
        """The number of the worker that looks after a cluster."""
        return crc32(str(cluster).encode()) % self.count

    async def statuses(self) -> dict[str, Any]:
        """Number → ``"idle"``, or what the worker does."""
        statuses: dict[str, Any] = {str(number): IDLE for number in range(self.count)}
        for item in reversed(await self._certain_work(self._work)):
            statuses[str(self.of(item.cluster))] = self._status(item)
        return statuses

    async def status(self, number: int) -> Any:
        """The same of one worker."""
        work = await self._certain_work(lambda: [item for item in self._work() if self.of(item.cluster) == number])
        return next((self._status(item) for item in work if self.of(item.cluster) == number), IDLE)

    async def _certain_work(self, work: Callable[[], list[Work]]) -> list[Work]:
        """What there is to do; nothing only when no change can be on its way."""
        if now := work():
            return now
        if unheard := [Work(key, time.time()) async for key in self._unheard()]:
            return unheard
        # What had been heard by then is in the queue now, if it is not done with.
        await asyncio.sleep(QUIET)
        return work()

    def _status(self, work: Work) -> dict[str, Any]:
        return {
            "CurrentCluster": {"Namespace": work.cluster.namespace, "Name": work.cluster.name},
            "CurrentProcess": self.process(work.cluster, work.since),
        }

    def queues(self) -> dict[str, Any]:
        """Number → the clusters that wait for the worker."""
        queues: dict[str, Any] = {str(number): {"Keys": [], "List": []} for number in range(self.count)}
        for waiting in self.controller.queue.waiting:
            event, queue = self._event(waiting), queues[str(self.of(waiting.key))]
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
        """What is being done to a cluster, in the words of its status; without a name when it is done with."""
        if since is None:
            since = next((work.since for work in self._work() if work.cluster == cluster), None)
        if since is None:
            return {"Name": "", "StartTime": "0001-01-01T00:00:00Z"}
        return {"Name": _process_name(self._resource(cluster)), "StartTime": rfc3339(since)}

    def _work(self) -> list[Work]:
        """What is being worked on comes first."""
        controller = self.controller
        patience = controller.configuration().timeouts.resource_check_timeout.total_seconds()
        present, now = controller.queue.present, time.time()
        begun = {key: controller.unfinished.since(key, patience) for key in {*present, *controller.unfinished.notes}}
        work = [Work(key, since or now) for key, since in begun.items() if since is not None or key in present]
        return sorted(work, key=lambda item: (not controller.queue.is_busy(item.cluster), item))

    async def _unheard(self) -> AsyncIterator[Key]:
        """Clusters of which the API server has a newer version, or one that we have not heard of."""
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
        return self.controller.observer.caches.get(POSTGRESQLS, *cluster) or self.controller.gone.get(cluster)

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
