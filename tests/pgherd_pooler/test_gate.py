"""A real PgBouncer in front of PostgreSQL: clients are paused between transactions, and always resume."""

from __future__ import annotations

import contextlib
import functools
import os
import signal
import socket
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import psutil
import psycopg
import pytest
from prometheus_client.parser import text_string_to_metric_families

from pgherd.desired.poolers.known_settings import KNOWN_SETTINGS
from pgherd_pooler import console
from pgherd_pooler.configuration import whole_cpus
from pgherd_pooler.gate import PORT
from pgherd_pooler.listener import Listener
from tests.support.host.addresses import free_address, free_port
from tests.support.servers.pooler_pod import PASSWORD, SETUP, ask_gate, pooler_pod
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server

pytestmark = pytest.mark.xdist_group("instance-pooler-gate")

HOST = free_address()
ask = functools.partial(ask_gate, HOST)


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with running_server(18, tls=True, login="md5") as made:
        address = made.address()
        with psycopg.connect(
            host=made.host, port=made.port, user="postgres", password=SUPERUSER_PASSWORD.reveal(), autocommit=True
        ) as connection:
            for statement in (*SETUP, "ALTER SYSTEM SET password_encryption = 'scram-sha-256'"):
                connection.execute(statement)
        assert address.port == made.port
        yield made


@pytest.fixture(scope="module")
def pooler(pod: tuple[int, int]) -> int:
    """The port of its PgBouncers."""
    return pod[0]


@pytest.fixture(scope="module")
def pod(server: Server) -> Iterator[tuple[int, int]]:
    """The pod's main process with two PgBouncers: its port and its pid."""
    port = free_port(HOST)
    with pooler_pod((HOST, port), (server.host, server.port), {"CONNECTION_POOLER_PROCESSES": "2"}) as process:
        deadline = time.monotonic() + 120
        while not _answers(port):
            assert process.poll() is None, "the pooler ended"
            assert time.monotonic() < deadline, "the pooler takes no clients"
            time.sleep(0.05)
        yield port, process.pid


def connect(port: int) -> psycopg.Connection:
    password = SUPERUSER_PASSWORD.reveal()
    return psycopg.connect(host=HOST, port=port, user="postgres", password=password, dbname="postgres", autocommit=True)


def _answers(port: int) -> bool:
    try:
        with connect(port) as connection:
            urllib.request.urlopen(f"http://{HOST}:{PORT}", timeout=60).close()
            return connection.execute("SELECT 1").fetchone() == (1,)
    except (psycopg.OperationalError, urllib.error.URLError):
        return False


def waiting(port: int) -> tuple[threading.Thread, list[object]]:
    """A client that begins a transaction now, and its answer once it has one."""
    answers: list[object] = []

    def client() -> None:
        with connect(port) as connection:
            answers.append(connection.execute("SELECT 2").fetchone())

    thread = threading.Thread(target=client)
    thread.start()
    return thread, answers


@pytest.mark.system
def test_clients_wait_while_it_is_closed_and_none_is_refused(pooler: int) -> None:
    with connect(pooler) as before:
        before.execute("SELECT 1")
        assert ask("/pause?seconds=60") == "paused"
        clients = [waiting(pooler) for _ in range(8)]
        clients[0][0].join(0.5)
        assert [answers for _, answers in clients] == [[]] * 8
        assert ask("/resume") == "open"
        for thread, answers in clients:
            thread.join(60)
            assert answers == [(2,)]
        assert before.execute("SELECT 3").fetchone() == (3,), "a session outlives it"


@pytest.mark.system
def test_metrics_add_up_all_processes(pooler: int) -> None:
    with contextlib.ExitStack() as clients:
        for _ in range(6):
            clients.enter_context(connect(pooler)).execute("SELECT 1")
        text = urllib.request.urlopen(f"http://{HOST}:8080/metrics", timeout=60).read().decode()
    samples = [sample for family in text_string_to_metric_families(text) for sample in family.samples]
    values = {
        one.name: one.value for one in samples if one.labels in ({}, {"database": "postgres", "user": "postgres"})
    }
    assert values["pgbouncer_up"] == 1
    assert {"pgbouncer_stats_totals_sent_bytes_total", "pgbouncer_stats_sent_bytes_total"} <= {s.name for s in samples}
    assert values["pgbouncer_pools_client_active_connections"] >= 6
    assert values["pgbouncer_config_max_client_connections"] == 10000


def test_its_ports_open_without_a_name_lookup(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "gethostbyaddr", lambda host: pytest.fail(f"{host} was looked up"))
    with Listener((HOST, 0), BaseHTTPRequestHandler) as listener:
        socket.create_connection(listener.server_address, 60).close()


