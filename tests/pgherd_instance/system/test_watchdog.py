"""Two members never accept writes at the same time, even if the primary's Patroni hangs."""

from __future__ import annotations

import contextlib
import fcntl
import json
import math
import os
import signal
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import psycopg
import pytest

from pgherd_instance.system.watchdog import NEVER, Deadline
from tests.pgherd_instance.members import patroni_process, two_members
from tests.pgherd_instance.patroni_here import Supervisor, Watchdog, WatchdogConfig
from tests.pgherd_instance.pods import DCS, Pod, Pods, wait

SETTINGS = {"ttl": 30, "loop_wait": 10, "watchdog": {"safety_margin": 3}}


@pytest.fixture
def device(monkeypatch: pytest.MonkeyPatch) -> Supervisor:
    """Patroni's own watchdog code drives it."""
    device = Supervisor(Deadline.create())
    monkeypatch.setattr(WatchdogConfig, "get_impl", lambda _: device)
    return device


def test_the_deadline_counts_from_before_the_renewal(device: Supervisor) -> None:
    deadline = device._deadline
    watchdog = Watchdog(SETTINGS)
    assert deadline.get() == NEVER
    device.sent = 100.0
    assert watchdog.activate()
    assert deadline.get() == 127.0
    device.sent = 110.0
    assert deadline.get() == 127.0, "an attempt is no renewal"
    watchdog.keepalive()
    assert deadline.get() == 137.0


def test_a_changed_ttl_counts_from_the_renewal_that_carries_it(device: Supervisor) -> None:
    deadline = device._deadline
    watchdog = Watchdog(SETTINGS)
    device.sent = 100.0
    watchdog.activate()
    watchdog.reload_config({**SETTINGS, "ttl": 20})
    assert deadline.get() == 127.0
    device.sent = 110.0
    watchdog.keepalive()
    assert deadline.get() == 127.0
    watchdog.reload_config({**SETTINGS, "ttl": 60})
    device.sent = 120.0
    watchdog.keepalive()
    assert deadline.get() == 177.0


def test_a_primary_that_steps_down_has_no_deadline(device: Supervisor) -> None:
    watchdog = Watchdog(SETTINGS)
    watchdog.activate()
    watchdog.disable()
    watchdog.keepalive()
    assert device._deadline.get() == NEVER


@dataclass
class Writer:
    """Writes to one member until it fails. ``accepted`` has the start and end of each commit."""

    pod: Pod
    accepted: list[tuple[float, float]] = field(default_factory=list)
    stopped: threading.Event = field(default_factory=threading.Event)

    def run(self) -> None:
        while not self.stopped.wait(0.05):
            with contextlib.suppress(psycopg.Error), self.connect() as server:
                while not self.stopped.wait(0.01):
                    begin = time.monotonic()
                    server.execute("INSERT INTO written VALUES (1)")
                    self.accepted.append((begin, time.monotonic()))

    def connect(self) -> psycopg.Connection[tuple[object, ...]]:
        return psycopg.connect(
            host=self.pod.address,
            user="postgres",
            password=self.pod.variables["PGPASSWORD_SUPERUSER"],
            dbname="postgres",
            connect_timeout=3,
            autocommit=True,
            options="-c synchronous_commit=local",
        )


@contextlib.contextmanager
def writing(*pods: Pod) -> Iterator[list[Writer]]:
    writers = [Writer(pod) for pod in pods]
    threads = [threading.Thread(target=writer.run) for writer in writers]
    for thread in threads:
        thread.start()
    try:
        yield writers
    finally:
        for writer, thread in zip(writers, threads, strict=True):
            writer.stopped.set()
            thread.join()


def deadline(pod: Pod) -> float:
    """Read the watchdog's state from the memory that Patroni and the supervisor share."""
    assert pod.process is not None
    for file in Path(f"/proc/{pod.process.pid}/fd").iterdir():
        if "pgherd-watchdog" in os.readlink(file):
            descriptor = os.open(file, os.O_RDONLY)
            try:
                return Deadline(descriptor).get()
            finally:
                os.close(descriptor)
    raise AssertionError("no watchdog")


@pytest.mark.cluster
def test_patroni_of_the_primary_hangs(pods: Pods) -> None:
    user = json.dumps({"bootstrap": {"initdb": [{"auth-local": "trust"}], "dcs": {**DCS, "failsafe_mode": True}}})
    primary, replica = two_members(pods, "still", 18, KUBERNETES_USE_CONFIGMAPS="true", SPILO_CONFIGURATION=user)
    wait("the primary has a deadline", lambda: math.isfinite(deadline(primary)), primary)
    assert deadline(replica) == NEVER
    primary.run("patronictl", "pause", "--wait")
    wait("none during a pause", lambda: deadline(primary) == NEVER, primary)
    primary.run("patronictl", "resume", "--wait")
    wait("a deadline again", lambda: math.isfinite(deadline(primary)), primary)

    with pods.api.away():
        wait("failsafe mode", lambda: "because failsafe mode is enabled" in primary.log(), primary)
        so_far = deadline(primary)
        wait("failsafe mode moves the deadline", lambda: so_far < deadline(primary) < NEVER, primary)
    wait("the members are back", lambda: primary.run("patronictl", "list"), primary)

    primary.sql("CREATE TABLE written (id int)")
    wait("the table is everywhere", lambda: replica.sql("SELECT count(*) FROM written") == "0", replica)
    with writing(primary, replica) as (before, after), primary.data.with_name("in-use").open() as volume:
        wait("writes", lambda: before.accepted, primary)
        os.kill(patroni_process(primary), signal.SIGSTOP)
        # The lock of the volume keeps the member from starting again, as a stalled disk would.
        fcntl.flock(volume, fcntl.LOCK_EX)
        wait("the replica leads", lambda: after.accepted, replica)
        assert primary.processes() == {primary.process.pid}, "the container stays, so no back-off delays the member"
    assert before.accepted[-1][1] < after.accepted[0][1]
    wait("the old primary follows", primary.is_streaming, primary)
