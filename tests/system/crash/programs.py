"""Stand-ins for the programs that the operator starts in a database pod.

An upgrade or a restore in place finishes immediately and reports this on its pod, as ``pgherd_instance.jobs.upgrade``
does. ``tests/pgherd_instance`` covers the real programs.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence

import msgspec

from localkube.api import Exec, LogOptions, Object
from pgjobs import Answer, Phase, Report, Request, annotation_of
from tests.support.host.addresses import free_address
from tests.system.crash.kubelet import Kubelet


class Done:
    """A command that passes its input to ``handle``, and succeeds with ``output``."""

    def __init__(self, handle: Callable[[bytes], None] = lambda _: None, output: bytes = b"") -> None:
        self._handle, self._output, self._read = handle, output, asyncio.Event()
        if not output:
            self._read.set()

    async def write(self, data: bytes) -> None:
        self._handle(data)
        self._read.set()

    async def close_stdin(self) -> None: ...

    async def resize(self, width: int, height: int) -> None: ...

    async def kill(self) -> None:
        self._read.set()

    async def stdout(self) -> AsyncIterator[bytes]:
        await self._read.wait()
        yield self._output

    async def stderr(self) -> AsyncIterator[bytes]:
        yield b""

    async def wait(self) -> int:
        await self._read.wait()
        return 0


class PassedTrial(Done):
    """Answers as the server's start and psql do if all values work."""

    async def stdout(self) -> AsyncIterator[bytes]:
        yield b'{"max_connections": ["postmaster", "integer", "", "1", "262143"],'
        yield b' "work_mem": ["user", "integer", "kB", "64", "2147483647"]}'

    async def stderr(self) -> AsyncIterator[bytes]:
        yield b'"end-of-trial"; required WAL directory "pg_wal" does not exist'


class Programs:
    """The parts of :class:`localkube.cluster.Cluster`'s node that the operator uses."""

    def __init__(self, kubelet: Kubelet) -> None:
        self._kubelet = kubelet

    async def exec(
        self, namespace: str, pod: str, container: str, command: Sequence[str], *, tty: bool, stdin: bool
    ) -> Exec:
        """Start an upgrade or a restore. A trial of parameters passes."""
        if "trial" in command or "PGAPPNAME=pgherd trial" in command:
            return PassedTrial()

        def run(line: bytes) -> None:
            request = msgspec.json.decode(line, type=Request)
            self._kubelet.upgrade(namespace, pod.rpartition("-")[0], request.arguments["version"])
            report = Report(id=request.id, goal=request.goal, phase=Phase.DONE, message="all is done")
            self._kubelet.annotate(namespace, pod, {annotation_of(request.kind): msgspec.json.encode(report).decode()})

        return Done(run, msgspec.json.encode(Answer(result=True)))

    def logs(self, namespace: str, pod: str, container: str, options: LogOptions) -> AsyncIterator[bytes]:
        return Done().stdout()

    def cluster_ip(self, service: Object) -> str:
        return free_address()

    def release_ip(self, address: str) -> None: ...
