"""A restart ends the poolers' pause only once the old server has stopped."""

from __future__ import annotations

import asyncio

from pgherd.act.waiting import EVERY, POSTGRESQL_PORT, wait_for_stop
from tests.support.host.addresses import free_address


async def test_only_a_port_that_was_open_counts_as_stopped() -> None:
    address, visits = free_address(), asyncio.Queue[None]()

    def accept(_: asyncio.StreamReader, connection: asyncio.StreamWriter) -> None:
        connection.close()
        visits.put_nowait(None)

    stop = asyncio.create_task(wait_for_stop(address))
    await asyncio.wait([stop], timeout=2 * EVERY)
    async with asyncio.timeout(60):
        async with await asyncio.start_server(accept, address, POSTGRESQL_PORT):
            for _ in range(2):
                await visits.get()
            assert not stop.done()
        await stop
