"""A real PgBouncer without a usable server: clients wait, and none of them gets an error."""

from __future__ import annotations

import contextlib
import json
import subprocess
import urllib.request
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass

import psycopg
import pytest

from pgherd_pooler.gate import PORT
from pgherd_pooler.resolver import is_supported
from tests.support.host.addresses import free_address
from tests.support.kube.api_client import eventually
from tests.support.servers.pooler_pod import PASSWORD, SETUP, ask_gate, pooler_pod
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server
from tests.support.servers.server_control import pg_ctl

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("instance-pooler-outages")]

PASSWORDS = {"postgres": SUPERUSER_PASSWORD.reveal(), "pooler": PASSWORD, "watcher": "of the watcher"}


def connect(host: str, port: int = 5432, user: str = "postgres", database: str = "postgres") -> psycopg.Connection:
    return psycopg.connect(host=host, port=port, user=user, password=PASSWORDS[user], dbname=database, autocommit=True)


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with running_server(18, tls=True, login="md5") as made:
        with connect(made.host, made.port) as session:
            for statement in (*SETUP, f"CREATE ROLE watcher LOGIN PASSWORD '{PASSWORDS['watcher']}'"):
                session.execute(statement)
        try:
            yield made
        finally:
            pg_ctl(made, "stop", "-m", "immediate")


@dataclass(frozen=True)
class Pooler:
    host: str
    process: subprocess.Popen
    threads: ThreadPoolExecutor

    def show(self, subject: str, user: str = "pooler") -> list[dict]:
        with connect(self.host, user=user, database="pgbouncer") as console:
            return console.cursor(row_factory=psycopg.rows.dict_row).execute(f"SHOW {subject}").fetchall()

    def in_recovery(self, session: psycopg.Connection | None = None) -> Future[bool]:
        """Send a query in the background, in a new session by default."""

        def client() -> bool:
            with contextlib.nullcontext(session) if session else connect(self.host) as connected:
                return connected.execute("SELECT pg_is_in_recovery()").fetchone()[0]

        return self.threads.submit(client)

    def settle(self) -> None:
        """Wait for PgBouncer's own logins. If the server stops during one of them, it fails."""
        eventually(lambda: not any(row["sv_login"] for row in self.show("POOLS")), "PgBouncer has its connections")

    def keeps_waiting(self, sessions: list[psycopg.Connection]) -> list[Future[bool]]:
        """Start clients one by one, so that each arrives after PgBouncer has tried to connect for the previous one."""
        eventually(lambda: not self.show("SERVERS"), "the server connections are closed")
        clients = []
        for session in (*sessions, None, None):
            clients.append(self.in_recovery(session))
            eventually(
                lambda: clients[-1].done() or sum(row["cl_waiting"] for row in self.show("POOLS")) == len(clients),
                "the client waits",
            )
        done, _ = wait(clients, timeout=0.5, return_when="FIRST_COMPLETED")
        assert [client.result() for client in done] == []
        return clients


@contextlib.contextmanager
def started(server: Server, **variables: str) -> Iterator[Pooler]:
    host = free_address()
    more = {f"CONNECTION_POOLER_{name}": value for name, value in variables.items()}
    with ThreadPoolExecutor(8) as threads, pooler_pod((host, 5432), (server.host, server.port), more) as process:
        made = Pooler(host, process, threads)
        eventually(lambda: made.show("VERSION"), "PgBouncer listens")
        yield made


@pytest.fixture(scope="module")
def pooler(server: Server) -> Iterator[Pooler]:
    with started(server, WRITABLE="true") as made:
        yield made


@pytest.fixture(autouse=True)
def settled(pooler: Pooler) -> None:
    pooler.settle()


@pytest.mark.parametrize("mode", ["immediate", "fast"])
def test_clients_wait_while_the_server_is_down(server: Server, pooler: Pooler, mode: str) -> None:
    with connect(pooler.host) as first, connect(pooler.host) as second:
        pooler.settle()
        pg_ctl(server, "stop", "-m", mode)
        try:
            clients = pooler.keeps_waiting([first, second])
        finally:
            pg_ctl(server, "restart")
        assert [client.result(120) for client in clients] == [False] * 4


def test_clients_wait_until_the_server_is_promoted(server: Server, pooler: Pooler) -> None:
    with connect(pooler.host) as session:
        pooler.settle()
        server.log.with_name("data").joinpath("standby.signal").touch()
        pg_ctl(server, "restart")
        try:
            clients = pooler.keeps_waiting([session])
            # With its defaults, PgBouncer's DNS library would give up within two seconds.
            assert not wait(clients, timeout=2, return_when="FIRST_COMPLETED").done
            with started(server) as for_replicas:
                assert for_replicas.in_recovery().result(120) is True
        finally:
            pg_ctl(server, "promote")
        assert [client.result(120) for client in clients] == [False] * 3


def test_a_pause_during_an_outage_leaves_no_error_behind(server: Server, pooler: Pooler) -> None:
    with connect(pooler.host) as first, connect(pooler.host) as second:
        pooler.settle()
        pg_ctl(server, "stop", "-m", "immediate")
        try:
            clients = pooler.keeps_waiting([first])
            assert ask_gate(pooler.host, "/pause?seconds=100") == "paused"
        finally:
            pg_ctl(server, "restart")
        clients.append(pooler.in_recovery(second))
        assert not wait(clients, timeout=0.5, return_when="FIRST_COMPLETED").done
        assert ask_gate(pooler.host, "/resume") == "open"
        assert [client.result(120) for client in clients] == [False] * 4


