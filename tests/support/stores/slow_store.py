"""An object store behind a distant or narrow line."""

from __future__ import annotations

import asyncio
import multiprocessing
import socket
from contextlib import closing, suppress
from urllib.parse import urlsplit

PIECE = 1 << 20


class DelayingProxy:
    """Forwards TCP connections in its own process. Both limits can change while it runs.

    ``seconds`` delays what a client sends first, or after an answer. ``rate`` is each connection's bytes a second.
    ``requests`` counts the delays, which without TLS is the number of requests.
    """

    def __init__(self, address: str) -> None:
        self.seconds, self.rate = (multiprocessing.Value("d", 0.0, lock=False) for _ in range(2))
        self.requests = multiprocessing.Value("q", 0, lock=False)
        self._store = urlsplit(address)
        with socket.create_server((self._store.hostname, 0)) as listener:
            self.address = f"{self._store.scheme}://{self._store.hostname}:{listener.getsockname()[1]}"
            forking = multiprocessing.get_context("fork")
            self._process = forking.Process(target=lambda: asyncio.run(self._serve(listener)), daemon=True)
            self._process.start()

    def close(self) -> None:
        self._process.kill()
        self._process.join()

    async def _serve(self, listener: socket.socket) -> None:
        await (await asyncio.start_server(self._forward, sock=listener, limit=PIECE)).serve_forever()

    async def _forward(self, client_in: asyncio.StreamReader, client_out: asyncio.StreamWriter) -> None:
        store_in, store_out = await asyncio.open_connection(self._store.hostname, self._store.port, limit=PIECE)
        is_answered = True

        async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            nonlocal is_answered
            with closing(writer), suppress(OSError):
                while piece := await reader.read(PIECE):
                    is_request, is_answered = reader is client_in and is_answered, reader is store_in
                    if is_request:
                        self.requests.value += 1
                        await asyncio.sleep(self.seconds.value)
                    if rate := self.rate.value:
                        await asyncio.sleep(len(piece) / rate)
                    writer.write(piece)
                    await writer.drain()

        await asyncio.gather(pump(client_in, store_out), pump(store_in, client_out))
