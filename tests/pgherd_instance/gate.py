"""A TCP proxy that can be closed, which drops its connections and refuses new ones."""

from __future__ import annotations

import asyncio
import contextlib

from tests.support.host.addresses import free_port

HOST = "127.0.0.1"


class Gate:
    """Belongs to one event loop. ``port`` stays reserved while the gate is closed."""

    def __init__(self, server: int) -> None:
        self.port = free_port(HOST)
        self._to = server
        self._ends: set[asyncio.StreamWriter] = set()

    async def open(self) -> None:
        self._server = await asyncio.start_server(self._join, HOST, self.port)

    async def close(self) -> None:
        self._server.close()
        for end in self._ends:
            end.transport.abort()

    async def _join(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            answers, server = await asyncio.open_connection(HOST, self._to)
            self._ends |= {writer, server}
            await asyncio.gather(self._copy(reader, server), self._copy(answers, writer))
            self._ends -= {writer, server}

    @staticmethod
    async def _copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            while data := await source.read(65536):
                target.write(data)
                await target.drain()
        target.close()
