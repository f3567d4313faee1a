"""A step keeps the poolers paused until the old server takes no more clients."""

import aiohttp
import pytest

from pgherd.act.waiting import POSTGRESQL_PORT, becomes_silent
from pgherd.patroni.client import Members
from tests.support.host.addresses import free_address
from tests.support.servers.postgresql_server import running_server

pytestmark = pytest.mark.system


async def test_a_server_that_outlives_its_patroni_is_not_silent():
    address = free_address()
    async with aiohttp.ClientSession() as http:
        with running_server(18, {"listen_addresses": address, "port": str(POSTGRESQL_PORT)}, tls=True):
            assert not await becomes_silent(Members(http), address, seconds=1)
        assert await becomes_silent(Members(http), address, seconds=60)
