"""Moves a standby operator to another node if all operators share one.

The scheduler spreads pods only when they are created. After a drain or an outage that left one node, both would stay
there, and the loss of that node would leave no operator. A required anti-affinity is no way out, because the second pod
would never start in a cluster with one node.

Invariant: a pod is deleted only after a node became usable, and at most once in :data:`PAUSE`. The scheduler may have
reasons to choose the same node again.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import NoReturn

from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.draining_nodes import lost
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.shared_objects import Node
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube, Preconditions, Selection
from pgherd.kube.resources import PODS

logger = logging.getLogger(__name__)

VARIABLE = "PGHERD_SPREAD"
"""Label selector of the operator's pods. Without it, no pod is moved."""
INTERVAL = 2.0
PAUSE = 600.0


def usable(nodes: Iterable[Node]) -> frozenset[str]:
    """Return the nodes that take new pods. Taints of the user do not count, because the operator may tolerate them."""

    def is_usable(node: Node) -> bool:
        is_tainted = any(taint.key.startswith("node.") for taint in node.spec.taints)
        return not (is_tainted or node.spec.unschedulable or lost([node]))

    return frozenset(node.metadata.name for node in nodes if is_usable(node))


def crowded_standby(pods: Sequence[Pod], leader: str, nodes: frozenset[str]) -> Pod | None:
    """Return a pod to delete if all are on the node of the pod ``leader``, although there are other ``nodes``."""
    staying = {pod.metadata.name: pod for pod in pods if not pod.metadata.deleting}
    used = {pod.spec.node_name for pod in staying.values()}
    if leader not in staying or len(used) > 1 or nodes <= used:
        return None
    return next((pod for name, pod in staying.items() if name != leader), None)


@dataclass(frozen=True)
class Spread:
    """``own`` selects the operator's pods. ``kube`` checks the Lease, and ``leads`` is true while it may write."""

    caches: Caches
    kube: Kube
    own: Selection
    leads: Callable[[], bool]

    async def run(self) -> NoReturn:
        await self.caches.synced()
        known, is_due, earliest = usable(self.caches.nodes()), False, 0.0
        while True:
            await asyncio.sleep(INTERVAL)
            nodes = usable(self.caches.nodes())
            known, is_due = nodes, is_due or not nodes <= known
            if not is_due or not self.leads() or time.monotonic() < earliest:
                continue
            try:
                if await self._move(nodes):
                    earliest = time.monotonic() + PAUSE
                is_due = False
            except PgherdError as error:
                logger.warning("%s; the operator's pods may share one node", error)
                is_due = not isinstance(error, Forbidden)

    async def _move(self, nodes: frozenset[str]) -> bool:
        pod = crowded_standby(await self.kube.list(PODS, self.own), socket.gethostname(), nodes)
        if pod is None:
            return False
        logger.info("all operators run on node %s; deleting %s to move it", pod.spec.node_name, pod.metadata.name)
        return await self.kube.delete(PODS.at(*pod.key), Preconditions(pod.metadata.uid))
