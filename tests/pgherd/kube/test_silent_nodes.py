"""The operator acts on the pods of a silent node, with a real API server and sockets that drop every packet."""

from __future__ import annotations

import asyncio
import ctypes
import socket
import struct
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from typing import Any

import pytest

from pgherd.controllers.report import Reporter
from pgherd.controllers.silent_nodes import SilentNodes
from pgherd.kube.caches import Caches, Scope
from pgherd.kube.client import Kube, Selection
from pgherd.kube.events import Recorder
from pgherd.kube.heartbeats import NAMESPACE
from pgherd.kube.resources import EVENTS, LEASES, NAMESPACES, NODES, PODS, POSTGRESQLS, Resource
from pgherd.observe.reachability import PORT
from pgherd.plan.silent_pods import REASON
from tests.pgherd.kube.conftest import new_namespace, serve_postgresqls
from tests.support.host.addresses import free_address
from tests.support.host.polling import until

pytestmark = [pytest.mark.system, pytest.mark.skipif(sys.platform != "linux", reason="needs socket filters")]

SO_ATTACH_FILTER, SO_DETACH_FILTER = 26, 27
DROP_EVERY_PACKET = struct.pack("HBBI", 0x06, 0, 0, 0)
"""The BPF program ``return 0``."""
SILENT = free_address()
REFUSING = free_address()


@pytest.fixture
def silent() -> Iterator[socket.socket]:
    program = ctypes.create_string_buffer(DROP_EVERY_PACKET)
    with socket.create_server((SILENT, PORT)) as listener:
        listener.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(program)))
        yield listener


async def create(kube: Kube, kind: Resource[Any], metadata: dict[str, Any], **rest: Any) -> None:
    await kube.apply(kind, {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata, **rest})


async def run_pod(kube: Kube, namespace: str, name: str, node: str, address: str, *, ready: bool = True) -> None:
    labels = {"cluster-name": "db"} | ({"connection-pooler": "db-pooler"} if "pooler" in name else {})
    spec = {"nodeName": f"{namespace}-{node}", "containers": [{"name": "main", "image": "none"}]}
    await create(kube, PODS, {"namespace": namespace, "name": name, "labels": labels}, spec=spec)
    conditions = [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": str(ready)}]
    status = {"podIP": address, "conditions": conditions}
    await kube.patch(PODS.at(namespace, name), {"status": status}, subresource="status")


@asynccontextmanager
async def operating(kube: Kube, namespace: str) -> AsyncIterator[None]:
    kinds = (POSTGRESQLS, PODS, NODES)
    caches, recorder = Caches(resources=kinds), Recorder(kube, "test")
    nodes = SilentNodes(caches, kube, Reporter(kube, recorder), lambda _: True, lambda: True)
    async with asyncio.TaskGroup() as group:
        following = caches.run(kube, lambda _: None, Scope((namespace,), kinds))
        tasks = [group.create_task(work) for work in (following, recorder.run(), nodes.run())]
        yield
        for task in tasks:
            task.cancel()


async def test_only_silent_pods_of_late_nodes_are_changed(kube: Kube, silent: socket.socket) -> None:
    await serve_postgresqls(kube)
    namespace = await new_namespace(kube)
    await create(kube, NAMESPACES, {"name": NAMESPACE})
    await create(kube, POSTGRESQLS, {"namespace": namespace, "name": "db"}, spec={})
    for node, seconds in (("late", 1), ("punctual", 3600)):
        lease = {"namespace": NAMESPACE, "name": f"{namespace}-{node}"}
        await create(kube, LEASES, lease, spec={"leaseDurationSeconds": seconds})
    late = NODES.at("", f"{namespace}-late")
    await create(kube, NODES, {"name": late.name})
    unknown = {"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}
    await kube.patch(late, {"status": {"conditions": [unknown]}}, subresource="status")
    await run_pod(kube, namespace, "db-0", "late", SILENT)
    await run_pod(kube, namespace, "db-1", "late", REFUSING)
    await run_pod(kube, namespace, "db-2", "punctual", SILENT)
    await run_pod(kube, namespace, "db-3", "punctual", REFUSING)
    await run_pod(kube, namespace, "db-pooler-a", "late", SILENT, ready=False)

    async def both_are_reported() -> bool:
        events = await kube.list(EVENTS, Selection(namespace))
        said = " ".join(event.message for event in events if event.reason == REASON)
        return "took Pod/db-0 out of its Services" in said and "deleted Pod/db-pooler-a" in said

    try:
        async with operating(kube, namespace):
            await until(both_are_reported)
    finally:
        await kube.delete(late)
    pods = {pod.metadata.name: pod for pod in await kube.list(PODS, Selection(namespace)) if not pod.metadata.deleting}
    assert {name: pod.ready for name, pod in pods.items()} == {"db-0": False, "db-1": True, "db-2": True, "db-3": True}
    conditions = [(one.type, one.reason) for one in pods["db-0"].status.conditions]
    assert conditions == [("PodScheduled", ""), ("Ready", REASON)]

    async def is_back() -> bool:
        return (await kube.get(PODS.at(namespace, "db-0"))).ready

    silent.setsockopt(socket.SOL_SOCKET, SO_DETACH_FILTER, 0)
    async with operating(kube, namespace):
        await until(is_back)
