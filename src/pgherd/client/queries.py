"""Runs SQL through ``psql`` in a member's pod, so the caller needs neither a route nor a password."""

from __future__ import annotations

import re
import secrets
from collections.abc import Sequence

from pgherd.client.session import LightSession
from pgherd.client.views.members import CONTAINER
from pgherd.errors import PgherdError
from pgherd.kube.execute import Command, attended, execute
from pgherd.kube.resources import PODS
from pgjobs.session_options import USUAL_ISOLATION

LONGEST_AUTHOR = 46


def conninfo(database: str) -> str:
    """Quote any database name for the ``-d`` option of PostgreSQL's programs.

    They treat a bare name containing ``=`` as a connection string, so a user who can create databases could redirect
    them to another server.
    """
    escaped = database.replace("\\", "\\\\").replace("'", "\\'")
    return f"dbname='{escaped}'"


def application_name(author: str | None = None) -> str:
    """A name by which one session is found in ``pg_stat_activity``. With an ``author``, it is that of a user's psql.

    PostgreSQL keeps 63 characters of ASCII. A long name loses its beginning, which the users of a provider share.
    """
    mark = secrets.token_hex(4)
    if author is None:
        return f"pgherd query {mark}"
    name = re.sub(r"[^\w@.:/+= -]", "?", author, flags=re.ASCII)
    return f"psql {mark} by {name if len(name) <= LONGEST_AUTHOR else '...' + name[3 - LONGEST_AUTHOR :]}"


def ending(superuser: str, name: str) -> list[str]:
    """The command that terminates a session, whose statement would keep running after its client is killed."""
    query = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = '{name}'"  # noqa: S608
    return ["psql", "-XAtq", "-U", superuser, "-d", "postgres", "-c", query]


async def rows(
    session: LightSession, pod: str, user: str, query: str, database: str = "postgres", timeout: float = 60.0
) -> list[str]:
    """Return the non-empty result lines, with ``|`` between columns. Raises PgherdError with psql's message."""
    name = application_name()
    argv = ["env", f"PGAPPNAME={name}", "psql", "-XAtq", "-U", user, "-d", conninfo(database), "-c", query]
    command = attended(Command(argv, CONTAINER, timeout=timeout), ending(user, name))
    done = await execute(session.kube, PODS.at(session.namespace, pod), command)
    if done.exit_code:
        raise PgherdError(f"psql in {pod}: {done.stderr.decode('utf-8', 'replace').strip()}")
    return [line for line in done.stdout.decode().split("\n") if line]


async def json_values(session: LightSession, pod: str, user: str, queries: Sequence[str], database: str) -> list[bytes]:
    """Run queries that only read, each in its own transaction, and return the JSON that they print, one value each.

    Names resolve only in ``pg_catalog``, and a lock makes a query fail instead of wait. ``user`` is a superuser,
    which keeps the queries out of the log of slow statements and out of pg_stat_statements. Raises PgherdError.
    """
    settings = (
        "-c search_path=pg_catalog -c statement_timeout=20s -c lock_timeout=1s -c default_transaction_read_only=on"
        " -c log_min_duration_statement=-1 -c pg_stat_statements.track=none"
    )
    return await json_script(session, pod, (user, database), "".join(f"{query};\n" for query in queries), settings)


async def json_script(
    session: LightSession, pod: str, login: tuple[str, str], script: str, options: str
) -> list[bytes]:
    """Run a psql script that only reads, as (role, database), and return its values. Raises PgherdError."""
    user, database = login
    variables = [f"PGOPTIONS={options} {USUAL_ISOLATION}", "PGAPPNAME=pgherd", "PGCLIENTENCODING=UTF8"]
    argv = ["env", *variables, "psql", "-XAtqw0", "-v", "ON_ERROR_STOP=1", "-U", user, "-d", conninfo(database)]
    # Arguments travel in the URL, whose length is limited. The script quits, because old API servers cannot send EOF.
    script += "\\q\n"
    command = Command(argv, CONTAINER, stdin=script.encode(), reads=True, keeps_input=True)
    done = await execute(session.kube, PODS.at(session.namespace, pod), command)
    if done.exit_code:
        raise PgherdError(f"psql in {pod}: {done.stderr.decode('utf-8', 'replace').strip()}")
    return [value.decode(errors="replace").encode() for value in done.stdout.split(b"\0") if value.strip()]
