"""Roles, databases and privileges of one cluster: 50 prepared databases with 500 roles, on a real PostgreSQL.

Three cases are measured: everything is new; nothing changed and the catalogs are read; nothing changed and the catalogs
are cached. The output has the wall time and the CPU time of the operator's process. That process also proxies its own
connections to count round trips.

    .venv/bin/python benchmarks/databases.py [--databases 50]
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgherd.act.sql import run_sql_steps
from pgherd.desired.databases.secrets import role_secrets
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.observe.databases import Databases
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.sql_steps import SqlStep
from pgherd.plan.planner import plan_cluster
from pgherd.postgres.connection import connect
from tests.pgherd.plan.worlds import LEADER, make_cluster
from tests.support.servers.postgresql_server import Server, running_server

TRIPS_OF_A_LOGIN = 5
"""TLS request, startup message, two SCRAM messages and termination."""


@dataclass
class Line:
    """A proxy between operator and server. Each request that follows a response counts as a round trip."""

    server: Server
    logins: int = 0
    trips: int = 0
    open: int = 0
    silent: asyncio.Event = field(default_factory=asyncio.Event)

    async def connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.logins += 1
        self.open += 1
        self.silent.clear()
        answers, questions = await asyncio.open_connection(self.server.host, self.server.port)
        answered = True

        async def pass_on(source: asyncio.StreamReader, target: asyncio.StreamWriter, *, question: bool) -> None:
            nonlocal answered
            while data := await source.read(65536):
                self.trips += question and answered
                answered = not question
                target.write(data)
            target.close()

        await asyncio.gather(
            pass_on(reader, questions, question=True), pass_on(answers, writer, question=False), return_exceptions=True
        )
        self.open -= 1
        if not self.open:
            self.silent.set()


async def measured(name: str, line: Line, work: Callable[[], Awaitable[Any]]) -> Any:
    """Run one case and print its cost."""
    line.trips = line.logins = 0
    clock, cpu = time.perf_counter(), time.process_time()
    result = await work()
    clock, cpu = time.perf_counter() - clock, time.process_time() - cpu
    trips = line.trips - TRIPS_OF_A_LOGIN * line.logins
    print(f"{name}: {clock:.2f} s, {cpu:.2f} s of CPU, {line.logins} logins, {trips} round trips")
    return result


async def run(server: Server, databases: int) -> None:
    """Run all three cases."""
    line = Line(server)
    port = (await asyncio.start_server(line.connected, "127.0.0.1")).sockets[0].getsockname()[1]
    address = replace(server.address(), port=port)
    async with connect(server.address()) as admin:
        await admin.execute("CREATE ROLE admin")
    # Nine roles for each: three of the database with their logins, and three of its schema.
    prepared = {
        f"d{number}": {"schemas": {"data": {"defaultUsers": False}}, "defaultUsers": True}
        for number in range(databases)
    }
    users: dict[str, list[str]] = {f"u{number}": [] for number in range(databases - 2)}
    cluster = make_cluster([LEADER], spec={"preparedDatabases": prepared, "users": users})
    print(f"{databases} databases, {len(cluster.roles.roles)} roles, {len(role_secrets(cluster.context))} Secrets")
    reader = Databases()

    async def observe() -> Cluster:
        catalogs = await reader.observe(cluster.observed, cluster.context, [address])
        return replace(cluster, observed=replace(cluster.observed, catalogs=catalogs))

    async def plan(seen: Cluster) -> list[SqlStep]:
        return [
            step for step in plan_cluster(seen).steps if isinstance(step, SqlStep) and step.subject != "role/postgres"
        ]

    async def act(steps: list[SqlStep]) -> None:
        places: dict[str, list[SqlStep]] = {}
        for step in steps:
            places.setdefault(step.inside, []).append(step)
        for database, inside in places.items():
            async with connect(replace(address, database=database), writable=True) as session:
                assert await run_sql_steps(session, inside) == ()

    seen = await measured("observe, nothing exists", line, observe)
    steps = await measured("plan, everything is new", line, lambda: plan(seen))
    print(f"  {len(steps)} steps")
    await measured("act, everything is new", line, lambda: act(steps))
    for name in ("observe, everything exists", "observe again, passwords are cached"):
        seen = await measured(name, line, observe)
        assert isinstance(seen.observed.catalogs, Catalogs)
    assert await measured("plan, nothing to do", line, lambda: plan(seen)) == []
    reader.settle(cluster.observed, cluster.context)
    await measured("observe, catalogs are cached", line, observe)
    await line.silent.wait()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--databases", type=int, default=50)
    databases = parser.parse_args().databases
    with running_server(18, {"log_statement": "none", "max_connections": "50"}) as server:
        asyncio.run(run(server, databases))


if __name__ == "__main__":
    main()
