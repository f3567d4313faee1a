"""The WebSocket that exec needs, and its form for a plain connection."""

from __future__ import annotations

import asyncio
import io
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Protocol

from pgherd.plain_http import BLOCK, Answer, HttpConnection

if TYPE_CHECKING:
    import websocket

PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")
PING_SECONDS = 10.0


class WebSocket(Protocol):
    """The part of aiohttp's WebSocket that exec uses. Iteration yields messages until the connection ends."""

    @property
    def protocol(self) -> str | None: ...

    def __aiter__(self) -> AsyncIterator[Any]: ...

    async def __anext__(self) -> Any: ...

    async def send_bytes(self, data: bytes) -> None: ...

    async def ping(self) -> None: ...


@contextmanager
def pinging(socket: WebSocket) -> Iterator[None]:
    """Send pings, because proxies close a connection that is idle for a minute.

    aiohttp's own heartbeat closes the connection if a pong is late, which would abort a long copy.
    """

    async def ping() -> None:
        with suppress(OSError):
            while True:
                await asyncio.sleep(PING_SECONDS)
                await socket.ping()

    task = asyncio.create_task(ping())
    try:
        yield
    finally:
        task.cancel()


class PlainWebSocket:
    """A :class:`WebSocket` on a connection whose handshake has got this ``answer``."""

    def __init__(self, connection: HttpConnection, answer: Answer) -> None:
        import websocket  # few commands open a WebSocket, and those with aiohttp use its own

        self.protocol = answer.headers.get("Sec-Websocket-Protocol")
        self._connection = connection
        self._socket = _Socket(connection.writer, answer.body)
        self._frames = websocket.WebSocket()
        self._frames.sock = self._socket  # type: ignore[assignment]

    def __aiter__(self) -> PlainWebSocket:
        return self

    async def __anext__(self) -> websocket.ABNF:
        import websocket

        with suppress(EOFError, OSError, websocket.WebSocketException):
            message = await self._receive()
            if message.opcode != websocket.ABNF.OPCODE_CLOSE:
                return message
        raise StopAsyncIteration

    async def send_bytes(self, data: bytes) -> None:
        """Send a message, with backpressure. Raises ConnectionError."""
        self._frames.send_bytes(data)
        await self._connection.writer.drain()

    async def ping(self) -> None:
        self._frames.ping()

    def close(self) -> None:
        """Announce the end. The caller closes the connection."""
        self._frames.send_close()

    async def _receive(self) -> websocket.ABNF:
        while True:
            with suppress(BlockingIOError):  # the library keeps the incomplete frame
                message: websocket.ABNF = self._frames.recv_data_frame()[1]
                return message
            if not (received := await self._connection.reader.read(BLOCK)):
                raise EOFError
            self._socket.received = io.BytesIO(received)


class _Socket:
    """The non-blocking socket that websocket-client expects."""

    def __init__(self, writer: asyncio.StreamWriter, received: bytes) -> None:
        self._writer = writer
        self.received = io.BytesIO(received)

    def gettimeout(self) -> float:
        return 0

    def recv(self, size: int) -> bytes:
        if data := self.received.read(size):
            return data
        raise BlockingIOError

    def send(self, data: bytes) -> int:
        if not self._writer.is_closing():
            self._writer.write(data)
        return len(data)
