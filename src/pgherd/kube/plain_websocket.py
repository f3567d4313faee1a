"""The WebSocket of a plain connection."""

from __future__ import annotations

import asyncio
import io
from contextlib import suppress

import websocket

from pgherd.plain_http import BLOCK, Answer, HttpConnection


class PlainWebSocket:
    """A :class:`~pgherd.kube.websocket.WebSocket` on a connection whose handshake has got this ``answer``."""

    def __init__(self, connection: HttpConnection, answer: Answer) -> None:
        self.protocol = answer.headers.get("Sec-Websocket-Protocol")
        self._connection = connection
        self._socket = _Socket(connection.writer, answer.body)
        self._frames = websocket.WebSocket()
        self._frames.sock = self._socket  # type: ignore[assignment]

    def __aiter__(self) -> PlainWebSocket:
        return self

    async def __anext__(self) -> websocket.ABNF:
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
