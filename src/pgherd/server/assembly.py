"""Assembles the operator's HTTP server."""

from __future__ import annotations

import asyncio
import logging
from dataclasses import dataclass
from urllib.parse import urlsplit

from pgherd.controllers.live_configuration import LiveConfiguration
from pgherd.controllers.postgresql import Controller
from pgherd.kube.client import Kube
from pgherd.kube.election import Election
from pgherd.server.deleted_namespaces import DeletedNamespaces
from pgherd.server.exposition import Exposition
from pgherd.server.health import Health
from pgherd.server.listener import Binding, listen, reachable
from pgherd.server.pages import Pages
from pgherd.zalando.http_api.api import Leadership, ZalandoApi
from pgherd.zalando.http_api.clusters import Clusters
from pgherd.zalando.http_api.configuration import Start
from pgherd.zalando.http_api.log_lines import LogLines
from pgherd.zalando.http_api.workers import Workers

logger = logging.getLogger(__name__)


@dataclass(frozen=True)
class Served:
    """``kube`` is for reading."""

    kube: Kube
    controller: Controller
    configuration: LiveConfiguration
    election: Election
    start: Start

    async def run(self, binding: Binding | None, silence: float) -> None:
        """Serve until cancelled; without a ``binding`` nothing. ``silence`` as in :class:`.health.Health`."""
        if binding is None:
            return
        namespaces = DeletedNamespaces(self.kube)
        with LogLines() as lines:
            async with asyncio.TaskGroup() as group:
                group.create_task(namespaces.run())
                await listen(binding, self._pages(silence, lines, namespaces), announce=self._announce)

    def _pages(self, silence: float, lines: LogLines, namespaces: DeletedNamespaces) -> Pages:
        guard, workers = self.election.guard, self.configuration.current.workers
        health = Health(self.controller.observer.caches, silence)
        requests = self.kube.connection.counts
        exposition = Exposition(self.controller, self.configuration, guard, health, requests, namespaces)
        zalando = ZalandoApi(
            clusters=Clusters(self.controller, self.kube),
            workers=Workers(self.controller, self.kube, workers),
            lines=lines,
            settings=self.configuration,
            start=self.start,
            leadership=Leadership(lambda: guard.holds, lambda: self.election.holder_address),
        )
        return Pages(health, exposition, zalando)

    def _announce(self, binding: Binding) -> None:
        """Standbys find the leader by its address, which the Lease shows from the next renewal on."""
        try:
            self.election.address = reachable(binding, urlsplit(self.kube.server).hostname or "localhost")
        except OSError as error:
            logger.warning(
                "standby operators cannot forward requests to this one, because its address is unknown: %s", error
            )
