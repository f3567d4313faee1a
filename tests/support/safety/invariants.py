"""Invariants that are watched on every platform during all end-to-end tests.

* There are never two writable primaries (:mod:`tests.support.safety.one_primary`).
* No empty or stale copy becomes leader (:mod:`tests.support.safety.promotions`).
* While a cluster exists, the volume of its current or last leader is never deleted.

``e2e/conftest.py`` checks them after each test, and fails the test that broke one.
"""

from __future__ import annotations

import asyncio
import base64
import json
import re
import threading
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import urllib3

from tests.support.kube.api_client import Api, ApiRefusal
from tests.support.safety.one_primary import OnePrimary
from tests.support.safety.promotions import Promotions

PAUSE = 0.5
ADDRESS = re.compile(r"://([^:/]+):\d+/")
"""Matches PostgreSQL's address in Patroni's ``status`` annotation."""


class Invariants:
    """Watches while the block runs."""

    def __init__(self, api: Api) -> None:
        self.api = api
        self._broken: list[str] = []
        self._promotions = Promotions()
        self._primaries = OnePrimary(self._password)
        self._stop = threading.Event()

    def __enter__(self) -> Invariants:
        claims, pods = ("persistentvolumeclaims", self._claim), ("pods", self._pod)
        for pair in (("configmaps", self._record), ("endpoints", self._record), pods, claims):
            threading.Thread(target=self._watch, args=pair, daemon=True).start()
        threading.Thread(target=lambda: asyncio.run(self._ask()), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        """Stop watching. The threads end after their next response."""
        self._stop.set()

    def take(self) -> set[str]:
        """Return the violations since the last call."""
        taken = {*self._broken, *self._primaries.broken}
        self._broken.clear()
        self._primaries.broken.clear()
        return taken

    async def _ask(self) -> None:
        asking = asyncio.create_task(self._primaries.ask())
        await asyncio.to_thread(self._stop.wait)
        asking.cancel()

    def _watch(self, plural: str, see: Callable[[Mapping[str, Any], bool], None]) -> None:
        """Report all changes in order, as (object, is deleted)."""
        revision = ""
        while not self._stop.is_set():
            try:
                if not revision:
                    listed = self.api.get(f"{self.api.root()}/{plural}")
                    self._promotions.forget_order()
                    for item in listed["items"]:
                        see(item, False)
                    revision = listed["metadata"]["resourceVersion"]
                for event in self._events(plural, revision):
                    revision = event["object"]["metadata"].get("resourceVersion", "")
                    if event["type"] != "ERROR":
                        see(event["object"], event["type"] == "DELETED")
            except (ApiRefusal, urllib3.exceptions.HTTPError, ValueError):
                self._stop.wait(PAUSE)  # some tests stop the API server

    def _events(self, plural: str, revision: str) -> Iterator[Any]:
        path = f"{self.api.root()}/{plural}?watch=true&timeoutSeconds=60&resourceVersion={revision}"
        for line in self.api.lines(path):
            if self._stop.is_set():
                return
            yield json.loads(line)

    def _record(self, item: Mapping[str, Any], deleted: bool) -> None:
        metadata = item["metadata"]
        self._broken += self._promotions.see(metadata["name"], metadata.get("annotations") or {}, deleted=deleted)

    def _pod(self, pod: Mapping[str, Any], deleted: bool) -> None:
        metadata = pod["metadata"]
        address = ADDRESS.search((metadata.get("annotations") or {}).get("status", ""))
        if address and not deleted:
            self._primaries.addresses[metadata["name"]] = address[1]
        else:
            self._primaries.addresses.pop(metadata["name"], None)

    def _claim(self, claim: Mapping[str, Any], deleted: bool) -> None:
        metadata = claim["metadata"]
        member = metadata["name"].removeprefix("pgdata-")
        cluster = member.rpartition("-")[0]
        if not deleted or self._promotions.leader(cluster) != member:
            return
        resource = self.api.find(f"{self.api.root('acid.zalan.do/v1')}/postgresqls/{cluster}")
        if resource is None or resource["metadata"].get("deletionTimestamp"):
            return
        # A new cluster with the same name is unrelated to the volumes of the previous one.
        if resource["metadata"]["creationTimestamp"] <= metadata["creationTimestamp"]:
            self._broken.append(f"{cluster}: the volume of {member}, which leads, was deleted")

    def _password(self, cluster: str) -> str:
        name = f"postgres.{cluster}.credentials.postgresql.acid.zalan.do"
        secret = self.api.get(f"{self.api.root()}/secrets/{name}")
        return base64.b64decode(secret["data"]["password"]).decode()
