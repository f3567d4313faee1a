"""The listener of a Service, with real sockets."""

from __future__ import annotations

import asyncio

from localkube.node.proxy import Listener

HOST = "127.0.0.1"


async def greet(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.write(b"hello")
    writer.close()


async def test_an_update_with_the_same_targets_closes_no_new_connection() -> None:
    """Patroni writes to the Endpoints in every loop, to renew the leader lock."""
    async with await asyncio.start_server(greet, HOST) as server:
        listener, targets = Listener(HOST, 0), (server.sockets[0].getsockname(),)
        await listener.follow(targets)
        address = listener._server.sockets[0].getsockname()

        async def update() -> None:
            while True:
                await listener.follow(targets)
                await asyncio.sleep(0)

        updates = asyncio.create_task(update())
        try:
            reader, writer = await asyncio.open_connection(*address)
            assert await reader.read() == b"hello"
            writer.close()
        finally:
            updates.cancel()
            listener.close()