def test_a_prepared_pause_lets_no_client_use_a_connection_that_is_still_open(server: Server) -> None:
    with started(server) as pooler, connect(pooler.host) as session:
        for _ in range(5):
            assert ask_gate(pooler.host, "/prepare") == "prepared"
            assert pooler.in_recovery(session).result(120) is False
            assert ask_gate(pooler.host, "/pause?seconds=100") == "paused"
            client = pooler.in_recovery(session)
            assert not wait([client], timeout=0.2).done
            assert ask_gate(pooler.host, "/resume") == "open"
            assert client.result(120) is False
        delay = lambda: next(row["value"] for row in pooler.show("CONFIG") if row["key"] == "server_check_delay")  # noqa: E731
        eventually(lambda: delay() == "30", "the preparation is undone")


def test_a_pause_ends_by_itself_when_another_server_answers(server: Server, pooler: Pooler) -> None:
    assert ask_gate(pooler.host, "/pause?seconds=120&until=other-server") == "paused until other-server"
    clients = pooler.keeps_waiting([])
    pg_ctl(server, "restart")
    assert [client.result(60) for client in clients] == [False] * 2
    assert ask_gate(pooler.host, "/wait") == "open"


def test_a_gate_that_has_not_seen_the_server_leaves_the_end_to_the_operator(server: Server, pooler: Pooler) -> None:
    pg_ctl(server, "stop")
    try:
        assert ask_gate(pooler.host, "/pause?seconds=120&until=other-server") == "paused until resume"
    finally:
        pg_ctl(server, "restart")
    assert ask_gate(pooler.host, "/resume") == "open"


def test_a_new_pod_holds_clients_until_the_limit(server: Server) -> None:
    pg_ctl(server, "stop")
    try:
        with started(server, PATIENCE="1000", EXTRA_QUERY_WAIT_TIMEOUT="1") as pooler:
            for _ in range(2):
                with pytest.raises(psycopg.OperationalError, match="query_wait_timeout"):
                    connect(pooler.host)
    finally:
        pg_ctl(server, "restart")


def test_a_server_that_refuses_the_poolers_role_is_not_waited_for(server: Server, pooler: Pooler) -> None:
    with connect(server.host, server.port) as direct, connect(pooler.host) as session:
        pooler.settle()
        direct.execute("ALTER ROLE pooler NOLOGIN")
        try:
            direct.execute(
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                "WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
            )
            eventually(lambda: not pooler.show("SERVERS"), "the server connections are closed")
            assert pooler.in_recovery(session).result(120) is False
        finally:
            direct.execute("ALTER ROLE pooler LOGIN")
    # PgBouncer repeats the refusal for `server_login_retry`.
    eventually(lambda: connect(pooler.host), "clients log in again").close()


def test_settings_change_without_a_new_process(pooler: Pooler) -> None:
    with connect(pooler.host) as session:
        change = "/settings?CONNECTION_POOLER_DEFAULT_SIZE=7&INFRASTRUCTURE_ROLES=watcher"
        assert ask_gate(pooler.host, change) == "changed"
        for refused in ("PGHOST=elsewhere", "CONNECTION_POOLER_DEFAULT_SIZE=many", "INFRASTRUCTURE_ROLES=a%0Ab"):
            assert ask_gate(pooler.host, f"/settings?{refused}") == "400"
        assert ask_gate(pooler.host, "/settings?CONNECTION_POOLER_DEFAULT_SIZE=9", password="guessed") == "401"
        settings = {row["key"]: row["value"] for row in pooler.show("CONFIG", "watcher")}
        assert settings["default_pool_size"] == "7"
        reported = json.load(urllib.request.urlopen(f"http://{pooler.host}:{PORT}/settings", timeout=60))
        assert (reported["CONNECTION_POOLER_DEFAULT_SIZE"], reported["INFRASTRUCTURE_ROLES"]) == ("7", "watcher")
        assert pooler.in_recovery(session).result(120) is False


def test_a_terminating_pod_serves_its_clients_until_they_leave(server: Server) -> None:
    with started(server, DRAIN_SECONDS="1000") as pooler:
        with connect(pooler.host) as session:
            pooler.process.terminate()
            with pytest.raises(subprocess.TimeoutExpired):
                pooler.process.wait(1.5)
            assert pooler.in_recovery(session).result(120) is False
        assert pooler.process.wait(120) == 0


def test_clients_can_be_paused_without_the_resolver(server: Server) -> None:
    with started(server, WAIT_FOR_SERVER="false") as pooler, connect(pooler.host) as session:
        assert {row["host"] for row in pooler.show("DATABASES") if row["name"] == "postgres"} == {server.host}
        pooler.settle()
        assert ask_gate(pooler.host, "/pause?seconds=100") == "paused"
        clients = pooler.keeps_waiting([session])
        assert ask_gate(pooler.host, "/resume") == "open"
        assert [client.result(120) for client in clients] == [False] * 3


@pytest.mark.parametrize(
    ("line", "supported"),
    [("adns: c-ares 1.34.5", True), ("adns: c-ares 1.18.1", False), ("adns: evdns2", False)],
)
def test_the_resolver_needs_a_recent_c_ares(line: str, *, supported: bool) -> None:
    assert is_supported(f"PgBouncer 1.24.1\nlibevent 2.1.13-stable\n{line}\n") is supported
