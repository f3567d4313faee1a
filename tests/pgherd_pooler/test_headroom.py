"""Two real pooler pods in front of a small server: their idle connections lock no client out."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Iterator, Sequence

import psycopg
import pytest

from tests.support.host.addresses import free_address
from tests.support.host.polling import eventually
from tests.support.servers.pooler_pod import PASSWORD, SETUP, pooler_pod
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("instance-pooler-headroom")]

TENANTS = [f"tenant_{number}" for number in range(6)]
LIMITED = {"limited_role": "ROLE", "limited_database": "DATABASE"}
PASSWORDS = {"postgres": SUPERUSER_PASSWORD.reveal(), "pooler": PASSWORD}


def connect(host: str, user: str, port: int = 5432, database: str = "") -> psycopg.Connection:
    password = PASSWORDS.get(user, "of a tenant")
    return psycopg.connect(host=host, port=port, user=user, password=password, dbname=database or user, autocommit=True)


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with running_server(18, {"max_connections": "43"}, tls=True, login="md5") as made:
        yield made


@pytest.fixture(scope="module")
def admin(server: Server) -> Iterator[psycopg.Connection]:
    with connect(server.host, "postgres", server.port) as session:
        for statement in SETUP:
            session.execute(statement)
        for name in (*TENANTS, *LIMITED, "doomed"):
            session.execute(f"CREATE ROLE {name} LOGIN PASSWORD 'of a tenant'")
            session.execute(f"CREATE DATABASE {name} OWNER {name} STRATEGY file_copy")
        # With a higher limit, the last idle connection rightly stays if the others go first.
        for name, kind in LIMITED.items():
            session.execute(f"ALTER {kind} {name} CONNECTION LIMIT 2")
        yield session


@pytest.fixture(scope="module")
def pods(server: Server, admin: psycopg.Connection) -> Iterator[list[str]]:
    hosts = [free_address(), free_address()]
    with contextlib.ExitStack() as stack:
        for host in hosts:
            stack.enter_context(pooler_pod((host, 5432), (server.host, server.port), {}))
        for host in hosts:
            eventually(lambda host=host: idle_timeout(host), "PgBouncer listens", ignored=(psycopg.OperationalError,))
        yield hosts


@pytest.fixture(autouse=True)
def empty_pools(admin: psycopg.Connection, pods: list[str]) -> None:
    admin.execute("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usesysid > 10")
    eventually(lambda: all(idle_timeout(host) == 600 for host in pods), "the usual timeout applies")


def idle_timeout(host: str) -> float:
    with connect(host, "pooler", database="pgbouncer") as console:
        return next(float(row[1]) for row in console.execute("SHOW CONFIG") if row[0] == "server_idle_timeout")


def connections(admin: psycopg.Connection, role: str) -> int:
    return admin.execute("SELECT count(*) FROM pg_stat_activity WHERE usename = %s", [role]).fetchone()[0]


@contextlib.contextmanager
def transactions(hosts: Sequence[str], role: str) -> Iterator[None]:
    """Hold one transaction for each entry of ``hosts``, and commit them all at the end."""
    with contextlib.ExitStack() as stack:
        for host in hosts:
            session = stack.enter_context(connect(host, role))
            stack.enter_context(session.transaction())
            session.execute("SELECT 1")
        yield


def test_tenants_take_turns_with_more_connections_than_the_server_has(server: Server, pods: list[str]) -> None:
    for tenant in TENANTS:
        with transactions(pods * 5, tenant):
            connect(server.host, TENANTS[0], server.port).close()
    assert "remaining connection slots" not in server.log.read_text()


def test_direct_clients_get_the_connections_but_no_transaction_ends(
    server: Server, admin: psycopg.Connection, pods: list[str]
) -> None:
    with transactions(pods * 3, TENANTS[0]):
        pass
    with transactions(pods, TENANTS[1]), contextlib.ExitStack() as direct:
        assert (connections(admin, TENANTS[0]), idle_timeout(pods[0])) == (6, 600)
        for _ in range(20):
            direct.enter_context(connect(server.host, TENANTS[2], server.port))
        eventually(lambda: connections(admin, TENANTS[0]) == 0, "the idle connections are closed")


@pytest.mark.parametrize("name", LIMITED)
def test_one_pod_makes_room_for_another_below_a_limit(admin: psycopg.Connection, pods: list[str], name: str) -> None:
    for host in pods:
        with transactions([host] * 2, name):
            pass
        eventually(lambda: connections(admin, name) == 0, "the idle connections are closed")


def test_idle_connections_go_if_the_server_cannot_be_asked(admin: psycopg.Connection, pods: list[str]) -> None:
    with transactions(pods[:1], TENANTS[0]):
        pass
    admin.execute("ALTER ROLE pooler NOLOGIN")
    try:
        admin.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'pooler'")
        eventually(lambda: connections(admin, TENANTS[0]) == 0, "the idle connection is closed")
    finally:
        admin.execute("ALTER ROLE pooler LOGIN")
    # PgBouncer repeats the refusal for `server_login_retry`, also in a pod that had no client.
    for host in pods:
        login = functools.partial(connect, host, TENANTS[0])
        eventually(login, "clients log in again", ignored=(psycopg.OperationalError,)).close()


def test_only_a_connected_client_keeps_a_database_from_being_dropped(
    admin: psycopg.Connection, pods: list[str]
) -> None:
    with transactions(pods, "doomed"):
        pass
    with connect(pods[0], "doomed"), pytest.raises(psycopg.errors.ObjectInUse):
        admin.execute("DROP DATABASE doomed")
    admin.execute("DROP DATABASE doomed")
