"""A database with ``lost_commit.sql`` installed by its owner, and a standby that can replace its server."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import psycopg

from tests.support.clients.example_clients import SQL
from tests.support.host.addresses import free_port
from tests.support.kube.api_client import eventually
from tests.support.servers.postgresql_server import UNPRIVILEGED_ID, Server, binaries, running_server, unprivileged


def connect(port: int, user: str = "clerk", database: str = "shop") -> psycopg.Connection[Any]:
    return psycopg.connect(host="127.0.0.1", port=port, user=user, dbname=database, autocommit=True)


def ask(port: int, query: str, *values: object, user: str = "clerk") -> Any:
    with connect(port, user) as session:
        cursor = session.execute(query.encode(), values or None)
        return cursor.fetchall()[0][0] if cursor.description else None


@contextmanager
def running_shop() -> Iterator[Server]:
    with running_server(18, {"autovacuum": "off", "log_statement": "none"}, login="trust") as server:
        with connect(server.port, "postgres", "postgres") as session:
            session.execute("CREATE USER owner; CREATE USER clerk")
            session.execute("CREATE DATABASE shop OWNER owner")
        with connect(server.port, "owner") as session:
            session.execute(SQL)
            session.execute("GRANT USAGE ON SCHEMA lost_commit TO clerk")
            session.execute("CREATE TABLE orders (name text); GRANT ALL ON orders TO clerk")
        yield server


@dataclass(frozen=True)
class Standby:
    primary: Server
    port: int

    def catch_up(self) -> None:
        position = ask(self.primary.port, "SELECT pg_current_wal_flush_lsn()::text")
        eventually(lambda: ask(self.port, "SELECT pg_last_wal_replay_lsn() >= %s::pg_lsn", position), "it caught up")

    def follow(self, *, streams: bool) -> None:
        """Start or stop the replication."""
        source = f"host=127.0.0.1 port={self.primary.port} user=postgres" if streams else ""
        ask(self.port, f"ALTER SYSTEM SET primary_conninfo = '{source}'", user="postgres")
        ask(self.port, "SELECT pg_reload_conf()", user="postgres")
        receivers = "SELECT count(*) FROM pg_stat_wal_receiver"
        eventually(lambda: ask(self.port, receivers, user="postgres") == streams, "the replication follows")

    def stop_primary(self) -> None:
        """End all processes of the primary, without a checkpoint."""
        file = self.primary.log.parent / "data/postmaster.pid"
        os.kill(int(file.read_text().partition("\n")[0]), signal.SIGQUIT)
        eventually(lambda: not file.exists(), "the primary has stopped")

    def promote(self) -> None:
        assert ask(self.port, "SELECT pg_promote(true, 120)", user="postgres")


@contextmanager
def running_standby(primary: Server) -> Iterator[Standby]:
    data, port = primary.log.parent / "standby", free_port("127.0.0.1")
    data.mkdir(mode=0o700)
    if os.getuid() == 0:
        os.chown(data, UNPRIVILEGED_ID, UNPRIVILEGED_ID)

    def run(program: str, *arguments: str) -> None:
        command = [binaries(primary.major) / "bin" / program, "-D", data, *arguments]
        subprocess.run(command, check=True, cwd=data, stdout=subprocess.DEVNULL, **unprivileged())

    run("pg_basebackup", "-d", f"host=127.0.0.1 port={primary.port} user=postgres", "-R", "-N", "-c", "fast")
    settings = f"-p {port} -h 127.0.0.1 -k '' -c fsync=off -c autovacuum=off -c shared_buffers=16MB"
    run("pg_ctl", "start", "-t", "120", "-l", "log", "-o", f"{settings} -c wal_retrieve_retry_interval=100")
    try:
        yield Standby(primary, port)
    finally:
        run("pg_ctl", "stop", "-t", "120", "-m", "immediate")
