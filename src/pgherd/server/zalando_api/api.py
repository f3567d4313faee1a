"""Routes of the Zalando operator's HTTP API.

Invariant: only the leader answers for clusters and workers. A standby forwards the request, so clients may ask any pod.
Without a leader the response is an error, never ``"idle"``.

As in the Zalando operator, trailing slashes and the method are ignored, and every error has status 500. The API is
read-only and redacts secrets.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from aiohttp.web_request import BaseRequest

from pgherd.controllers.live_configuration import LiveConfiguration
from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import read_status
from pgherd.facts.objects.view import fields
from pgherd.facts.redaction import redacted
from pgherd.lanes import computed
from pgherd.plain_http import http_get
from pgherd.server.zalando_api import configuration
from pgherd.server.zalando_api.clusters import Clusters, error_of, team_of
from pgherd.server.zalando_api.configuration import Start
from pgherd.server.zalando_api.log_lines import LogLine, LogLines
from pgherd.server.zalando_api.times import rfc3339
from pgherd.server.zalando_api.workers import IDLE, Workers

PREFIXES = frozenset({"status", "config", "clusters", "workers", "databases"})
RELAYED = "X-Pgherd-Relayed"
"""Header that marks a forwarded request, so that it is not forwarded again."""
LONGEST = 60.0
"""Seconds for an answer, as in the Zalando operator."""


@dataclass(frozen=True)
class Leadership:
    """``leads``: this process does. ``address``: URL of the leader's API, empty when it is not known."""

    leads: Callable[[], bool]
    address: Callable[[], str]


@dataclass(frozen=True)
class ZalandoApi:
    """``answer`` gives JSON for each path below :data:`PREFIXES`."""

    clusters: Clusters
    workers: Workers
    lines: LogLines
    settings: LiveConfiguration
    start: Start
    leadership: Leadership

    async def answer(self, request: BaseRequest) -> tuple[int, Any]:
        """HTTP status and content."""
        parts = request.path.strip("/").split("/")
        try:
            async with asyncio.timeout(LONGEST):
                if parts == ["config"]:
                    return 200, await self._configuration(request)
                if not self.leadership.leads():
                    return await self._ask_leader(request)
                return 200, await self._answer(parts)
        except (PgherdError, OSError) as error:
            return 500, {"error": str(error) or "no answer in time"}

    async def _answer(self, parts: Sequence[str]) -> Any:
        caches = self.clusters.controller.observer.caches
        if not caches.informers or not all(informer.synced.is_set() for informer in caches.informers):
            raise PgherdError("the operator has just started and does not know all clusters yet; try again")
        match parts:
            case ["status"]:
                return self._status()
            case ["databases"]:
                return await computed(self.clusters.databases)
            case ["clusters", *below]:
                return await self._of_clusters(below)
            case ["workers", number, what]:
                return await self._of_workers(number, what)
        raise NotFound(f"there is nothing at /{'/'.join(parts)}")

    def _status(self) -> dict[str, Any]:
        return {
            "LastSyncTime": int(self.clusters.controller.counters.resynced_at),
            "Clusters": sum(1 for _ in self.clusters.resources()),
            "WorkerQueueSize": self.workers.queue_sizes(),
        }

    async def _of_clusters(self, below: Sequence[str]) -> Any:
        match below:
            case []:
                return await computed(self.clusters.teams)
            case [team]:
                return await computed(self.clusters.team, team)
            case [namespace, name]:
                return await self._cluster(Key(namespace, name))
            case [namespace, name, "logs"]:
                key = self.clusters.resource(Key(namespace, name)).key
                return [_entry(line) | {"Worker": self.workers.of(key)} for line in self._lines([key])]
            case [namespace, name, "history"]:
                key = self.clusters.resource(Key(namespace, name)).key
                return await self.clusters.changes(key, busy=bool(self.workers.process(key)["Name"]))
        raise NotFound(f"there is nothing at /clusters/{'/'.join(below)}")

    async def _cluster(self, key: Key) -> dict[str, Any]:
        resource = self.clusters.resource(key)
        return {
            "Team": team_of(resource),
            "Cluster": key.name,
            "Namespace": key.namespace,
            **await self.clusters.objects(resource),
            "CurrentProcess": self.workers.process(key),
            "Worker": self.workers.of(key),
            "Status": {"PostgresClusterStatus": read_status(resource).get("PostgresClusterStatus", "")},
            "Spec": await computed(lambda: redacted(fields(resource.spec))),
            "Error": error_of(resource),
        }

    async def _of_workers(self, which: str, what: str) -> Any:
        workers = self.workers
        match which, what:
            case "all", "status":
                return await workers.statuses()
            case "all", "queue":
                return await workers.queues()
        number = int(which) if which.isascii() and which.isdigit() else workers.count
        if what == "status":
            return await workers.status(number) if number < workers.count else IDLE
        if number >= workers.count or what not in ("queue", "logs"):
            raise NotFound(f"there is nothing at /workers/{which}/{what}; the workers are 0 to {workers.count - 1}")
        if what == "queue":
            return (await workers.queues())[str(number)]
        keys = [resource.key for resource in self.clusters.resources()]
        lines = self._lines([key for key in keys if workers.of(key) == number])
        return [_entry(line) | {"ClusterName": str(line.cluster)} for line in lines]

    def _lines(self, keys: Sequence[Key]) -> Sequence[LogLine]:
        return self.lines.of(keys, self.settings.current.logging_rest_api.ring_log_lines)

    async def _configuration(self, request: BaseRequest) -> dict[str, Any]:
        config = self.settings.current
        if configuration.may_read_all(request, self.start.token):
            named = await self.clusters.controller.observer.named.read(self.start.namespace, config, backup=False)
            return configuration.whole(config, self.start, named.infrastructure_roles)
        if "Authorization" in request.headers:
            raise Forbidden(f"the token does not match {configuration.API_TOKEN}", code=401)
        return configuration.open_part(config)

    async def _ask_leader(self, request: BaseRequest) -> tuple[int, Any]:
        address = self.leadership.address()
        if RELAYED in request.headers or not address:
            raise PgherdError("no operator is the leader, or its address is unknown; try again")
        answer = await http_get(address + request.rel_url.raw_path, {RELAYED: "1"})
        return answer.status, json.loads(answer.body)


def _entry(line: LogLine) -> dict[str, Any]:
    return {"Time": rfc3339(line.time), "Level": line.level, "Message": line.message}
