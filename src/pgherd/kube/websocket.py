"""The WebSocket that exec needs, and the client's frames of RFC 6455 for a plain connection."""

from __future__ import annotations

import asyncio
import os
import struct
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple, Protocol

PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")
PING_SECONDS = 10.0

_BINARY, _CLOSE, _PING, _PONG = 2, 8, 9, 10
_FINAL = _MASKED = 0x80
_TWO_BYTES, _EIGHT_BYTES = 126, 127
"""Values in place of a frame's length, which announce a longer field."""
_NORMAL_CLOSURE = (1000).to_bytes(2)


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


class Message(NamedTuple):
    data: bytes


class PlainWebSocket:
    """A :class:`WebSocket` on streams that have completed the handshake."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, protocol: str | None) -> None:
        self._reader, self._writer = reader, writer
        self.protocol = protocol

    def __aiter__(self) -> PlainWebSocket:
        return self

    async def __anext__(self) -> Message:
        fragments = []
        while True:
            try:
                is_final, opcode, payload = await self._read_frame()
            except (EOFError, OSError):
                raise StopAsyncIteration from None
            if opcode == _CLOSE:
                raise StopAsyncIteration
            if opcode == _PING:
                self._write_frame(_PONG, payload)
            elif opcode != _PONG:
                fragments.append(payload)
                if is_final:
                    return Message(b"".join(fragments))

    async def send_bytes(self, data: bytes) -> None:
        """Send a message, with backpressure. Raises ConnectionError."""
        self._write_frame(_BINARY, data)
        await self._writer.drain()

    async def ping(self) -> None:
        self._write_frame(_PING, b"")

    def close(self) -> None:
        """Announce the end. The caller closes the streams."""
        self._write_frame(_CLOSE, _NORMAL_CLOSURE)

    async def _read_frame(self) -> tuple[bool, int, bytes]:
        first, length = await self._reader.readexactly(2)
        if length >= _TWO_BYTES:
            length = int.from_bytes(await self._reader.readexactly(2 if length == _TWO_BYTES else 8))
        return bool(first & _FINAL), first & 0x0F, await self._reader.readexactly(length)

    def _write_frame(self, opcode: int, payload: bytes) -> None:
        if not self._writer.is_closing():
            self._writer.write(_header(opcode, len(payload)) + _masked(payload))


def _header(opcode: int, length: int) -> bytes:
    if length < _TWO_BYTES:
        return struct.pack("!BB", _FINAL | opcode, _MASKED | length)
    if length < 1 << 16:
        return struct.pack("!BBH", _FINAL | opcode, _MASKED | _TWO_BYTES, length)
    return struct.pack("!BBQ", _FINAL | opcode, _MASKED | _EIGHT_BYTES, length)


def _masked(payload: bytes) -> bytes:
    """Return a random key, followed by the payload XOR that key."""
    key, length = os.urandom(4), len(payload)
    repeated = (key * (length // 4 + 1))[:length]
    return key + (int.from_bytes(payload) ^ int.from_bytes(repeated)).to_bytes(length)
