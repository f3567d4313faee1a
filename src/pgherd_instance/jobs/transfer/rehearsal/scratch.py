"""Databases that exist for one trial.

A ``psql`` beside this process drops the database when its input ends, so also if this process is killed. If both die,
as with the pod, the next check or worker drops it.
"""

from __future__ import annotations

import contextlib
import secrets
import subprocess
from collections.abc import Callable, Iterator
from subprocess import DEVNULL, PIPE

import psycopg
from psycopg import sql

from pgherd_instance.jobs.transfer.servers.sides import SCRATCH, SETTINGS, Database, Link, Server
from pgherd_instance.system.errors import InstanceError

EVICT = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = {} AND usesysid IS NOT NULL"
END_CREATION = """
SELECT pg_terminate_backend(pid), pg_sleep(1) FROM pg_stat_activity
WHERE state = 'active' AND query ~ ('^CREATE DATABASE "' || {})"""
"""The statement of a killed process would continue, and create the database after it was dropped."""
ABANDONED = """
SELECT datname FROM pg_database WHERE strpos(datname, %s) = 1 AND pg_has_role(datdba, 'USAGE')
  AND datname NOT IN (SELECT application_name FROM pg_stat_activity WHERE application_name IS NOT NULL)
"""


@contextlib.contextmanager
def database(server: Server, create: Callable[[Database], None]) -> Iterator[Database]:
    """Yield a database that ``create`` has created, and drop it afterwards."""
    name = SCRATCH + secrets.token_hex(6)
    command = [str(server.programs / "psql"), "-XqAt", "-c", SETTINGS, "-c", "SET lock_timeout = 0", "-f", "-"]
    for statement in (sql.SQL(END_CREATION).format(name), *_dropping(name)):
        command += ["-c", statement.as_string()]
    command += ["-d", server.conninfo(server.libpq.get("dbname", "postgres"), application_name=name)]
    with subprocess.Popen(
        command, bufsize=0, stdin=PIPE, stdout=PIPE, stderr=DEVNULL, env=server.environment, start_new_session=True
    ) as keeper:
        assert keeper.stdin is not None
        assert keeper.stdout is not None
        try:
            with contextlib.suppress(BrokenPipeError):
                keeper.stdin.write(b"SELECT 'connected';\n\\o /dev/null\n")
            if not keeper.stdout.readline():
                raise InstanceError(f"psql cannot connect to {server}")
            with contextlib.closing(Database(server, name)) as scratch:
                create(scratch)
                yield scratch
        finally:
            keeper.communicate()


def copy_of(link: Link) -> contextlib.AbstractContextManager[Database]:
    """Copy the target, which has no rows yet. PostgreSQL requires that its sessions end."""
    target = link.target

    def create(scratch: Database) -> None:
        target.close()
        with target.server.connect() as session:
            session.execute("SET lock_timeout = '1min'")
            with contextlib.suppress(psycopg.errors.InsufficientPrivilege):
                session.execute(sql.SQL(EVICT).format(target.name))
            names = (sql.Identifier(scratch.name), sql.Identifier(target.name))
            session.execute(sql.SQL("CREATE DATABASE {} TEMPLATE {}").format(*names))

    return database(target.server, create)


def drop_abandoned(server: Server) -> None:
    for (name,) in server.rows(ABANDONED, SCRATCH):
        # A session that remains is ended by the next call.
        with server.connect() as session, contextlib.suppress(psycopg.OperationalError):
            for statement in _dropping(name):
                session.execute(statement)


def _dropping(name: str) -> tuple[sql.Composed, ...]:
    return sql.SQL(EVICT).format(name), sql.SQL("DROP DATABASE IF EXISTS {}").format(sql.Identifier(name))
