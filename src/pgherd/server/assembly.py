"""The operator's HTTP server and its routes."""

from __future__ import annotations

import asyncio
import json
import logging
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from aiohttp.web_request import BaseRequest
from aiohttp.web_response import Response, StreamResponse
from prometheus_client import CONTENT_TYPE_PLAIN_0_0_4

from pgherd.controllers.live_configuration import LiveConfiguration
from pgherd.controllers.postgresql import Controller
from pgherd.kube.client import Kube
from pgherd.kube.election import Election
from pgherd.server.deleted_namespaces import DeletedNamespaces
from pgherd.server.exposition import Exposition
from pgherd.server.health import Health
from pgherd.server.listener import Binding, listen, reachable
from pgherd.server.zalando_api.api import PREFIXES, Leadership, ZalandoApi
from pgherd.server.zalando_api.clusters import Clusters
from pgherd.server.zalando_api.configuration import Start
from pgherd.server.zalando_api.log_lines import LogLines
from pgherd.server.zalando_api.workers import Workers

logger = logging.getLogger(__name__)

SCRAPE_TIME = 30.0
"""Seconds for a reader to take all metrics."""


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


@dataclass(frozen=True)
class Pages:
    """Routes ``/healthz``, ``/readyz``, ``/metrics`` and the Zalando API, with or without a trailing slash.

    Except for metrics, responses are JSON: ``"OK"`` (spec api 3.7) or an object with ``error``. Only ``/config/`` needs
    authentication. Nothing else is secret, and nothing can be changed.
    """

    health: Health
    exposition: Exposition
    zalando: ZalandoApi

    async def __call__(self, request: BaseRequest) -> StreamResponse:
        if request.path.strip("/").partition("/")[0] in PREFIXES:
            return _json(*await self.zalando.answer(request))
        if request.method not in ("GET", "HEAD"):
            return _json(405, {"error": f"{request.method}: only GET and HEAD; nothing can be changed here"})
        match request.path.rstrip("/"):
            case "/healthz":
                return _verdict(self.health.why_dead())
            case "/readyz":
                return _verdict(self.health.why_unready())
            case "/metrics":
                return await self._metrics(request)
        return _json(
            404, {"error": "no such page; there are /healthz, /readyz, /metrics, and those of docs/zalando/http-api.md"}
        )

    async def _metrics(self, request: BaseRequest) -> StreamResponse:
        headers = {"Content-Type": CONTENT_TYPE_PLAIN_0_0_4}
        if request.method == "HEAD":
            return Response(headers=headers)
        response = StreamResponse(headers=headers)
        await response.prepare(request)
        async with asyncio.timeout(SCRAPE_TIME):
            async for text in self.exposition.texts():
                await response.write(text)
            await response.write_eof()
        return response


def _verdict(error: str) -> Response:
    return _json(503, {"error": error}) if error else _json(200, "OK")


def _json(status: int, content: Any) -> Response:
    return Response(status=status, body=json.dumps(content).encode() + b"\n", content_type="application/json")
