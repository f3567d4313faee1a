"""No client sees the session of another in either mode, and idle sessions delay neither a pause nor the pod's end."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from typing import Any

import psycopg
import pytest

from pgherd_pooler.gate import DRAIN_TIMEOUT
from tests.support.host.addresses import free_address, free_port
from tests.support.platform.platforms import eventually
from tests.support.servers.pooler_pod import SETUP, ask_gate, pooler_pod
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, binaries, running_server

pytestmark = pytest.mark.system

SCHEMA = """
CREATE ROLE shop LOGIN PASSWORD 'of shop'; CREATE ROLE retired NOLOGIN PASSWORD 'of shop' ROLE shop;
CREATE ROLE shop270105 LOGIN PASSWORD 'of shop' IN ROLE shop; ALTER ROLE shop270105 SET role = shop;
CREATE ROLE hurried LOGIN PASSWORD 'of shop'; ALTER ROLE hurried SET statement_timeout = 20;
GRANT CREATE ON SCHEMA public TO shop; CREATE SEQUENCE numbers; GRANT ALL ON numbers TO shop;
CREATE TABLE orders AS SELECT 'alice' AS tenant; GRANT SELECT ON orders TO shop;
ALTER TABLE orders ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON orders USING (tenant = current_setting('app.tenant', true))
"""
STATE = {
    "SET app.tenant = 'alice'": "SELECT count(*) FROM orders",
    "SET ROLE retired": "SELECT (current_user <> session_user)::int",
    "SET TimeZone = 'Asia/Tokyo'": "SELECT (current_setting('TimeZone') = 'Asia/Tokyo')::int",
    "CREATE TEMP TABLE basket ()": "SELECT count(to_regclass('basket'))",
    "PREPARE mine AS SELECT 1": "SELECT count(*) FROM pg_prepared_statements WHERE from_sql",
    "DECLARE held CURSOR WITH HOLD FOR SELECT 1": "SELECT count(*) FROM pg_cursors WHERE is_holdable",
    "LISTEN orders": "SELECT count(*) FROM pg_listening_channels()",
    "SELECT pg_advisory_lock(1)": "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'",
}
"""A statement that outlives its transaction → a query that returns 1 while it has an effect, and otherwise 0."""
WATCHING = "application_name = 'pgherd pooler' AND state = 'idle' AND backend_start < now() - interval '2 s'"
BACKEND = "SELECT pg_backend_pid()"


@dataclass(frozen=True)
class Pod:
    host: str
    port: int
    process: subprocess.Popen[bytes]

    def connect(self, user: str = "shop") -> psycopg.Connection[Any]:
        return psycopg.connect(f"{self.address} user={user}", autocommit=True, prepare_threshold=None)

    @property
    def address(self) -> str:
        return f"host={self.host} port={self.port} dbname=postgres user=shop password='of shop'"


def value(client: psycopg.Connection[Any], query: str) -> Any:
    return client.execute(query.encode()).fetchall()[0][0]


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with running_server(18, tls=True, login="md5") as made:
        with psycopg.connect(
            host=made.host, port=made.port, user="postgres", password=SUPERUSER_PASSWORD.reveal()
        ) as a:
            a.execute(";".join((*SETUP, SCHEMA)).encode())
        yield made


@contextlib.contextmanager
def running(server: Server, mode: str, size: int) -> Iterator[Pod]:
    def answers() -> bool:
        with contextlib.suppress(psycopg.OperationalError), pod.connect():
            return True
        return False

    port = free_port(host := free_address())
    variables = {"CONNECTION_POOLER_MODE": mode, "CONNECTION_POOLER_DEFAULT_SIZE": str(size)}
    with pooler_pod((host, port), (server.host, server.port), variables) as process:
        pod = Pod(host, port, process)
        eventually(answers, "the pooler takes clients")
        yield pod


@pytest.fixture(scope="module", params=["transaction", "session"])
def pod(server: Server, request: pytest.FixtureRequest) -> Iterator[Pod]:
    """All its clients get the same server connection."""
    with running(server, request.param, 1) as started:
        yield started


def test_the_next_client_finds_nothing_of_the_previous_one(pod: Pod) -> None:
    for statement, query in STATE.items():
        with pod.connect() as first, first.transaction():
            first.execute(statement.encode())
            # LISTEN takes effect at the commit.
            assert value(first, query) == 1 or statement.startswith("LISTEN"), statement
            backend = value(first, BACKEND)
        with pod.connect() as second:
            assert (value(second, BACKEND), value(second, query)) == (backend, 0), statement
    with pod.connect() as first:
        first.execute("SELECT nextval('numbers')")
    with pod.connect() as second, pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState):
        second.execute("SELECT currval('numbers')")


def test_a_rotated_login_keeps_acting_as_its_role(pod: Pod) -> None:
    for _ in range(2):
        with pod.connect("shop270105") as client:
            assert value(client, "SELECT current_user") == "shop"


@pytest.mark.parametrize("user", ["shop", "hurried"])
def test_a_short_timeout_does_not_save_the_session_from_its_reset(pod: Pod, user: str) -> None:
    """The timeout of ``hurried`` is a setting of the role, so it also applies to the reset."""
    tables = "DO $$ BEGIN FOR n IN 1..1000 LOOP EXECUTE format('CREATE TEMP TABLE t%s (a text)', n); END LOOP; END $$"
    with pod.connect(user) as first:
        first.execute(f"SET statement_timeout = 0; {tables}; SET statement_timeout = 20".encode())
    with pod.connect(user) as second:
        second.execute("SET statement_timeout = 0; CREATE TEMP TABLE t1 ()")
        assert value(second, "SHOW exit_on_error") == "off"


def test_a_restore_leaves_the_tables_visible(pod: Pod) -> None:
    programs = binaries(18) / "bin"
    with pod.connect() as client:
        client.execute("CREATE TABLE IF NOT EXISTS plain AS SELECT 1")
    dump = subprocess.check_output([programs / "pg_dump", "-Fc", "-t", "plain", pod.address])
    subprocess.run([programs / "pg_restore", "--clean", "-d", pod.address], input=dump, check=True)
    with pod.connect() as client:
        assert value(client, "SELECT count(*) FROM plain") == 1


@pytest.mark.parametrize("user", ["mistyped", "retired"])
def test_a_refused_login_is_no_error_of_the_configuration(pod: Pod, user: str) -> None:
    with pytest.raises(psycopg.OperationalError, match=r"no such user|authentication failed"):
        pod.connect(user)


def test_connected_clients_share_a_connection_but_not_their_state(server: Server) -> None:
    with running(server, "transaction", 1) as pod, pod.connect() as first, pod.connect() as second:
        first.prepare_threshold = second.prepare_threshold = 0
        for number, (statement, query) in enumerate(STATE.items()):
            first.execute(statement.encode(), prepare=False)
            assert value(second, query) == 0, statement
            assert first.execute("SELECT %s::int", [number]).fetchone() == (number,)
            assert second.execute("SELECT -%s::int", [number]).fetchone() == (-number,)
        assert value(first, BACKEND) == value(second, BACKEND)
        assert value(first, "SHOW TimeZone") == "Asia/Tokyo"


def test_idle_sessions_delay_neither_a_pause_nor_the_end_of_the_pod(server: Server) -> None:
    def newcomer() -> Any:
        with pod.connect() as client:
            return value(client, "SELECT 2")

    def is_closed(client: psycopg.Connection[Any]) -> bool:
        with contextlib.suppress(psycopg.OperationalError):
            client.execute("SELECT")
        return client.closed

    with running(server, "session", 5) as pod, pod.connect() as idle, ThreadPoolExecutor() as threads:
        idle.execute("SET app.tenant = 'alice'")
        before = value(idle, "SELECT clock_timestamp()")
        assert ask_gate(pod.host, "/pause?seconds=60") == "busy"
        assert (value(idle, "SELECT clock_timestamp()") - before).total_seconds() < DRAIN_TIMEOUT
        waiting = threads.submit(newcomer)
        with pytest.raises(TimeoutError):
            waiting.result(0.5)
        assert ask_gate(pod.host, "/resume") == "open"
        assert waiting.result(60) == 2
        assert value(idle, "SELECT count(*) FROM orders") == 1

        with pod.connect() as busy, pod.connect() as silent:
            silent.execute("SELECT")
            with busy.transaction():
                busy.execute("SELECT")
                pod.process.terminate()
                eventually(lambda: is_closed(idle), "the pod closes its sessions")
                assert value(busy, "SELECT 3") == 3
            assert pod.process.wait(60) == 0


def test_the_server_learns_that_clients_wait_for_sessions(server: Server) -> None:
    report = "SELECT count(*) FROM pg_stat_activity WHERE application_name ~ '^pgherd pooler waiting=1 .* sessions=1$'"
    with running(server, "session", 1) as pod, ThreadPoolExecutor() as threads, pod.connect() as second:
        with pod.connect() as first:
            first.execute("SELECT")
            waiting = threads.submit(value, second, "SELECT 2")
            eventually(lambda: value(first, report), "the queue is reported")
        assert waiting.result(60) == 2


def test_new_clients_get_what_a_direct_login_would_get_now(server: Server, pod: Pod) -> None:
    def login() -> tuple[str, str]:
        with pod.connect("helper") as client:
            return value(client, "SELECT current_user"), value(client, "SHOW TimeZone")

    secret = SUPERUSER_PASSWORD.reveal()
    with psycopg.connect(
        host=server.host, port=server.port, user="postgres", password=secret, autocommit=True
    ) as admin:
        admin.execute("DROP ROLE IF EXISTS helper; CREATE ROLE helper LOGIN PASSWORD 'of shop' IN ROLE shop")
        admin.execute("ALTER ROLE helper SET role = shop; ALTER ROLE helper SET TimeZone = 'Europe/Oslo'")
        assert login() == ("shop", "Europe/Oslo")
        watching = f"SELECT count(*) FROM pg_stat_activity WHERE {WATCHING}"
        eventually(lambda: login() == ("shop", "Europe/Oslo") and value(admin, watching), "the pod watches")
        admin.execute("REVOKE shop FROM helper; ALTER ROLE helper RESET role")
        admin.execute("ALTER ROLE helper SET TimeZone = 'Asia/Tokyo'")
        eventually(lambda: login() == ("helper", "Asia/Tokyo"), "the earlier login has ended")


SLOW_LOGIN = """
CREATE ROLE slow LOGIN PASSWORD 'of shop';
CREATE FUNCTION dawdle() RETURNS event_trigger LANGUAGE plpgsql AS $$
BEGIN IF session_user = 'slow' THEN PERFORM pg_advisory_xact_lock_shared(7); END IF; END $$;
CREATE EVENT TRIGGER dawdle ON login EXECUTE FUNCTION dawdle();
SELECT pg_advisory_lock(7)
"""


def test_a_changed_role_aborts_no_login_of_another(server: Server, pod: Pod) -> None:
    def login(user: str) -> object:
        with pod.connect(user) as client:
            return value(client, "SELECT current_user")

    def wait_for_comparison() -> None:
        now = value(admin, "SELECT now()::text")
        has_asked = f"SELECT count(*) FROM pg_stat_activity WHERE {WATCHING} AND query_start > '{now}'"
        eventually(lambda: value(admin, has_asked), "the pod has asked again")

    address = {"host": server.host, "port": server.port, "password": SUPERUSER_PASSWORD.reveal()}
    waiting = "SELECT array_agg(pid) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
    with (
        psycopg.connect(user="postgres", autocommit=True, **address) as admin,
        ThreadPoolExecutor() as threads,
        pod.connect() as busy,
        busy.transaction(),  # the pod watches only while it has a server connection
    ):
        admin.execute(SLOW_LOGIN)
        try:
            wait_for_comparison()
            wait_for_comparison()
            client = threads.submit(login, "slow")
            backends = eventually(lambda: value(admin, waiting), "the server login is under way")
            admin.execute("ALTER ROLE retired SET work_mem = '5MB'")
            wait_for_comparison()
            assert not wait([client], timeout=3).done  # PgBouncer would repeat an aborted login after a second
            assert value(admin, waiting) == backends
        finally:
            admin.execute("SELECT pg_advisory_unlock(7)")
            admin.execute("DROP FUNCTION dawdle CASCADE")
        assert client.result() == "slow"
        admin.execute("DROP ROLE slow")
