"""A plain primary and its replica, on which the trial of a client runs as it does in a pod."""

from __future__ import annotations

import asyncio
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from pgjobs.client_trials import Run, Session
from tests.support.servers.postgresql_server import Server, running_replica, running_server


@dataclass(frozen=True)
class Pair:
    primary: Server
    replica: Server


@contextmanager
def running_pair(major: int) -> Iterator[Pair]:
    settings = {"log_statement": "none"}
    with (
        running_server(major, settings, login="trust") as primary,
        running_replica(primary, "user=postgres", settings) as replica,
    ):
        yield Pair(primary, replica)


def psql_on(server: Server) -> Run:
    variables = {"PATH": f"{server.programs}:{os.environ['PATH']}", "PGHOST": server.host, "PGPORT": str(server.port)}

    def run(session: Session) -> tuple[int, str, str]:
        done = subprocess.run(session.command("postgres"), env=variables, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout, done.stderr

    return lambda session: asyncio.to_thread(run, session)
