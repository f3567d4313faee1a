"""One cluster delays neither the Lease nor the failover of another, and a hung operator loses its Lease."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from types import FrameType
from typing import Any

import pytest

import pgherd
from pgherd.facts.objects.postgresql import read_status
from pgherd.kube.client import Kube
from pgherd.kube.resources import CONFIG_MAPS, LEASES, PODS, POSTGRESQLS
from pgherd.main import Options, run
from tests.pgherd.kube.conftest import Server, new_namespace
from tests.pgherd.kube.resources import cluster
from tests.support.host.addresses import free_address
from tests.support.host.polling import until

pytestmark = pytest.mark.system

SILENT = free_address()
LABELS = {"application": "spilo", "cluster-name": "acid-a"}


@asynccontextmanager
async def operator(server: Server, kube: Kube, namespace: str) -> AsyncIterator[None]:
    options = Options(str(server.kubeconfig), environment={"OPERATOR_NAMESPACE": namespace}, qps=1000, listen="off")
    task = asyncio.create_task(run(options))

    async def leads() -> bool:
        return await kube.find(LEASES.at(namespace, "pgherd")) is not None

    try:
        await until(leads)
        yield
    finally:
        task.cancel()
        await task


async def is_reported(kube: Kube, namespace: str, name: str) -> bool:
    return "observedGeneration" in read_status(await kube.get(POSTGRESQLS.at(namespace, name)))


async def set_state(kube: Kube, namespace: str, pod: str, state: dict[str, Any]) -> None:
    container = {"name": "postgres", "state": state}
    status = {"phase": "Running", "podIP": SILENT, "containerStatuses": [container]}
    await kube.patch(PODS.at(namespace, pod), {"status": status}, subresource="status")


async def silent_members(kube: Kube, namespace: str) -> None:
    """Create three members, of which the first holds the lock and the second is its synchronous standby."""
    for name in ("acid-a-0", "acid-a-1", "acid-a-2"):
        metadata = {"name": name, "namespace": namespace, "labels": LABELS}
        spec = {"containers": [{"name": "postgres", "image": "any"}]}
        await kube.create(PODS, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
        await set_state(kube, namespace, name, {"running": {}})
    lock = {"leader": "acid-a-0", "renewTime": "2026-05-04T10:00:00+00:00"}
    for key, content in (("leader", lock), ("sync", {"leader": "acid-a-0", "sync_standby": "acid-a-1"})):
        metadata = {"name": f"acid-a-{key}", "namespace": namespace, "labels": LABELS, "annotations": content}
        await kube.create(CONFIG_MAPS, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})


async def test_a_dead_primary_loses_its_lock_while_a_pass_waits_for_silent_pods(
    local: Server, local_kube: Kube
) -> None:
    namespace, asked = await new_namespace(local_kube), list[asyncio.StreamWriter]()

    async def is_released() -> bool:
        lock = await local_kube.get(CONFIG_MAPS.at(namespace, "acid-a-leader"))
        return "leader" not in lock.metadata.annotations

    await silent_members(local_kube, namespace)
    async with await asyncio.start_server(lambda _, writer: asked.append(writer), SILENT, 8008):
        async with operator(local, local_kube, namespace):
            await local_kube.create(POSTGRESQLS, cluster(namespace, "acid-a", numberOfInstances=3))
            await until(lambda: bool(asked))
            await set_state(local_kube, namespace, "acid-a-0", {"terminated": {"finishedAt": "2026-05-04T10:00:07Z"}})
            await until(is_released)
            assert not await is_reported(local_kube, namespace, "acid-a"), "the first pass is still waiting"
        for writer in asked:
            writer.close()


@contextmanager
def turns() -> Iterator[list[int]]:
    """Count the lines of the operator that each turn of the event loop executes."""
    lines, source, previous = [0], f"{Path(pgherd.__file__).parent}/", sys.gettrace()

    def count(*_: Any) -> Any:
        lines[-1] += 1
        return count

    def enter(frame: FrameType, *_: Any) -> Any:
        if frame.f_code.co_name == "_run_once":
            lines.append(0)
        return count if frame.f_code.co_filename.startswith(source) else None

    sys.settrace(enter)
    try:
        yield lines
    finally:
        sys.settrace(previous)


async def test_the_event_loop_does_not_compute_for_a_large_manifest(local: Server, local_kube: Kube) -> None:
    """It only hands out and counts the finished steps, which takes a few lines for each."""
    namespace, users = await new_namespace(local_kube), {f"u{number}": list[str]() for number in range(300)}
    async with operator(local, local_kube, namespace):
        await local_kube.create(POSTGRESQLS, cluster(namespace, "acid-a"))
        await until(lambda: is_reported(local_kube, namespace, "acid-a"))
        ref = POSTGRESQLS.at(namespace, "acid-a")

        async def is_done() -> bool:
            return bool(read_status(await local_kube.get(ref))["observedGeneration"] == 2)

        with turns() as lines:
            await local_kube.patch(ref, {"spec": {"users": users}})
            await until(is_done)
    assert max(lines) < 40 * len(users)
