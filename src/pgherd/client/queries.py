"""Questions to the server of a member, through ``psql`` in its pod: who asks needs no address and no password."""

from __future__ import annotations

import secrets

from pgherd.client.session import Session
from pgherd.client.views.members import CONTAINER
from pgherd.errors import PgherdError
from pgherd.kube.execute import Command, attended, execute
from pgherd.kube.resources import PODS


def conninfo(database: str) -> str:
    """What ``-d`` of PostgreSQL's programs takes for a database, whatever it is called.

    They read a bare name with ``=`` in it as settings of a connection, so that whoever may create databases could send
    them to a server of his own.
    """
    escaped = database.replace("\\", "\\\\").replace("'", "\\'")
    return f"dbname='{escaped}'"


def application_name() -> str:
    """A name by which one session is found in ``pg_stat_activity``."""
    return f"pgherd psql {secrets.token_hex(4)}"


def ending(superuser: str, name: str) -> list[str]:
    """The command that ends a session in the server, whose statement runs on after its client was killed."""
    query = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = '{name}'"  # noqa: S608
    return ["psql", "-XAtq", "-U", superuser, "-d", "postgres", "-c", query]


async def rows(
    session: Session, pod: str, user: str, query: str, database: str = "postgres", timeout: float = 60.0
) -> list[str]:
    """The answer's lines that are not empty; columns are divided by ``|``. Raises PgherdError with psql's words."""
    name = application_name()
    argv = ["env", f"PGAPPNAME={name}", "psql", "-XAtq", "-U", user, "-d", conninfo(database), "-c", query]
    command = attended(Command(argv, CONTAINER, timeout=timeout), ending(user, name))
    done = await execute(session.kube, PODS.at(session.namespace, pod), command)
    if done.exit_code:
        raise PgherdError(f"psql in {pod}: {done.stderr.decode('utf-8', 'replace').strip()}")
    return [line for line in done.stdout.decode().split("\n") if line]
