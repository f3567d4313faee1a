"""The sampler's one connection. It stays open, so it still works when ``max_connections`` is reached."""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, TypeVar

import msgspec
import psycopg

from pgarchive.archiver.pid_file import PidFile
from pgjobs.log_records import SAMPLER
from pgjobs.session_options import USUAL_DEFAULTS

logger = logging.getLogger(__name__)
T = TypeVar("T")

RETRY_INTERVAL = 10.0
"""Seconds between failed attempts to connect, each of which adds to the server's log."""
_SESSION = """
SET statement_timeout = '2s'; SET lock_timeout = '100ms'; SET jit = off; SET max_parallel_workers_per_gather = 0;
SET log_min_duration_statement = -1; SET log_statement = none; SET log_duration = off; SET log_temp_files = -1;
SET default_transaction_isolation = 'read committed'; SET pg_stat_statements.track = none; SET pgaudit.log = none;
SET ROLE pg_monitor
"""
_FREE_SLOTS = """
SELECT current_setting('max_connections')::int - count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'
"""


class Unavailable(Exception):
    """The server did not answer this query."""


class Connection:
    """Reads JSON from the server of the data directory ``data``. ``login`` has the superuser's libpq keywords."""

    def __init__(self, data: Path, login: Mapping[str, str]) -> None:
        self._data, self._login = data, login
        self._connection: psycopg.Connection[Any] | None = None
        self._failed_at = -RETRY_INTERVAL
        self._complaints: set[str] = set()
        self.major = 0

    def is_open(self) -> bool:
        """Connect or disconnect as the postmaster's state requires. Call this every second."""
        if not self._is_ready():
            # A smart shutdown waits for all sessions.
            self.close()
        elif self._connection is None and time.monotonic() > self._failed_at + RETRY_INTERVAL:
            self._connect()
        return self._connection is not None

    def read(self, query: str, kind: type[T], *parameters: object) -> T:
        """Return the query's one JSON value. Raises Unavailable."""
        if self._connection is None:
            raise Unavailable
        try:
            result = self._connection.execute(query.encode(), parameters or None, prepare=True).pgresult
            assert result is not None
            # Statements of a database with another encoding may be invalid UTF-8.
            return msgspec.json.decode((result.get_value(0, 0) or b"null").decode(errors="replace"), type=kind)
        except (psycopg.Error, msgspec.DecodeError) as error:
            if self._connection.closed:
                self.close()
            else:
                self._complain(error)
            raise Unavailable from None

    def read_as_superuser(self, query: str, kind: type[T]) -> T:
        """Like :meth:`read`, for the catalogs that ``pg_monitor`` may not read."""
        if self._connection is None:
            raise Unavailable
        try:
            with self._connection.transaction():
                self._connection.execute("SET LOCAL ROLE NONE")
                return self.read(query, kind)
        except psycopg.Error:
            self.close()
            raise Unavailable from None

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _is_ready(self) -> bool:
        """True if the postmaster accepts connections at our socket. Upgrades and restores use private sockets."""
        try:
            noted = PidFile.read(self._data)
        except OSError:
            return False
        return noted.status == "ready" and noted.socket_directory == self._login["host"]

    def _connect(self) -> None:
        try:
            self._connection = connect(self._login, "-c search_path=pg_catalog")
            self.major = self._connection.info.server_version // 10000
            prepare(self._connection)
            if self._connection.execute(_FREE_SLOTS).fetchall()[0][0] > 0:
                return
            self._complain("the last free connection is left to Patroni and administrators")
        except psycopg.Error as error:
            self._complain(error)
        self._failed_at = time.monotonic()
        self.close()

    def _complain(self, problem: object) -> None:
        """Log each problem once."""
        message = str(problem).partition("\n")[0]
        if message not in self._complaints and len(self._complaints) < 100:
            self._complaints.add(message)
            logger.info("skipping a sample: %s", message)


def connect(login: Mapping[str, str], options: str) -> psycopg.Connection[Any]:
    """Connect in autocommit mode, so that no lock or snapshot outlasts a statement."""
    settings = {"application_name": SAMPLER, "client_encoding": "UTF8", "connect_timeout": "2", "options": options}
    return psycopg.connect(psycopg.conninfo.make_conninfo(**login, **settings), autocommit=True)


def prepare(connection: psycopg.Connection[Any]) -> psycopg.Connection[Any]:
    """Give the lasting session its settings, and return it."""
    connection.execute(_SESSION)
    connection.execute(USUAL_DEFAULTS)
    return connection
