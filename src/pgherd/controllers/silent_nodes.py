"""Carries out :mod:`pgherd.plan.silent_pods`.

Invariant: this waits for no pass, because passes wait for the same silent pods. A standby operator follows the
heartbeats too, so that it can act as soon as it leads.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import NoReturn

from pgherd.controllers.current import CLUSTER
from pgherd.controllers.events import EventMessage
from pgherd.controllers.report import Reporter
from pgherd.errors import Conflict, NotFound, PgherdError
from pgherd.facts.draining_nodes import lost
from pgherd.facts.key import Key
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.observed import Observed
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube, Preconditions
from pgherd.kube.heartbeats import Heartbeats
from pgherd.kube.resources import PODS, POSTGRESQLS
from pgherd.observe.reachability import accepts_connections, reachable
from pgherd.plan.silent_pods import REASON, Suspicion, may_return, suspicions
from pgjobs.values import format_time

logger = logging.getLogger(__name__)

INTERVAL = 1.0
CLUSTERS_AT_ONCE = 100
"""Limits the open sockets. A node has about this many pods at most."""
RETURNS_WITHIN = 120.0
"""Seconds after a node was last late in which its pods are checked. Its kubelet has corrected them by then."""


@dataclass(frozen=True)
class SilentNodes:
    """``kube`` checks the Lease, and ``leads`` is true while it may write."""

    caches: Caches
    kube: Kube
    reporter: Reporter
    is_managed: Callable[[PostgresqlResource], bool]
    leads: Callable[[], bool]
    _slots: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(CLUSTERS_AT_ONCE))

    async def run(self) -> NoReturn:
        heartbeats = Heartbeats(self.kube)
        readmission: asyncio.Task[None] | None = None
        last_late = -math.inf
        async with asyncio.TaskGroup() as group:
            group.create_task(heartbeats.informer.run())
            while True:
                await asyncio.sleep(INTERVAL)
                if late := heartbeats.overdue(now := time.monotonic()):
                    last_late = now
                if now > last_late + RETURNS_WITHIN or not self.leads():
                    continue
                # A task of its own, because it waits for the pods that are still silent.
                if readmission is None or readmission.done():
                    readmission = group.create_task(self._readmit_all(late))
                if late:
                    await self._check_all(late)

    async def _readmit_all(self, late: frozenset[str]) -> None:
        gone = lost(self.caches.nodes())
        marked = [pod for pod in self.caches.store(PODS) if may_return(pod, late, gone)]
        for batch in range(0, len(marked), CLUSTERS_AT_ONCE):
            await asyncio.gather(*map(self._readmit, marked[batch : batch + CLUSTERS_AT_ONCE]))

    async def _readmit(self, pod: Pod) -> None:
        """Take the mark back if the pod accepts connections, and has not changed meanwhile."""
        key = self.caches.store(PODS).cluster_of(pod)
        resource = self.caches.get(POSTGRESQLS, *key) if key else None
        if resource is None or not self.is_managed(resource) or not await accepts_connections(pod):
            return
        ref, version = PODS.at(*pod.key), pod.metadata.resource_version
        # The next round tries again, and the kubelet does the same later.
        with contextlib.suppress(PgherdError):
            await self.kube.patch(ref, _set_ready(pod, status="True"), subresource="status", version=version)
            logger.info("%s: put Pod/%s back into its Services, because it answers again", key, ref.name)

    async def _check_all(self, late: frozenset[str]) -> None:
        pods, gone = self.caches.store(PODS), lost(self.caches.nodes())
        clusters = {key for pod in pods if pod.spec.node_name in late and (key := pods.cluster_of(pod))}
        found = {key: suspicions(key.name, pods.of_cluster(key), late, gone) for key in clusters}
        await asyncio.gather(*(self._check(key, suspected) for key, suspected in found.items() if suspected))

    async def _check(self, key: Key, suspected: list[Suspicion]) -> None:
        CLUSTER.set(key)
        resource = self.caches.get(POSTGRESQLS, *key)
        if resource is None or not self.is_managed(resource):
            return
        pods = {pod.metadata.name: pod for one in suspected for pod in (one.pod, *one.witnesses)}
        async with self._slots:
            answers = await reachable(list(pods.values()))
        for suspicion in (one for one in suspected if one.is_confirmed(answers)):
            try:
                message = await self._act(suspicion)
            except (Conflict, NotFound):
                continue  # the next round sees the new state
            except PgherdError as error:
                logger.warning("%s: %s; a Service may still lead to this silent pod", key, error)
                continue
            logger.warning("%s: %s", key, message)
            self.reporter.tell(Observed(key, resource, None, {}), EventMessage(REASON, message, "Warning"))

    async def _act(self, suspicion: Suspicion) -> str:
        """Change the pod unless it has changed since the suspicion arose. Return what was done and why."""
        pod = suspicion.pod
        ref, version = PODS.at(*pod.key), pod.metadata.resource_version
        why = f"it does not answer, and node {pod.spec.node_name} has missed a heartbeat"
        if suspicion.replace:
            await self.kube.delete(ref, Preconditions(pod.metadata.uid, version))
            return f"deleted Pod/{ref.name}, so that the pooler gets a pod on another node: {why}"
        mark = _set_ready(pod, status="False", reason=REASON, message=why)
        await self.kube.patch(ref, mark, subresource="status", version=version, urgent=True)
        return f"took Pod/{ref.name} out of its Services: {why}"


def _set_ready(pod: Pod, **fields: str) -> list[dict[str, object]]:
    """Return a JSON patch, because a merge patch would replace all conditions."""
    index = [condition.type for condition in pod.status.conditions].index("Ready")
    now = format_time(datetime.now(UTC))
    condition = {"type": "Ready", **fields, "lastTransitionTime": now}
    return [{"op": "replace", "path": f"/status/conditions/{index}", "value": condition}]
