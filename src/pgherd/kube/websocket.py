"""The WebSocket that exec needs."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Protocol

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
