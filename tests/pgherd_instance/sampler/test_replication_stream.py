"""Damages the replication between two real servers. The watch gets a fast clock."""

from __future__ import annotations

import contextlib
import itertools
import os
import signal
import time
from collections.abc import Iterator
from typing import Any

import psycopg
import pytest

from pgherd_instance.sampler import metrics
from pgherd_instance.sampler.files import Cluster
from pgherd_instance.sampler.log_file import LogFile
from pgherd_instance.sampler.log_forwarder import LogForwarder
from pgherd_instance.sampler.replication import stream
from pgherd_instance.sampler.replication.reading import QUERY, Reading
from pgherd_instance.sampler.replication.watch import Watch
from pgherd_instance.sampler.server import Connection
from pgjobs.replication import Cause, Mode, Report
from tests.support.host.polling import eventually
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_replica, running_server

pytestmark = pytest.mark.system

SETTINGS = {
    "logging_collector": "on",
    "log_destination": "csvlog",
    "log_timezone": "UTC",
    "wal_retrieve_retry_interval": "200ms",
    "primary_slot_name": "spare",
}
END_STREAM = "SELECT pg_terminate_backend(pid) FROM pg_stat_replication"
CREATE_SLOT = "SELECT pg_create_physical_replication_slot('spare', true)"
WRITE = "INSERT INTO written DEFAULT VALUES"


def login(server: Server) -> dict[str, Any]:
    return {"host": server.host, "port": str(server.port), "user": "postgres", "password": SUPERUSER_PASSWORD.reveal()}


def run(server: Server, *statements: str) -> None:
    with psycopg.connect(**login(server), autocommit=True) as session:
        for statement in statements:
            session.execute(statement.encode())


class Pair:
    """A source, its standby, and the standby's watch."""

    def __init__(self, source: Server, standby: Server) -> None:
        self.source, self.standby, data = source, standby, standby.log.with_name("data")
        self.connection = Connection(data, login(standby) | {"host": str(data)})
        self._log = LogForwarder(LogFile(data / "log", data / "log-position"), None)
        self._watch, self._clock = Watch(data, data, data, self._log.stream_error), itertools.count(time.time(), 20)
        assert self.connection.is_open()

    def read(self) -> Reading:
        return self.connection.read(QUERY, Reading)

    def expect(self, cause: Cause | None, detail: str = "") -> None:
        seen: list[Report] = []

        def is_reported() -> bool:
            self._log.forward()
            seen.append(self._watch.judge(self.read(), Cluster(leads=True), next(self._clock)))
            if fault := seen[-1].fault:
                return fault.cause == cause and detail in fault.detail
            return cause is None and seen[-3:] == [Report(Mode.STREAM)] * 3

        eventually(is_reported, f"the cause is {cause}", 60, details=lambda: str(seen[-1:]))


@pytest.fixture(params=[pytest.param(12, marks=pytest.mark.long), 18])
def pair(request: pytest.FixtureRequest) -> Iterator[Pair]:
    with running_server(request.param) as source:
        run(source, "CREATE ROLE standby LOGIN REPLICATION PASSWORD 'first'", "CREATE TABLE written ()", CREATE_SLOT)
        with running_replica(source, "user=standby password=first", SETTINGS) as standby:
            pair = Pair(source, standby)
            with contextlib.closing(pair.connection):
                pair.expect(None)
                yield pair


def test_a_standby_that_is_stopped_paused_or_delayed(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stream, "LONGEST_SILENCE", 0.1)
    for process in ("startup", "receiver"):
        pid = getattr(pair.read(), process).pid
        os.kill(pid, signal.SIGSTOP)
        try:
            run(pair.source, WRITE)
            pair.expect(Cause.SUSPENDED, process)
        finally:
            os.kill(pid, signal.SIGCONT)
        pair.expect(None)

    run(pair.standby, "SELECT pg_wal_replay_pause()")
    run(pair.source, WRITE)
    pair.expect(Cause.PAUSED)
    run(pair.standby, "ALTER SYSTEM SET recovery_min_apply_delay = '1h'", "SELECT pg_reload_conf()")
    eventually(lambda: pair.read().delay == "1h")
    run(pair.standby, "SELECT pg_wal_replay_resume()")
    run(pair.source, WRITE)
    pair.expect(Cause.DELAYED, "1h")


def test_a_source_that_refuses_for_one_reason_after_another(pair: Pair) -> None:
    run(pair.source, WRITE)
    pair.expect(None)
    run(pair.source, "ALTER ROLE standby PASSWORD 'second'", END_STREAM)
    pair.expect(Cause.PASSWORD, 'password authentication failed for user "standby"')
    assert pair.connection.read(metrics.query(pair.source.major), metrics.Statistics).replication["lag_seconds"] > 0

    rules = pair.source.log.with_name("data") / "pg_hba.conf"
    usual = rules.read_text()
    rules.write_text(f"host replication all all reject\n{usual}")
    run(pair.source, "SELECT pg_reload_conf()")
    pair.expect(Cause.NOT_ALLOWED, "pg_hba.conf rejects")

    run(pair.source, "SELECT pg_drop_replication_slot('spare')", "ALTER ROLE standby PASSWORD 'first'")
    rules.write_text(usual)
    run(pair.source, "SELECT pg_reload_conf()")
    pair.expect(Cause.SLOT, '"spare" does not exist')

    run(pair.source, *[WRITE, "SELECT pg_switch_wal()", "CHECKPOINT"] * 2, CREATE_SLOT)
    pair.expect(Cause.WAL_MISSING, "has already been removed")
