"""A node without processes: it binds every pod, reports it as running, and removes it when it is deleted.

It replaces localkube's real node, which ``tests/system/e2e`` covers. It also writes each pod's role label and the
cluster's ConfigMaps, as Patroni would.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from typing import Any

from localkube.api import Api, Object, Status
from tests.support.host.addresses import free_address
from tests.system.crash.database import Gate
from tests.system.crash.patroni import Group, PatroniStub, dynamic_of, version_of


class Kubelet:
    """A node for pods without processes. ``groups`` maps namespace/cluster to the members' shared state.

    ``database`` is the server behind all pods, if there is one.
    """

    def __init__(self) -> None:
        self.groups: dict[tuple[str, str], Group] = {}
        self.patroni = PatroniStub(self.label)
        self.database: Gate | None = None
        self._api: Api | None = None
        self._addresses: dict[str, str] = {}

    async def run(self, api: Api) -> None:
        self._api = api
        await self.patroni.start()
        try:
            async for event in api.watch("pods"):
                with contextlib.suppress(Status):
                    await self._handle(api, event.type, event.object)
        finally:
            await self.patroni.stop()

    async def _handle(self, api: Api, what: str, pod: Object) -> None:
        metadata = pod["metadata"]
        if what == "DELETED":
            await self._close(metadata["uid"])
        elif metadata.get("deletionTimestamp"):
            await self._close(metadata["uid"])
            api.delete("pods", metadata["namespace"], metadata["name"], uid=metadata["uid"], grace=0)
        elif metadata["uid"] not in self._addresses:
            await self._start(api, pod)

    async def _start(self, api: Api, pod: Object) -> None:
        metadata = pod["metadata"]
        where = (metadata["namespace"], metadata["name"])
        cluster = metadata["labels"].get("cluster-name", "")
        api.patch("pods", *where, {"spec": {"nodeName": "stub"}})
        if "connection-pooler" in metadata["labels"]:
            self._addresses[metadata["uid"]] = ""
            api.patch("pods", *where, {"status": _running(pod, free_address())}, subresource="status")
            return
        group = self.groups.get((metadata["namespace"], cluster))
        if group is None:
            group = self.groups[metadata["namespace"], cluster] = Group(dynamic_of(pod), version=version_of(pod))
        address = self._addresses[metadata["uid"]] = free_address()
        await self.patroni.open(group, metadata["name"], address)
        if self.database is not None:
            await self.database.open(address)
        api.patch("pods", *where, {"status": _running(pod, address)}, subresource="status")
        for suffix in ("config", "leader"):
            with contextlib.suppress(Status):
                labels = {key: metadata["labels"][key] for key in ("application", "cluster-name")}
                name = f"{cluster}-{suffix}"
                api.create(
                    "configmaps", {"metadata": {"name": name, "namespace": metadata["namespace"], "labels": labels}}
                )

    async def _close(self, uid: str) -> None:
        address = self._addresses.pop(uid, None)
        if address:
            await self.patroni.close(address)
            if self.database is not None:
                await self.database.close(address)

    def upgrade(self, namespace: str, cluster: str, version: str) -> None:
        """Switch all members to another version, or to the data of another point in time."""
        self.groups[namespace, cluster].version = int(version)

    def annotate(self, namespace: str, pod: str, annotations: Mapping[str, str]) -> None:
        """Annotate a pod as its own program would."""
        assert self._api is not None
        self._api.patch("pods", namespace, pod, {"metadata": {"annotations": annotations}})

    def label(self, group: Group) -> None:
        """Label every member with its role, as Patroni's callback does."""
        assert self._api is not None
        namespace = next(place for (place, _), one in self.groups.items() if one is group)
        for name in group.members:
            role = "master" if name == group.leader else "replica"
            # Patroni also writes its state there, which notifies all watchers.
            told = {"status": f'{{"state":"running","timeline":{group.timeline},"restarts":{len(group.restarts)}}}'}
            with contextlib.suppress(Status):
                change = {"metadata": {"labels": {"spilo-role": role}, "annotations": told}}
                self._api.patch("pods", namespace, name, change)


def _running(pod: Mapping[str, Any], address: str) -> dict[str, Any]:
    started = {"running": {"startedAt": "2026-01-01T00:00:00Z"}}
    return {
        "phase": "Running",
        "podIP": address,
        "podIPs": [{"ip": address}],
        "conditions": [{"type": "Ready", "status": "True"}],
        "containerStatuses": [
            {
                "name": one["name"],
                "image": one["image"],
                "imageID": "",
                "ready": True,
                "restartCount": 0,
                "state": started,
            }
            for one in pod["spec"]["containers"]
        ],
    }
