"""Watches clusters and pods, and notifies open pages of changes.

A page is rendered again after each relevant change, at most once per :data:`PAUSE` seconds. It is also rendered every
:data:`REFRESH_INTERVAL` seconds, because replica lag causes no event.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress

from pgherd.client.session import Session
from pgherd.client.settings import of_cluster
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.key import Key
from pgherd.facts.objects.view import fields
from pgherd.kube.caches import Caches, Scope
from pgherd.kube.client import Kube, Selection
from pgherd.kube.resources import PODS, POSTGRESQLS
from pgherd.kube.store import Change
from pgherd.ui.fleet import Row, row

PAUSE = 1.0
EACH = 0.1
"""Seconds of pause per open page, so that updates leave most of a core for interactive requests."""
REFRESH_INTERVAL = 15.0


class Changes:
    """The watch over ``namespaces``.

    If none are given, it covers all namespaces, or the context's namespace if listing all is forbidden.
    ``operator`` reads the operator's configuration, which has the label by which pods are found.
    """

    def __init__(self, kube: Kube, namespaces: tuple[str, ...] = (), operator: Session | None = None) -> None:
        self.caches = Caches(resources=(POSTGRESQLS, PODS))
        self.namespaces = namespaces
        self._kube, self._operator = kube, operator
        self._has_label = asyncio.Event()
        self._waiting: set[tuple[Key | None, asyncio.Event]] = set()
        self._rows: dict[Key, tuple[str, Row]] = {}

    async def follow(self) -> None:
        """Watch until cancelled."""
        if not self.namespaces:
            try:
                await self._kube.list(POSTGRESQLS, Selection())
            except Forbidden:
                self.namespaces = (self._kube.namespace,)
        with suppress(PgherdError):  # the default label remains
            session = Session(self._kube, (*self.namespaces, self._kube.namespace)[0], self._operator)
            label = (await of_cluster(session)).config.kubernetes.cluster_name_label
            self.caches = Caches(label, (POSTGRESQLS, PODS))
        self._has_label.set()
        scope = Scope(self.namespaces, (POSTGRESQLS, PODS), self.caches.label)
        await self.caches.run(self._kube, self._on_change, scope)

    async def synced(self) -> None:
        """Wait until the caches are complete."""
        await self._has_label.wait()
        await self.caches.synced()

    def rows(self) -> list[Row]:
        """Every cluster, as it is now."""
        present: dict[Key, tuple[str, Row]] = {}
        for resource in self.caches.store(POSTGRESQLS):
            version, known = resource.metadata.resource_version, self._rows.get(resource.key)
            present[resource.key] = known if known and known[0] == version else (version, row(resource))
        self._rows = present
        return [entry for _, entry in present.values()]

    async def of(self, key: Key | None, *, at_once: bool = False) -> AsyncIterator[None]:
        """Yield after each change of the cluster, or of any cluster if ``key`` is None, and ``at_once``."""
        event = asyncio.Event()
        if at_once:
            event.set()
        waiting = (key, event)
        self._waiting.add(waiting)
        try:
            while True:
                with suppress(TimeoutError):
                    async with asyncio.timeout(REFRESH_INTERVAL):
                        await event.wait()
                event.clear()
                yield
                await asyncio.sleep(max(PAUSE, EACH * len(self._waiting)))
        finally:
            self._waiting.discard(waiting)

    def notify(self, cluster: Key) -> None:
        """Render the cluster's open pages again, after a change that no watch reports."""
        for key, event in self._waiting:
            if key == cluster:
                event.set()

    def transfers(self, key: Key) -> list[str]:
        """Return ``import`` or ``export`` if the cluster's manifest has that section."""
        resource = self.caches.get(POSTGRESQLS, *key)
        spec = fields(resource.spec) if resource is not None else {}
        return [direction for direction in ("import", "export") if spec.get(direction)]

    def _on_change(self, change: Change) -> None:
        for key, event in self._waiting:
            if (key is None and change.resource is POSTGRESQLS) or key in change.clusters:
                event.set()
