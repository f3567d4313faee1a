"""The read-only transaction in the source, and the guard that ends it before production notices.

The reader is a temporary role that can only read. Even a plain ``SELECT`` can run the application's functions, because
the planner evaluates the constant parts of index expressions. They must not run as the superuser.
"""

from __future__ import annotations

import contextlib
import secrets
import select
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

import psycopg
from psycopg import pq
from psycopg.conninfo import make_conninfo

from pgarchive.system.stall import StallLimit
from pgherd_instance.jobs.masking import catalog
from pgherd_instance.jobs.masking.stop import Stop
from pgherd_instance.jobs.migration import login
from pgherd_instance.jobs.one_database.server import Server
from pgherd_instance.jobs.one_database.session import log_in, remove_role
from pgherd_instance.postgres import sessions
from pgherd_instance.system.errors import InstanceError
from pgjobs.dumps.protocol import CHUNK
from pgjobs.masking.expressions import DRAW_KEY
from pgjobs.migration import ROLE_PREFIX, Login, MigrationSettings
from pgjobs.sql_quoting import identifier

APPLICATION = "pgherd masking"
CLIENTS_WAIT, WATCH_EVERY = 1.0, 0.2
"""Seconds for which another connection may wait for the snapshot's locks, and seconds between two checks."""
_PARAMETERS = {
    **dict.fromkeys(("statement_timeout", "idle_in_transaction_session_timeout", "idle_session_timeout"), "0"),
    **dict.fromkeys(("jit", "row_security"), "off"),
    "role": "none",
    "search_path": "pg_catalog",
    "default_transaction_read_only": "on",
    "lock_timeout": "30s",
    "client_connection_check_interval": "1s",
    "max_parallel_workers_per_gather": "0",
    # The source's log leaves the pod too, and the message of an error can quote a row.
    "log_min_messages": "panic",
    "log_min_error_statement": "panic",
    "client_min_messages": "error",
    "standard_conforming_strings": "on",
    "DateStyle": "ISO",
    "IntervalStyle": "postgres",
    "TimeZone": "UTC",
    "extra_float_digits": "3",
    "lc_monetary": "C",
}
_WAITING = """
SELECT pid, query_start FROM pg_stat_activity
WHERE CASE WHEN wait_event_type = 'Lock' AND usename IS DISTINCT FROM %(user)s
  THEN pg_blocking_pids(pid) && ARRAY(SELECT pid FROM pg_stat_activity WHERE usename = %(user)s) END"""
_MAY_CONNECT = "SELECT has_database_privilege(%s, current_database(), 'CONNECT')"
_CONNECTION_FAILURE = "08006"
_RETRY = "To fix: try again later"


@dataclass
class Snapshot:
    """One state of the database, with its tables locked against changes of their definitions."""

    connection: login.Connection
    credentials: Login = field(repr=False)
    stop: Stop
    relations: list[catalog.Relation] = field(default_factory=list)
    progress: int = 0
    """Grows while the copy advances."""

    @property
    def conninfo(self) -> str:
        """The reader's login without its password."""
        info = self.connection.info
        return make_conninfo(host=info.host, port=info.port, dbname=info.dbname, user=info.user)

    def rows(self, query: str, table: str) -> Iterator[bytes]:
        """Yield the result in pieces of ``COPY``'s text format. Raises InstanceError, which quotes no value."""
        libpq, code = self.connection.pgconn, _CONNECTION_FAILURE
        with contextlib.suppress(psycopg.Error):
            # The extended protocol refuses a second statement in a user's expression.
            result = libpq.exec_params(f"COPY ({query}) TO STDOUT".encode(), None)
            if result.status == pq.ExecStatus.COPY_OUT:
                yield from self._pieces()
                result, *_ = iter(libpq.get_result, None)
            if result.status == pq.ExecStatus.COMMAND_OK:
                return
            code = (result.error_field(pq.DiagnosticField.SQLSTATE) or b"").decode() or code
        fix = "To fix: check its sql rules" if code[:2] in ("21", "22", "25", "42", "P0") else _RETRY
        raise InstanceError(self.stop.reason or f"the source failed to read {table}, with SQLSTATE {code}. {fix}")

    def _pieces(self) -> Iterator[bytes]:
        """Read without blocking in libpq, which would keep the guard's thread from running."""
        libpq, piece = self.connection.pgconn, bytearray()
        next_row = libpq.get_copy_data
        while True:
            size, row = next_row(1)
            if size > 0:
                piece += row
                if len(piece) >= CHUNK:
                    self.progress += 1
                    yield bytes(piece)
                    piece.clear()
            elif size == 0:
                select.select([libpq.socket], [], [])
                libpq.consume_input()
            else:
                yield bytes(piece)
                return


