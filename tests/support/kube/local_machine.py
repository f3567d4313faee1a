"""A whole localkube in a temporary home, with loopback addresses of its own, for tests that need real pods."""

from __future__ import annotations

import contextlib
import os
import shutil
import tempfile
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

import pytest

from localkube.api import LogOptions, Object, Status
from localkube.cluster import Cluster
from localkube.node import processes
from localkube.node.agent import Agent, NodeSettings
from localkube.node.images import Images
from localkube.node.processes import end_pods
from localkube.runners import equip
from localkube.verbs import Verbs
from tests.support.host.addresses import free_network
from tests.support.host.polling import PATIENCE, until
from tests.support.host.scratch import disk_folder

IMAGES: Object = {
    "test/python": {"command": ["{python}", "-c", "print('no command given')"]},
    "test/patroni": {
        "command": ["{python}", "-m", "patroni", "/etc/patroni/patroni.yml"],
        "programs": {"patronictl": ["{python}", "-c", "from patroni.ctl import ctl; ctl()"]},
        "packages": [{"kind": "postgresql", "major_from": {"env": ["PGVERSION"], "default": 17}}],
    },
}
T = TypeVar("T")


@dataclass
class LocalMachine:
    cluster: Cluster
    agent: Agent
    settings: NodeSettings

    @property
    def api(self) -> Verbs:
        return self.cluster.api

    def pod(self, name: str) -> Object:
        return self.api.get("pods", "default", name)

    def container(self, name: str, index: int = 0) -> Object:
        """The status of a pod's container."""
        status: Object = self.pod(name)["status"]["containerStatuses"][index]
        return status

    def root(self, pod: str, container: str) -> Path:
        return self.settings.home / "pods" / self.pod(pod)["metadata"]["uid"][:8] / container

    def make_pod(self, name: str, script: str, **more: Any) -> Object:
        """A pod of one container, ``c``, that runs a shell script; ``spec`` and ``metadata`` go into the pod."""
        spec, metadata = more.pop("spec", {}), more.pop("metadata", {})
        container = {"name": "c", "image": "test/python", "command": ["/bin/sh", "-c", script], **more}
        grace = {"terminationGracePeriodSeconds": 5}
        body = {"metadata": {"name": name, **metadata}, "spec": {**grace, "containers": [container], **spec}}
        return self.api.create("pods", body)

    async def until(self, what: str, ready: Callable[[], T], seconds: float = PATIENCE) -> T:
        """Return the first true result. A missing object counts as false."""
        return await until(ready, what, seconds, ignored=(Status, KeyError, IndexError), details=self._events_and_logs)

    def _events_and_logs(self) -> str:
        lines = [f"{e['reason']}: {e['message']} ({e['count']})" for e in self.api.list("events")][-20:]
        for log in sorted(self.settings.home.glob("pods/*/.logs/*.log")):
            lines.append(f"\n{log.name}: {log.read_text()[-1500:]}")
        return "\n".join(lines)

    async def running(self, name: str) -> Object:
        return await self.until(f"{name} runs", lambda: "running" in self.container(name)["state"] and self.pod(name))

    async def logs(self, name: str, container: str = "c", **options: Any) -> str:
        chunks = [c async for c in self.agent.logs("default", name, container, LogOptions(**options))]
        return b"".join(chunks).decode()

    async def logged(self, name: str, text: str, container: str = "c") -> str:
        """Wait until a container has logged this text, and return its whole log."""

        async def log_with_text() -> str:
            log = await self.logs(name, container)
            return log if text in log else ""

        return await self.until(f"{name} writes {text!r}", log_with_text)

    async def run(self, name: str, *command: str, container: str = "c") -> tuple[int, str]:
        """Run a command in a container, and return its exit code and both outputs."""
        session = await self.agent.exec("default", name, container, command, tty=False, stdin=False)
        output = b"".join([c async for c in session.stdout()] + [c async for c in session.stderr()])
        return await session.wait(), output.decode()


@contextlib.asynccontextmanager
async def local_machine(home: Path | None = None, **settings: Any) -> AsyncIterator[LocalMachine]:
    """Run a localkube. If ``home`` is given, it is kept with its pods. Otherwise everything is stopped and removed."""
    place = home or disk_folder("lk-")
    place.chmod(0o755)
    network = settings.pop("network", "") or free_network()
    chosen = NodeSettings(
        home=place,
        cache=Path(tempfile.gettempdir()) / f"pgherd-tests-{os.getuid()}",  # that of postgresql_server.binaries
        images=Images.from_config({"images": settings.pop("images", IMAGES)}),
        network=network,
        **settings,
    )
    cluster = Cluster(place)
    agent = equip(cluster, chosen)
    try:
        await cluster.start()
        yield LocalMachine(cluster, agent, chosen)
    finally:
        await cluster.stop()
        if home is None:
            await end_pods(place)
            # One of our threads may still be removing a deleted pod, and two removals can collide.
            while place.exists():
                shutil.rmtree(place, ignore_errors=True)


EVERY_WAY = pytest.mark.parametrize("namespaces", [True, False], ids=["pid-namespace", "sub-reaper"])


def all_of(machine: LocalMachine, pod: str) -> set[int]:
    return processes.members(machine.container(pod)["containerID"].removeprefix("localkube://"))
