"""A TCP connection to a port of a pod, through the API server: the ``portforward`` subresource over a WebSocket.

Each message starts with a channel number: 0 for data, 1 for an error from the node. The first message on each channel
contains only the port (two bytes, little-endian). The protocol has no half-close, so EOF in either direction closes the
connection, as with ``kubectl port-forward`` for PostgreSQL clients.
"""

from __future__ import annotations

import asyncio
from typing import Any, Protocol

from pgherd.errors import Unreachable
from pgherd.http_library import aiohttp
from pgherd.kube.client import Kube
from pgherd.kube.resources import Ref

DATA, ERROR = 0, 1
BLOCK = 65536


class Rewriter(Protocol):
    """Sees all data, and returns the bytes to pass on."""

    def sent(self, data: bytes) -> bytes: ...

    def received(self, data: bytes) -> bytes: ...


async def forward(
    kube: Kube,
    pod: Ref[Any],
    port: int,
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
    rewriter: Rewriter | None = None,
) -> None:
    """Forward one connection until either side closes it.

    Raises :class:`~pgherd.errors.Unreachable` with the node's message if nothing listens on the port.
    """
    async with kube.connection.socket(f"{pod.path}/portforward", [("ports", str(port))]) as socket:
        directions = {
            asyncio.create_task(_send(socket, reader, rewriter)),
            asyncio.create_task(_receive(socket, writer, f"port {port} of {pod}", rewriter)),
        }
        try:
            done, _ = await asyncio.wait(directions, return_when=asyncio.FIRST_COMPLETED)
            for direction in done:
                direction.result()
        finally:
            for direction in directions:
                direction.cancel()
            await asyncio.gather(*directions, return_exceptions=True)


async def _send(
    socket: aiohttp.ClientWebSocketResponse, reader: asyncio.StreamReader, rewriter: Rewriter | None
) -> None:
    while data := await reader.read(BLOCK):
        if data := rewriter.sent(data) if rewriter else data:
            await socket.send_bytes(bytes((DATA,)) + data)


async def _receive(
    socket: aiohttp.ClientWebSocketResponse, writer: asyncio.StreamWriter, subject: str, rewriter: Rewriter | None
) -> None:
    begun: set[int] = set()
    async for message in socket:
        if message.type is not aiohttp.WSMsgType.BINARY or not message.data:
            continue
        channel, content = message.data[0], message.data[1:]
        if channel not in begun:
            begun.add(channel)
        elif channel == ERROR:
            raise Unreachable(f"{subject}: {content.decode('utf-8', 'replace')}")
        else:
            writer.write(rewriter.received(content) if rewriter else content)
            await writer.drain()