@pytest.mark.system
def test_it_opens_by_itself(pooler: int) -> None:
    """The caller that closed the gate has died."""
    assert ask("/pause?seconds=1") == "paused"
    thread, answers = waiting(pooler)
    thread.join(60)
    assert answers == [(2,)]


@pytest.mark.system
def test_a_pause_that_is_late_does_not_stay(pooler: int) -> None:
    """Its deadline passes before PgBouncer receives it."""
    for _ in range(5):
        ask("/pause?seconds=0")
    thread, answers = waiting(pooler)
    thread.join(60)
    assert answers == [(2,)]


def children(pid: int, word: str) -> set[int]:
    """Return the children whose command line contains the text. Other children may end meanwhile."""
    return {
        process.pid
        for process in psutil.process_iter(["ppid", "cmdline"])
        if process.info["ppid"] == pid and word in " ".join(process.info["cmdline"] or ())
    }


@pytest.mark.system
def test_a_pooler_that_does_not_answer_is_resumed_again(pod: tuple[int, int]) -> None:
    port, main = pod
    assert ask("/pause?seconds=60") == "paused"
    bouncers = children(main, "usr/sbin/pgbouncer")
    assert len(bouncers) == 2
    opening = threading.Thread(target=ask, args=("/resume",))
    try:
        for bouncer in bouncers:
            os.kill(bouncer, signal.SIGSTOP)
        opening.start()
        opening.join(console.TIMEOUT + 0.5)
        assert opening.is_alive()
    finally:
        for bouncer in bouncers:
            os.kill(bouncer, signal.SIGCONT)
    opening.join(120)
    assert _answers(port)
    with psycopg.connect(host=HOST, port=port, user="pooler", password=PASSWORD, dbname="pgbouncer") as admin:
        admin.autocommit = True
        assert ("server_lifetime", "3600") in [row[:2] for row in admin.execute("SHOW CONFIG")]
        assert {row[0] for row in admin.execute("SHOW CONFIG")} <= KNOWN_SETTINGS


@pytest.mark.system
def test_a_running_transaction_is_reported_and_not_cut(pooler: int) -> None:
    with connect(pooler) as busy:
        with busy.transaction():
            busy.execute("SELECT 1")
            assert ask("/pause?seconds=20") == "busy"
            assert busy.execute("SELECT 4").fetchone() == (4,)
        assert ask("/resume") == "open"
        assert busy.execute("SELECT 5").fetchone() == (5,)


@pytest.mark.system
def test_unauthorized_requests_do_not_close_it(pooler: int) -> None:
    assert ask("/pause?seconds=60", password="guessed") == "401"
    nonce = urllib.request.urlopen(f"http://{HOST}:{PORT}", timeout=60).read().decode().strip()
    assert ask("/resume", nonce=nonce) == "open"
    assert ask("/resume", nonce=nonce) == "401", "the same request again"
    assert _answers(pooler)


def _use_until_closed(client: psycopg.Connection) -> None:
    for _ in range(2000):
        client.execute("SELECT 7")
        time.sleep(0.05)


@pytest.mark.system
def test_a_pod_that_leaves_lets_transactions_end_and_then_closes(pod: tuple[int, int]) -> None:
    """The last test of this file: it ends the pod. A client that stays connected does not hold it."""
    port, main = pod
    with connect(port) as idle, connect(port) as busy:
        idle.execute("SELECT 1")
        with busy.transaction():
            busy.execute("SELECT 1")
            os.kill(main, signal.SIGTERM)
            refused = time.monotonic() + 120
            while _answers(port):
                assert time.monotonic() < refused, "it goes on taking clients"
            assert busy.execute("SELECT 6").fetchone() == (6,)
        with pytest.raises(psycopg.OperationalError):
            _use_until_closed(idle)


@pytest.mark.system
@pytest.mark.parametrize(
    ("files", "number"),
    [
        ({"cpu.max": "250000 100000\n"}, 2),
        ({"cpu.max": "50000 100000\n"}, 1),
        ({"cpu.max": "max 100000\n"}, 1),
        ({"cpu/cpu.cfs_quota_us": "400000\n", "cpu/cpu.cfs_period_us": "100000\n"}, 4),
        ({"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"}, 1),
        ({}, 1),
    ],
)
def test_one_process_for_each_cpu_that_the_container_may_use(
    tmp_path: Path, files: dict[str, str], number: int
) -> None:
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(content)
    assert whole_cpus({}, tmp_path) == number
