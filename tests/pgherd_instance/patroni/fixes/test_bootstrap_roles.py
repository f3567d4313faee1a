"""Patroni's bootstrap creates its roles however long that takes, and never logs their passwords."""

from __future__ import annotations

import traceback
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import psycopg
import pytest
from patroni.exceptions import PostgresException
from patroni.postgresql.bootstrap import Bootstrap
from patroni.postgresql.connection import ConnectionPool
from psycopg.conninfo import conninfo_to_dict

from pgherd_instance.patroni.fixes.bootstrap import create_role
from tests.pgherd_instance.pods import wait
from tests.pgherd_instance.queries import conninfo, rows
from tests.support.servers.postgresql_server import Server, running_server

pytestmark = pytest.mark.system

PASSWORD = "only the Secret has it"
WAITS_LONGER_THAN_THE_TIMEOUT = """
SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND now() - query_start > interval '2.5 s'
"""


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with running_server(18) as server:
        yield server


@pytest.fixture
def bootstrap(server: Server) -> Iterator[Bootstrap]:
    """Patroni's bootstrap, with the timeout that its heartbeat connection has."""
    pool = ConnectionPool()
    pool.conn_kwargs = {**conninfo_to_dict(conninfo(server)), "options": "-c statement_timeout=2000"}
    heartbeat = pool.get("heartbeat")
    yield Bootstrap(SimpleNamespace(query=heartbeat.query, connection=heartbeat.get))
    assert heartbeat.query("SHOW statement_timeout") == [("2s",)]
    pool.close()


def test_a_slow_role_is_created(server: Server, bootstrap: Bootstrap) -> None:
    with ThreadPoolExecutor() as threads, psycopg.connect(conninfo(server)) as other:
        other.execute("CREATE ROLE standby")
        created = threads.submit(
            create_role, Bootstrap.create_or_update_role, bootstrap, "standby", PASSWORD, ["REPLICATION"]
        )
        wait("the role waits", lambda: created.done() or rows(server, WAITS_LONGER_THAN_THE_TIMEOUT))
        other.rollback()
        created.result()
    assert rows(server, "SELECT rolreplication FROM pg_roles WHERE rolname = 'standby'") == [(True,)]


def test_an_error_does_not_show_the_password(server: Server, bootstrap: Bootstrap) -> None:
    with pytest.raises(PostgresException, match=r'the role pg_mine: role name "pg_mine" is reserved') as raised:
        create_role(Bootstrap.create_or_update_role, bootstrap, "pg_mine", PASSWORD, [])
    assert PASSWORD not in "".join(traceback.format_exception(raised.value)) + server.log.read_text()
