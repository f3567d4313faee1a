"""Sessions of the pod's programs on a running server. All functions but :func:`local` raise psycopg.Error."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from typing import Any, LiteralString

import psycopg
from psycopg.conninfo import make_conninfo

from pgherd_instance.postgres import connection
from pgjobs.session_options import USUAL_DEFAULTS

Session = psycopg.Connection[tuple[Any, ...]]

USABLE = "datallowconn AND datconnlimit <> -2"
"""Selects the rows of ``pg_database`` that accept a login. An interrupted DROP DATABASE leaves the limit -2."""
TOTAL_SIZE = "SELECT pg_catalog.sum(pg_catalog.pg_database_size(oid))::bigint FROM pg_catalog.pg_database"
IS_REPLICA = "SELECT pg_catalog.pg_is_in_recovery()"


def local() -> str:
    """Return the superuser's connection string for the pod's own server."""
    return make_conninfo(**connection.local())


def connect(conninfo: str, database: str | None = None, **keywords: Any) -> Session:
    """Connect in autocommit mode. Without an encoding, a SQL_ASCII database would return names as bytes."""
    with contextlib.ExitStack() as on_error:
        session = psycopg.connect(conninfo, dbname=database, client_encoding="UTF8", autocommit=True, **keywords)
        on_error.callback(session.close)
        # A caller's own options replace the pod's PGOPTIONS, which has the isolation.
        session.execute("SET default_transaction_isolation = 'read committed'")
        session.execute(USUAL_DEFAULTS)
        on_error.pop_all()
    return session


def value(session: Session, query: LiteralString, *parameters: object) -> Any:
    """Return the first column of the first row, or None without a row."""
    row = session.execute(query, parameters or None).fetchone()
    return row[0] if row else None


def databases(session: Session) -> list[str]:
    """Return the names of the databases that accept a login, in order."""
    query = f"SELECT datname FROM pg_catalog.pg_database WHERE {USABLE} ORDER BY datname"  # noqa: S608
    return [name for (name,) in session.execute(query)]


def in_each_database(conninfo: str) -> Iterator[Session]:
    """Yield a session for each of :func:`databases`. It ends when the next one begins."""
    with connect(conninfo) as session:
        names = databases(session)
    for name in names:
        with connect(conninfo, name) as session:
            yield session


@contextlib.contextmanager
def exclusively(conninfo: str, key: int) -> Iterator[None]:
    """Hold an advisory lock. It is polled, because a concurrent rebuild of an index waits for all older statements."""
    with connect(conninfo) as session:
        while not value(session, "SELECT pg_catalog.pg_try_advisory_lock(%s)", key):
            time.sleep(0.5)
        yield


def message(error: psycopg.Error) -> str:
    """Return the server's message without details and row values, or else that of the driver."""
    if not error.diag.message_primary:
        return str(error).strip()
    # Imported on demand: its patterns take 1 MiB and 20 ms in each program.
    from pgdiagnosis import log_texts

    return log_texts.error_message(error.diag.message_primary, error.sqlstate or "", error.diag.context or "")


def described(error: BaseException) -> str:
    """Return the text of any error. That of a psycopg.Error would have its details, which quote rows."""
    return message(error) if isinstance(error, psycopg.Error) else str(error).strip()
