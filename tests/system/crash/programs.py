"""Stand-ins for the programs that the operator starts in a database pod.

An upgrade or a restore in place finishes immediately and reports this on its pod, as ``pgherd_instance.jobs.upgrade``
does. ``tests/pgherd_instance`` covers the real programs.
"""

from __future__ import annotations

import itertools
import json
import os
import re
from collections.abc import AsyncIterator, Sequence

from localkube.api import Exec, LogOptions, Object
from pgherd.facts.upgrades import REPORT
from tests.system.crash.kubelet import Kubelet


class Done:
    """A command that succeeded without output."""

    async def write(self, data: bytes) -> None: ...

    async def close_stdin(self) -> None: ...

    async def resize(self, width: int, height: int) -> None: ...

    async def kill(self) -> None: ...

    async def stdout(self) -> AsyncIterator[bytes]:
        for piece in (b"",):
            yield piece

    stderr = stdout

    async def wait(self) -> int:
        return 0


class Programs:
    """The parts of :class:`localkube.cluster.Cluster`'s node that the operator uses."""

    def __init__(self, kubelet: Kubelet) -> None:
        self._kubelet = kubelet
        self._numbers = itertools.count(1)

    async def exec(
        self, namespace: str, pod: str, container: str, command: Sequence[str], *, tty: bool, stdin: bool
    ) -> Exec:
        """Start an upgrade or a restore."""
        script = " ".join(command)
        version, operation = (re.search(rf"{name}=([\w-]+)", script) for name in ("PGVERSION", "PGHERD_OPERATION"))
        assert version is not None, script
        assert operation is not None, script
        self._kubelet.upgrade(namespace, pod.rpartition("-")[0], version[1])
        report = {"operation": operation[1], "phase": "done", "message": "all is done"}
        self._kubelet.annotate(namespace, pod, {REPORT: json.dumps(report)})
        return Done()

    def logs(self, namespace: str, pod: str, container: str, options: LogOptions) -> AsyncIterator[bytes]:
        return Done().stdout()

    def cluster_ip(self, service: Object) -> str:
        number = next(self._numbers)
        return f"127.{1 + os.getpid() % 100}.{number // 250}.{number % 250 + 1}"

    def release_ip(self, address: str) -> None: ...
