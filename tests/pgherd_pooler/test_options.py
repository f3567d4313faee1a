"""A startup option takes effect through the pooler, is named in its log, or refuses the login."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest

from tests.support.host.addresses import free_address, free_port
from tests.support.platform.platforms import eventually
from tests.support.servers.pooler_pod import SETUP, pooler_pod
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server

pytestmark = pytest.mark.system

DROPPED = ("search_path=tenant_b", "statement_timeout=5s", "default_transaction_read_only=on", "app.token=hunter2")
KEPT = "-c TimeZone=Asia/Tokyo -c IntervalStyle=iso_8601 -c extra_float_digits=3"
SHOW_KEPT = "SELECT current_setting('TimeZone'), current_setting('IntervalStyle')"


def connect(host: str, port: int, options: str = "", database: str = "postgres") -> psycopg.Connection:
    login = {"user": "postgres", "password": SUPERUSER_PASSWORD.reveal(), "dbname": database}
    return psycopg.connect(host=host, port=port, options=options, autocommit=True, **login)


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with running_server(18, tls=True, login="md5") as made:
        with connect(made.host, made.port) as connection:
            connection.execute(";".join(SETUP).encode())
        yield made


@contextlib.contextmanager
def pooler(server: Server, log: Path, **variables: str) -> Iterator[tuple[str, int]]:
    def answers() -> bool:
        with contextlib.suppress(psycopg.OperationalError), connect(host, port):
            return True
        return False

    port = free_port(host := free_address())
    with log.open("wb") as output, pooler_pod((host, port), (server.host, server.port), variables, output):
        eventually(answers, "the pooler takes clients")
        yield host, port


def test_a_dropped_option_is_named_once_without_its_value(server: Server, tmp_path: Path) -> None:
    with pooler(server, log := tmp_path / "log") as address:
        for _ in range(2):
            with connect(*address, f"{KEPT} -c {' -c '.join(DROPPED)} -c app.lines=a\\\nhunter2") as client:
                assert client.execute(SHOW_KEPT).fetchone() == ("Asia/Tokyo", "iso_8601")
    warnings = [line for line in log.read_text().splitlines() if "startupOptions: refuse" in line]
    assert [line.split()[5] for line in warnings] == [*(one.partition("=")[0] for one in DROPPED), "app.lines"]
    assert "hunter2" not in log.read_text()
    assert "DEBUG" not in log.read_text()
    assert "exiting" in log.read_text().splitlines()[-1], "PgBouncer's own log is complete"


def test_a_busy_pooler_stops_reporting_each_query(server: Server, tmp_path: Path) -> None:
    def is_quiet() -> bool:
        for _ in range(500):
            client.execute("SELECT 1")
        return ("verbose", "0") in (row[:2] for row in console.execute("SHOW CONFIG"))

    admin = {"CONNECTION_POOLER_EXTRA_ADMIN_USERS": "postgres"}
    with (
        pooler(server, tmp_path / "log", **admin) as address,
        connect(*address) as client,
        connect(*address, database="pgbouncer") as console,
    ):
        console.prepare_threshold = None
        assert not is_quiet()
        eventually(is_quiet, "the debug messages are off")


def test_the_strict_setting_refuses_the_login(server: Server, tmp_path: Path) -> None:
    strict = {"CONNECTION_POOLER_EXTRA_IGNORE_STARTUP_PARAMETERS": "extra_float_digits"}
    with pooler(server, tmp_path / "log", **strict) as address:
        for option in DROPPED:
            with pytest.raises(psycopg.OperationalError, match=f"in options: {option.partition('=')[0]}"):
                connect(*address, f"-c {option}")
        with connect(*address, KEPT) as client:
            assert client.execute(SHOW_KEPT).fetchone() == ("Asia/Tokyo", "iso_8601")