@contextlib.contextmanager
def opened(server: Server, database: str, stop: Stop, stalled_after: float) -> Iterator[Snapshot]:
    """Provide a snapshot with a new key. Raises InstanceError, also once the guard or another caller stops it."""
    user, keywords = ROLE_PREFIX + secrets.token_hex(4), {**server.superuser, "dbname": database}
    with server.session(database, user) as superuser, contextlib.ExitStack() as stack:
        login.remove_abandoned(superuser, keywords)
        stack.callback(remove_role, keywords, user)
        settings = MigrationSettings(database=database, role="pg_read_all_data")
        credentials = login.create(superuser, user, settings, _PARAMETERS)
        superuser.execute(f"ALTER ROLE {user} BYPASSRLS".encode())
        if not sessions.value(superuser, _MAY_CONNECT, user):
            stack.enter_context(_admitted(superuser, user))
        reader = stack.enter_context(stop.cutting(log_in(keywords, credentials, APPLICATION)))
        snapshot = Snapshot(reader, credentials, stop)
        stack.enter_context(_guarded(superuser, user, stop, StallLimit(stalled_after, lambda: snapshot.progress)))
        try:
            snapshot.relations = _begin(reader)
            yield snapshot
        except psycopg.Error as error:
            code = error.sqlstate or _CONNECTION_FAILURE
            raise InstanceError(f"the source failed with SQLSTATE {code}. {_RETRY}") from None


@contextlib.contextmanager
def _admitted(superuser: login.Connection, user: str) -> Iterator[None]:
    """Let the role connect. Its removal would revoke that with ``DROP OWNED``, which fires event triggers."""
    privilege = f"CONNECT ON DATABASE {identifier(superuser.info.dbname)}"
    superuser.execute(f"GRANT {privilege} TO {user}".encode())
    try:
        yield
    finally:
        with contextlib.suppress(psycopg.Error):
            superuser.execute(f"REVOKE {privilege} FROM {user}".encode())


def _begin(reader: login.Connection) -> list[catalog.Relation]:
    """Lock the tables before the snapshot begins. A table that is rewritten afterwards would look empty in it."""
    reader.execute("SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'transaction_timeout'")
    for _ in range(3):
        relations = catalog.relations(reader)
        reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        with contextlib.suppress(psycopg.errors.UndefinedTable, psycopg.errors.LockNotAvailable):
            if tables := ", ".join(f"ONLY {one.quoted}" for one in relations if one.is_table):
                reader.execute(f"LOCK TABLE {tables} IN ACCESS SHARE MODE".encode())
            if catalog.relations(reader) == relations:
                reader.execute(DRAW_KEY.encode())
                return relations
        reader.execute("ROLLBACK")
    raise InstanceError(f"the source's tables are locked or being changed. {_RETRY}")


@contextlib.contextmanager
def _guarded(superuser: login.Connection, user: str, stop: Stop, stall: StallLimit) -> Iterator[None]:
    """End the reader's sessions once a client waits for them, the copy stalls, or the guard cannot tell."""
    ended = threading.Event()

    def watch() -> None:
        waiting: dict[object, float] = {}
        try:
            while not stop.reason and not ended.wait(WATCH_EVERY):
                now = time.monotonic()
                waiting = {one: waiting.get(one, now) for one in superuser.execute(_WAITING, {"user": user})}
                if any(now - since >= CLIENTS_WAIT - WATCH_EVERY for since in waiting.values()):
                    stop.request(f"a client of the source waited for the copy's locks, so the copy gave way. {_RETRY}")
                elif stall.is_reached():
                    stop.request("the copy made no progress, and freed its snapshot. To fix: check the receiver")
            if stop.reason:
                login.end_sessions(superuser, user, timeout=0)
        except psycopg.Error:
            stop.request(f"the connection to the source was lost. {_RETRY}")

    guard = threading.Thread(target=watch, name="guard")
    guard.start()
    try:
        yield
    finally:
        ended.set()
        guard.join()
