"""A conversation with a database pod (:mod:`pgjobs`). The pod ends its work when the connection closes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import aiohttp
import msgspec

from pgherd.errors import Forbidden, JobError, UnknownJob, Unreachable
from pgherd.kube.client import Kube
from pgherd.kube.execute import MISSING_RIGHT, OUTCOME, STDERR, STDIN, STDOUT, Command, exit_code
from pgherd.kube.jobs import CONTAINER, NOT_FOUND, PROGRAM, UNKNOWN_COMMAND
from pgherd.kube.resources import Ref
from pgjobs import Answer, Request


class Conversation:
    """Sends one request at a time. Raises JobError with the pod's message, and Unreachable without a connection."""

    def __init__(self, socket: aiohttp.ClientWebSocketResponse, pod: Ref[Any]) -> None:
        self._socket, self._pod = socket, pod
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
        await self._socket.send_bytes(bytes((STDIN,)) + content)

    async def answer(self) -> Any:
        """Return the result in the next line of the output."""
        searched = 0
        while (end := self._output.find(b"\n", searched)) < 0:
            searched = len(self._output)
            await self._receive()
        answer = msgspec.json.decode(await self.read(end + 1), type=Answer)
        if answer.error:
            raise (UnknownJob if answer.is_unknown else JobError)(answer.error)
        return answer.result

    async def read(self, size: int) -> bytes:
        """Return exactly this many bytes of the output."""
        while len(self._output) < size:
            await self._receive()
        content = bytes(self._output[:size])
        del self._output[:size]
        return content

    async def _receive(self) -> None:
        async for message in self._socket:
            data = message.data if isinstance(message.data, bytes) and message.data else b"\xff"
            if data[0] == STDOUT:
                self._output += memoryview(data)[1:]
                return
            if data[0] == STDERR:
                self._errors = self._errors[-1000:] + data[1:]
            elif data[0] == OUTCOME:
                if (status := exit_code(data[1:], f"exec in {self._pod}")) in (NOT_FOUND, UNKNOWN_COMMAND):
                    raise UnknownJob(f"the image of {self._pod} does not know the request {self._kind}")
                last = self._errors.decode(errors="replace").strip().rpartition("\n")[2]
                raise JobError(f"the program in {self._pod} exited with status {status}{last and ': '}{last}")
        raise Unreachable(f"the connection to {self._pod} has closed")


@asynccontextmanager
async def conversation(kube: Kube, pod: Ref[Any]) -> AsyncIterator[Conversation]:
    """Connect. The first request decides the kind of the conversation."""
    is_connected = False
    try:
        async with kube.connection.socket(f"{pod.path}/exec", Command(PROGRAM, CONTAINER, b"").parameters) as socket:
            is_connected = True
            yield Conversation(socket, pod)
    except Forbidden as refusal:
        if is_connected:
            raise
        raise Forbidden(f"{refusal}. {MISSING_RIGHT}", code=refusal.code, reason=refusal.reason) from None
