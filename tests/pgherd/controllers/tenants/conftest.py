from __future__ import annotations

from collections.abc import AsyncIterator, Iterator

import pytest

from tests.pgherd.controllers.tenants.shared_cluster import SharedCluster, shared_cluster
from tests.support.servers.postgresql_server import Server, running_server


@pytest.fixture(scope="module", params=[18, pytest.param(15, marks=pytest.mark.long)], ids="pg{}".format)
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    with running_server(request.param) as running:
        yield running


@pytest.fixture
async def shared(server: Server) -> AsyncIterator[SharedCluster]:
    async with shared_cluster(server) as made:
        yield made
