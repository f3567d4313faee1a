"""The roll call finds members that publish nothing."""

from __future__ import annotations

import asyncio

from aiohttp import web
from aiohttp.test_utils import RawTestServer

from pgherd.controllers.roll_call import RollCall
from pgherd.facts.key import Key


async def test_only_a_member_that_is_not_alive_starts_a_pass() -> None:
    key, statuses, silent = Key("shop", "acid-shop"), [200, 200, 503], asyncio.Queue[Key]()

    async def health(_: web.BaseRequest) -> web.Response:
        return web.Response(status=statuses.pop(0))

    async with RawTestServer(health) as patroni, asyncio.TaskGroup() as group, asyncio.timeout(60):
        calling = group.create_task(RollCall({key: (patroni.host,)}, patroni.port).run(silent.put_nowait, period=0.02))
        assert await silent.get() == key
        assert statuses == []
        await patroni.close()
        assert await silent.get() == key
        calling.cancel()
