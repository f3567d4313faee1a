"""Finds the namespaces that are being deleted, so that their clusters raise no alerts.

Kubernetes deletes a namespace's pods first, and its ``postgresql`` resources up to minutes later. Only namespaces in
which a cluster has lost all its pods are read, because a watch would need a cluster-wide permission.

Invariants: no scrape waits for a request. A namespace that cannot be read does not count as deleted.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Set

from pgherd.errors import PgherdError
from pgherd.kube.client import Kube
from pgherd.kube.queue import Queue, work
from pgherd.kube.resources import NAMESPACES

logger = logging.getLogger(__name__)

PAUSE = 0.2
"""Seconds between two requests, however often the metrics are scraped."""


class DeletedNamespaces:
    """Reads namespaces in the background."""

    def __init__(self, kube: Kube) -> None:
        self._kube = kube
        self._queue = Queue[str]()
        self._deleted = set[str]()

    def among(self, suspects: Set[str]) -> frozenset[str]:
        """Return those that were being deleted at their last reading, and read all of them again."""
        self._deleted &= suspects
        for name in suspects:
            self._queue.add(name)
        return frozenset(self._deleted)

    async def run(self) -> None:
        """Work until cancelled."""
        await work(self._queue, self._update, 1)

    async def _update(self, name: str) -> None:
        if await self._is_deleted(name):
            self._deleted.add(name)
        else:
            self._deleted.discard(name)
        await asyncio.sleep(PAUSE)

    async def _is_deleted(self, name: str) -> bool:
        try:
            namespace = await self._kube.find(NAMESPACES.at("", name))
        except PgherdError as error:
            logger.debug("namespace %s was not read for the metrics: %s", name, error)
            return False
        return namespace is not None and namespace.metadata.deleting
