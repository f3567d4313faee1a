"""A conversation with a database pod (:mod:`pgjobs`). The pod ends its work when the connection closes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import msgspec

from pgherd.errors import JobError, UnknownJob, Unreachable
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, Process, started
from pgherd.kube.jobs import CONTAINER, NOT_FOUND, PROGRAM
from pgherd.kube.resources import Ref
from pgjobs import Answer, Request


class Conversation:
    """Sends one request at a time. Raises JobError with the pod's message, and Unreachable without a connection."""

    def __init__(self, process: Process, pod: Ref[Any]) -> None:
        self._process, self._pod = process, pod
        self._kind = ""
        self._output = bytearray()
        self._errors = b""

    async def ask(self, request: Request, timeout: float = 60.0) -> Any:
        """Return the result."""
        self._kind, self._errors = request.kind, b""
        try:
            async with asyncio.timeout(timeout):
                await self.send(msgspec.json.encode(request) + b"\n")
                return await self.answer()
        except (TimeoutError, ConnectionError):
            raise Unreachable(f"{self._pod} no longer answers") from None

    async def send(self, content: bytes) -> None:
        """Write to the program's input. Raises ConnectionError."""
        await self._process.write(content)

    async def answer(self) -> Any:
        """Return the result in the next line of the output."""
        searched = 0
        while (end := self._output.find(b"\n", searched)) < 0:
            searched = len(self._output)
            await self._receive()
        answer = msgspec.json.decode(await self.read(end + 1), type=Answer)
        if answer.error:
            raise UnknownJob.of(self._pod, self._kind) if answer.is_unknown else JobError(answer.error)
        return answer.result

    async def read(self, size: int) -> bytes:
        """Return exactly this many bytes of the output."""
        while len(self._output) < size:
            await self._receive()
        content = bytes(self._output[:size])
        del self._output[:size]
        return content

    async def _receive(self) -> None:
        status = self._process.exit_code
        if status == NOT_FOUND:
            raise UnknownJob.of(self._pod, self._kind)
        if status is not None:
            last = self._errors.decode(errors="replace").strip().rpartition("\n")[2]
            raise JobError(f"the program in {self._pod} exited with status {status}{last and ': '}{last}")
        try:
            output, errors = await self._process.read()
        except Unreachable:
            raise Unreachable(f"the connection to {self._pod} has closed") from None
        self._output += output
        if errors:
            self._errors = self._errors[-1000:] + errors


@asynccontextmanager
async def conversation(kube: Kube, pod: Ref[Any]) -> AsyncIterator[Conversation]:
    """Connect. The first request decides the kind of the conversation."""
    async with started(kube, pod, Command(PROGRAM, CONTAINER, stdin=b"")) as process:
        yield Conversation(process, pod)
