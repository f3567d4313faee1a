"""What clients of the pooler see when the primary goes away, on pgherd and on plain Patroni with plain PgBouncer.

    .venv/bin/python benchmarks/outages.py [--deaths 50] [--clients 200] [--only pgherd] [--events NAME ...]

Both clusters have three members in synchronous mode, two pooler pods and Patroni's default timings, on localkube. They
run one after the other. The plain one has no patches and no operator, and PgBouncer has the Zalando operator's
settings. Each client keeps its session, writes one row per second, and reconnects 0.1 s after an error.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import itertools
import os
import random
import signal
import statistics
import sys
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import psycopg
import urllib3

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgherd.cli.local import home
from pgherd.facts.secret import Secret
from pgherd.patroni.login import api_password
from tests.support.kube.operation_objects import ask
from tests.support.platform.clusters import SYNCHRONOUS, Cluster
from tests.support.platform.platforms import Platform, eventually, platform, signal_all

TIMINGS = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}
INTERVAL, RECONNECT = 1.0, 0.1
NOT_BEGUN = ("server login has been failing", "read-only transaction", "query_wait_timeout", "server shutting down")
"""Errors of statements that no writable server has received."""

PLAIN_PATRONI = """
import os, runpy, signal, sys
execve = os.execve
def plain(program, arguments, environment):
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    execve(program, [program, "-m", "patroni", arguments[4]], environment)
os.execve = plain
runpy.run_module("pgherd_instance", run_name="__main__")
"""
PLAIN_PGBOUNCER = """
import os, runpy
os.environ.update(CONNECTION_POOLER_WAIT_FOR_SERVER="false", CONNECTION_POOLER_EXTRA_SERVER_LOGIN_RETRY="5")
runpy.run_module("pgherd_pooler", run_name="__main__")
"""
home.IMAGES["plain/postgres"] = {**home.IMAGES[home.IMAGE], "command": ["{python}", "-c", PLAIN_PATRONI]}
home.IMAGES["plain/pooler"] = {**home.IMAGES[home.POOLER], "command": ["{python}", "-c", PLAIN_PGBOUNCER]}


@dataclass
class Round:
    """One event. ``waits`` maps each client to its longest time from sending a row to the next acknowledgement."""

    begun: Counter[str] = field(default_factory=Counter)
    other: Counter[str] = field(default_factory=Counter)
    waits: dict[int, float] = field(default_factory=dict)


@dataclass
class Clients:
    """``last`` maps each client to the time when it sent its latest acknowledged row."""

    conninfo: str
    round: Round = field(default_factory=Round)
    acknowledged: set[int] = field(default_factory=set)
    last: dict[int, float] = field(default_factory=dict)
    numbers: itertools.count[int] = field(default_factory=itertools.count)

    async def write(self, client: int) -> None:
        session = None
        await asyncio.sleep(random.Random(client).uniform(0, 5))
        while True:
            began = time.monotonic()
            while True:
                number, sent = next(self.numbers), time.monotonic()
                try:
                    session = session or await psycopg.AsyncConnection.connect(self.conninfo, autocommit=True)
                    await session.execute("INSERT INTO written VALUES (%s)", [number])
                    break
                except psycopg.Error as error:
                    text = str(error).splitlines()[0].rpartition("failed: ")[2]
                    has_begun = session is not None and not any(words in text for words in NOT_BEGUN)
                    (self.round.begun if has_begun else self.round.other)[text] += 1
                    if session is not None:
                        await session.close()
                    session = None
                    await asyncio.sleep(RECONNECT)
            self.acknowledged.add(number)
            self.last[client] = sent
            self.round.waits[client] = max(self.round.waits.get(client, 0), time.monotonic() - began)
            # Clients that waited together must not stay in step.
            await asyncio.sleep(random.Random(number).uniform(0.5, 1.5) * INTERVAL)

    def have_all_written(self, count: int) -> None:
        now = time.monotonic()
        eventually(lambda: sum(sent > now for sent in list(self.last.values())) == count, "all clients write")


@dataclass(frozen=True)
class Events:
    """Each public method takes the primary away once."""

    machine: Platform
    cluster: Cluster
    plain: bool

    def switchover(self, primary: str) -> None:
        if not self.plain:
            assert ask(self.cluster, "Switchover", f"at-{time.time_ns()}")["phase"] == "Succeeded"
            return
        password = api_password(Secret(self.cluster.password("postgres"))).reveal()
        url = f"http://{self.cluster.pods()[primary]['status']['podIP']}:8008/switchover"
        headers = urllib3.make_headers(basic_auth=f"pgherd:{password}")
        self.cluster.api.pool.request("POST", url, json={"leader": primary}, headers=headers, timeout=120)

    def pod_killed(self, primary: str) -> None:
        self.machine.kill_pod(primary)

    def pod_deleted(self, primary: str) -> None:
        """The pod serves its clients until it has written a checkpoint."""
        self.cluster.api.call("DELETE", f"{self.cluster.core}/pods/{primary}")
        eventually(lambda: self.cluster.primary() not in ("", primary), "another member leads")

    def postgresql_killed(self, primary: str) -> None:
        signal_all(self._postgresql(primary), signal.SIGKILL)

    def postgresql_hangs(self, primary: str) -> None:
        """It continues after 60 s, unless it was killed."""
        processes = self._postgresql(primary)
        signal_all(processes, signal.SIGSTOP)
        with contextlib.suppress(AssertionError):
            eventually(lambda: self.cluster.primary() not in ("", primary), "another member leads", 60)
        signal_all([pid for pid in processes if pid in self.machine.pids(primary)], signal.SIGCONT)

    def pod_vanishes(self, primary: str) -> None:
        """No node reports the death, as after a power failure."""
        processes = list(self.machine.pids(primary))
        signal_all(processes, signal.SIGSTOP)
        eventually(lambda: any(self._leads(pod) for pod in self.cluster.pods() if pod != primary), "another one leads")
        signal_all(processes, signal.SIGKILL)

    def _leads(self, pod: str) -> bool:
        return bool(self.cluster.pods()[pod]["metadata"]["labels"].get("spilo-role") == "master")

    def _postgresql(self, pod: str) -> list[int]:
        return [pid for pid, line in self.machine.pids(pod).items() if line.startswith("postgres:") or " -D " in line]


EVENTS = ("switchover", "pod_killed", "pod_deleted", "postgresql_killed", "postgresql_hangs")


def is_healthy(cluster: Cluster) -> bool:
    known = cluster.patroni(cluster.primary()) if cluster.primary() else None
    states = sorted((one["role"], one["state"]) for one in (known or {}).get("members", ()))
    return states == [("leader", "running"), ("replica", "streaming"), ("sync_standby", "streaming")]


def measure(events: Events, clients: Clients, options: argparse.Namespace) -> None:
    for name in options.events:
        event: Callable[[str], None] = getattr(events, name)
        rounds = []
        for _ in range(max(1, options.deaths // len(options.events))):
            eventually(lambda: is_healthy(events.cluster), "all members stream")
            clients.have_all_written(options.clients)
            clients.round = Round()
            event(events.cluster.primary())
            time.sleep(2)  # the clients notice the event a moment later
            clients.have_all_written(options.clients)
            rounds.append(clients.round)
        report(name, rounds)
        if options.verbose:
            print(sum((one.begun for one in rounds), Counter()), sum((one.other for one in rounds), Counter()))
    acknowledged = set(clients.acknowledged)
    with events.cluster.connect(database="app") as session:
        lost = acknowledged - {row[0] for row in session.execute("SELECT number FROM written")}
    print(f"lost: {len(lost)} of {len(acknowledged)} acknowledged rows; load {os.getloadavg()[0]:.1f}\n", flush=True)


def report(name: str, rounds: list[Round]) -> None:
    def span(values: list[float], digits: int = 0) -> str:
        return f"{min(values):.{digits}f} to {max(values):.{digits}f}"

    waits = [wait for one in rounds for wait in one.waits.values()]
    columns = (
        f"{name.replace('_', ' ')} ({len(rounds)}x)",
        span([one.begun.total() for one in rounds]),
        span([one.other.total() for one in rounds]),
        f"{statistics.quantiles(waits, n=20)[-1]:.1f} s",
        f"{span([max(one.waits.values()) for one in rounds], 1)} s",
    )
    print(f"| {' | '.join(columns)} |", flush=True)


async def under_load(events: Events, options: argparse.Namespace) -> None:
    address, password = events.cluster.service_address("-pooler"), events.cluster.password("app")
    clients = Clients(f"host={address} user=app dbname=app password={password} sslmode=require")
    tasks = [asyncio.create_task(clients.write(client)) for client in range(options.clients)]
    try:
        await asyncio.to_thread(measure, events, clients, options)
    finally:
        for task in tasks:
            task.cancel()


def run(kind: str, options: argparse.Namespace) -> None:
    plain = kind == "plain"
    images = {"dockerImage": "plain/postgres"} if plain else {}
    pooler = {"mode": "transaction", **({"dockerImage": "plain/pooler"} if plain else {})}
    with platform() as machine:
        machine.operator.start()
        patroni = {**TIMINGS, **SYNCHRONOUS, "ttl": options.ttl}
        spec = {"users": {"app": []}, "databases": {"app": "app"}, "connectionPooler": pooler, **images}
        cluster = Cluster(machine.api, f"acid-{kind}").create(numberOfInstances=3, patroni=patroni, **spec)
        cluster.wait_settled(members=3)
        with cluster.connect(database="app", user="app") as session:
            session.execute("CREATE TABLE written (number bigint PRIMARY KEY)")
        eventually(lambda: cluster.ask("SELECT 1", cluster.service_address("-pooler"), user="app"), "the pooler works")
        if plain:
            machine.operator.stop()
        print(f"| {kind} | Errors of begun transactions | Other errors | Wait, 95th percentile | Longest wait |")
        asyncio.run(under_load(Events(machine, cluster, plain), options))


def main() -> None:
    """Print one table for each cluster."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--deaths", type=int, default=50)
    parser.add_argument("--clients", type=int, default=200)
    parser.add_argument("--ttl", type=int, default=TIMINGS["ttl"])
    parser.add_argument("--only", choices=("pgherd", "plain"))
    parser.add_argument("--events", nargs="+", choices=(*EVENTS, "pod_vanishes"), default=EVENTS)
    parser.add_argument("--verbose", action="store_true", help="count the errors by their text")
    options = parser.parse_args()
    for kind in (options.only,) if options.only else ("pgherd", "plain"):
        run(kind, options)


if __name__ == "__main__":
    main()
