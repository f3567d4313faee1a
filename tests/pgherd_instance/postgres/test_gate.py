"""Subscriptions apply nothing while the gate is closed, and everything afterwards."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
from psycopg import sql

from pgherd_instance.postgres import gate, sessions
from pgherd_instance.postgres.gate import HOLD_DIRECTORY
from pgherd_instance.system.errors import InstanceError
from tests.pgherd_instance.queries import conninfo, rows
from tests.support.host.polling import eventually
from tests.support.servers.postgresql_server import Server, running_replica, running_server

pytestmark = pytest.mark.system

NUMBERS = "SELECT array_agg(n ORDER BY n) FROM numbers"


@pytest.fixture(scope="module", params=[18, *(pytest.param(major, marks=pytest.mark.long) for major in range(12, 18))])
def publisher(request: pytest.FixtureRequest) -> Iterator[Server]:
    """A server that subscribes to itself. It has no workers, so only a promoted copy applies the changes."""
    settings = {"wal_level": "logical", "max_logical_replication_workers": "0"}
    with running_server(request.param, settings, login="trust") as server:
        rows(server, "CREATE TABLE numbers (n int); CREATE PUBLICATION numbers FOR TABLE numbers")
        rows(server, "SELECT pg_create_logical_replication_slot('numbers', 'pgoutput')")
        options = "create_slot = false, copy_data = false" + (", disable_on_error" if server.major >= 15 else "")
        source = sql.quote(conninfo(server))
        rows(server, f"CREATE SUBSCRIPTION numbers CONNECTION {source} PUBLICATION numbers WITH ({options})")
        yield server


@pytest.fixture
def replica(publisher: Server) -> Iterator[Server]:
    with running_replica(publisher, "user=postgres", {"wal_retrieve_retry_interval": "200ms"}) as server:
        for file in data_of(server).glob("*.conf"):
            file.chmod(0o644)  # the test may replace them as another user
        yield server


def data_of(server: Server) -> Path:
    return server.log.with_name("data")


def inside(server: Server) -> sessions.Session:
    return sessions.connect(f"host={data_of(server)} port={server.port} user=postgres")


def wait_for_log(server: Server, text: str, count: int) -> None:
    eventually(lambda: server.log.read_text().count(text) >= count, f"the log has {text}")


def assert_held(server: Server) -> None:
    refusal = "could not load library"
    wait_for_log(server, refusal, server.log.read_text().count(refusal) + 2)
    with inside(server) as session:
        assert sessions.value(session, NUMBERS) is None
        session.execute("DO 'BEGIN END'")  # other libraries still load


def test_a_subscription_waits_through_a_promotion_and_a_crash(publisher: Server, replica: Server) -> None:
    with inside(replica) as session:
        gate.shut(data_of(replica), session.execute)
        assert sessions.value(session, "SELECT pg_promote()")
        rows(publisher, "INSERT INTO numbers VALUES (1), (2)")
        assert_held(replica)
        os.kill(session.info.backend_pid, signal.SIGKILL)
    wait_for_log(replica, "ready to accept connections", 2)
    gate.prepare_start(data_of(replica))
    rows(publisher, "INSERT INTO numbers VALUES (3)")
    assert_held(replica)
    with inside(replica) as session:
        gate.release(data_of(replica), session.execute)
    eventually(lambda: rows(replica, NUMBERS) == [([1, 2, 3],)], "the subscription continues")
    assert rows(replica, "SHOW dynamic_library_path") == [("$libdir",)]


def test_a_gate_that_would_not_hold_them_says_so(replica: Server) -> None:
    with inside(replica) as session:
        session.execute("ALTER SYSTEM SET dynamic_library_path = '$libdir'")
        with pytest.raises(InstanceError, match="ALTER SYSTEM RESET dynamic_library_path"):
            gate.shut(data_of(replica), session.execute)
        session.execute("ALTER SYSTEM RESET dynamic_library_path")
        gate.shut(data_of(replica), session.execute)


def test_a_demoted_primary_may_stream(tmp_path: Path) -> None:
    gate.mark(tmp_path, closed=True)
    gate.prepare_start(tmp_path)
    assert (tmp_path / HOLD_DIRECTORY).exists()
    (tmp_path / "standby.signal").touch()
    gate.prepare_start(tmp_path)
    assert not (tmp_path / HOLD_DIRECTORY).exists()


def test_the_users_search_path_stays(tmp_path: Path) -> None:
    file, own = tmp_path / "postgresql.conf", "dynamic_library_path = '/team''s:$libdir'\n"
    file.write_text(own)
    for closed in (True, True, False):
        with gate.editing(tmp_path):
            gate.mark(tmp_path, closed=closed)
        assert file.read_text().count(f"{HOLD_DIRECTORY}:/team''s:$libdir'") == closed
    assert file.read_text() == own
