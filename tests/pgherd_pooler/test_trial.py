"""A pod reports that its real PgBouncer cannot connect, although the pod itself reaches the server."""

from __future__ import annotations

import contextlib
import urllib.request

import psycopg
import pytest

from pgherd_pooler.gate import ERROR, PORT, UNREACHABLE
from tests.support.host.addresses import free_address
from tests.support.host.polling import eventually
from tests.support.servers.pooler_pod import PASSWORD, SETUP, pooler_pod
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server

pytestmark = [pytest.mark.system, pytest.mark.long, pytest.mark.xdist_group("pooler-trial")]

PODS = {
    "healthy": {},
    "statement mode": {"MODE": "statement"},
    "refuses the trial": {"EXTRA_AUTH_TYPE": "hba", "EXTRA_AUTH_HBA_FILE": "/dev/null"},
    "paused": {"LONGEST_PAUSE": "0"},
    "timeout": {"EXTRA_SERVER_CONNECT_TIMEOUT": "0.00001"},
    "other CA": {"EXTRA_SERVER_TLS_SSLMODE": "verify-ca", "WAIT_FOR_SERVER": "false", "PROCESSES": "2"},
}
"""They run together, because each begins its trials after half a minute."""


def report(host: str) -> tuple[int, str]:
    with urllib.request.urlopen(f"http://{host}:{PORT}/settings", timeout=60) as answer:
        return int(answer.headers[UNREACHABLE]), answer.headers.get(ERROR, "")


def console(host: str) -> psycopg.Connection:
    return psycopg.connect(host=host, user="pooler", password=PASSWORD, dbname="pgbouncer", autocommit=True)


def test_only_a_pgbouncer_that_cannot_connect_is_reported() -> None:
    hosts = {name: free_address() for name in PODS}
    with running_server(18, tls=True, login="md5") as server, contextlib.ExitStack() as pods:
        login = {"user": "postgres", "password": SUPERUSER_PASSWORD.reveal()}
        admin = pods.enter_context(psycopg.connect(host=server.host, port=server.port, autocommit=True, **login))
        for statement in SETUP:
            admin.execute(statement)
        for name, variables in PODS.items():
            more = {f"CONNECTION_POOLER_{key}": value for key, value in variables.items()}
            pods.enter_context(pooler_pod((hosts[name], 5432), (server.host, server.port), more))
        for host in hosts.values():
            eventually(lambda host=host: report(host), "the gate answers", ignored=(OSError,))
        with eventually(lambda: console(hosts["paused"]), "PgBouncer listens", ignored=(psycopg.Error,)) as session:
            session.execute("PAUSE postgres")

        for name in ("timeout", "other CA"):
            eventually(lambda name=name: report(hosts[name])[0] > 5, f"{name} is reported")
        reports = {name: report(host) for name, host in hosts.items()}
        assert {name for name, (seconds, error) in reports.items() if seconds or error} == {"timeout", "other CA"}
        assert all(reports[name][1] for name in ("timeout", "other CA"))
        with console(hosts["healthy"]) as session:
            assert any(row[0] == "postgres" for row in session.execute("SHOW POOLS")), "there was no trial"
            assert session.execute("SHOW SERVERS").fetchall() == []

        # No client is needed to end the report.
        with console(hosts["timeout"]) as session:
            session.execute("SET server_connect_timeout = 15")
        eventually(lambda: report(hosts["timeout"]) == (0, ""), "the report ends")

        # A client's failed login leads to a new trial.
        admin.execute("ALTER ROLE pooler PASSWORD 'another'")
        with pytest.raises(psycopg.OperationalError):
            psycopg.connect(host=hosts["healthy"], dbname="postgres", connect_timeout=10, **login)
        eventually(lambda: "password authentication failed" in report(hosts["healthy"])[1], "the password is reported")
