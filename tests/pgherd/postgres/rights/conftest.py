from __future__ import annotations

from collections.abc import AsyncIterator, Iterator

import pytest
from psycopg import sql

from tests.pgherd.controllers.tenants.shared_cluster import session
from tests.pgherd.postgres.rights.installation import Installation, installation
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server

QUICK = {"log_statement": "none", "wal_level": "minimal", "max_wal_senders": "0", "password_encryption": "md5"}
"""SCRAM would take a third of the time."""


@pytest.fixture(scope="package", params=[15, 18], ids="pg{}".format)
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    """Since PostgreSQL 16, each membership has its own options."""
    with running_server(request.param, QUICK, login="md5") as running:
        with session(running) as admin:
            admin.execute(sql.SQL("ALTER ROLE postgres PASSWORD {}").format(SUPERUSER_PASSWORD.reveal()))
        yield running


@pytest.fixture
async def cluster(server: Server) -> AsyncIterator[Installation]:
    async with installation(server) as made:
        yield made
