"""A real PgBouncer that was left paused, disabled or stopped serves its clients again."""

from __future__ import annotations

import signal
import subprocess
from collections.abc import Iterator

import psutil
import pytest

from tests.support.host.addresses import free_address, free_port
from tests.support.host.polling import eventually
from tests.support.servers.pooler_pod import PASSWORD, SETUP, ask_gate, pooler_pod
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, binaries, running_server

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("pooler-watchdog")]

HOST = free_address()
PORT = free_port(HOST)
# Without the resolver, the gate uses the same pause as the console.
VARIABLES = {"CONNECTION_POOLER_LONGEST_PAUSE": "1", "CONNECTION_POOLER_WAIT_FOR_SERVER": "false"}


def succeeds(database: str, command: str = "SELECT 1", **login: str) -> bool:
    """Run psql, which can be ended while it waits."""
    login = {"PGHOST": HOST, "PGPORT": str(PORT), "PGUSER": "pooler", "PGPASSWORD": PASSWORD, **login}
    psql = (binaries(18) / "bin/psql", "-X", database, "-c", command)
    try:
        return subprocess.run(psql, env=login, timeout=3 if command == "SELECT 1" else 60, check=False).returncode == 0
    except subprocess.TimeoutExpired:
        return False


@pytest.fixture(scope="module")
def pod() -> Iterator[psutil.Process]:
    with running_server(18, tls=True, login="md5") as server:
        address = {"PGHOST": server.host, "PGPORT": str(server.port)}
        for statement in (*SETUP, 'CREATE DATABASE "my shop"'):
            assert succeeds("postgres", statement, **address, PGUSER="postgres", PGPASSWORD=SUPERUSER_PASSWORD.reveal())
        with pooler_pod((HOST, PORT), (server.host, server.port), VARIABLES) as process:
            eventually(lambda: succeeds("my shop"))
            yield psutil.Process(process.pid)


@pytest.mark.usefixtures("pod")
@pytest.mark.parametrize("command", ['DISABLE "my shop"', "PAUSE", 'PAUSE "my shop"', 'KILL "my shop"', "SUSPEND"])
def test_a_command_of_the_console_is_undone(command: str) -> None:
    assert succeeds("pgbouncer", command)
    eventually(lambda: succeeds("my shop"))


def test_a_stopped_process_continues(pod: psutil.Process) -> None:
    (pgbouncer,) = (child for child in pod.children() if child.name() != "psql")
    pgbouncer.send_signal(signal.SIGSTOP)
    eventually(lambda: succeeds("my shop"))


@pytest.mark.usefixtures("pod")
def test_the_pause_of_a_switchover_is_kept() -> None:
    assert ask_gate(HOST, "/pause?seconds=60") == "paused"
    assert not succeeds("my shop")
    assert ask_gate(HOST, "/resume") == "open"
    eventually(lambda: succeeds("my shop"))
