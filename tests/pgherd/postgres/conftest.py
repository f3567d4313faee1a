"""One server for each of several major versions. The tests of one version run on one worker."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator

import pytest

from localkube.node import packages
from pgherd.postgres.connection import Connection, connect
from tests.support.servers.postgresql_server import Server, running_server

ALL_MAJORS = {12: [pytest.mark.system], 14: [pytest.mark.long], 16: [pytest.mark.long], 18: [], 19: [pytest.mark.long]}
MAJORS = {major: marks for major, marks in ALL_MAJORS.items() if major in packages.MAJORS + packages.PREVIEWS}
"""Versions with their marks. `make test` uses the newest final one, and `make test-system` the oldest."""


@pytest.fixture(
    scope="session",
    params=[
        pytest.param(major, id=f"pg{major}", marks=[pytest.mark.xdist_group(f"pg{major}"), *marks])
        for major, marks in MAJORS.items()
    ],
)
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    with running_server(request.param, {"shared_preload_libraries": "pg_stat_statements"}) as server:
        yield server


@pytest.fixture
async def conn(server: Server) -> AsyncIterator[Connection]:
    async with connect(server.address(), writable=True) as conn:
        yield conn
