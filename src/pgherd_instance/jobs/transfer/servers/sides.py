"""The two servers of a transfer, and their databases, each with its :mod:`state`.

A session does not fire the user's event triggers (:mod:`pgherd_instance.replication.event_triggers`).

The number of sessions does not grow with the databases. A thread keeps its most recently used ones, and closes an older
one that is idle. So only a transaction, :meth:`Database.kept` and :meth:`Database.with_new_session`
keep a session's settings.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Iterator, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, LiteralString

import psycopg
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg.pq import TransactionStatus

from pgherd_instance.jobs.transfer.servers import state_storage
from pgherd_instance.jobs.transfer.servers.state import TransferState
from pgherd_instance.postgres import sessions
from pgherd_instance.replication import Session, event_triggers
from pgherd_instance.replication.event_triggers import SILENCE, QuietSession
from pgherd_instance.system.errors import FixableError
from pgjobs.session_options import NO_SESSION_TIMEOUTS
from pgjobs.transfer import TransferRequest

# These override the settings of the role and the database. Both sides must print values in the same way.
OVERRIDES: LiteralString = """
SET search_path = pg_catalog; SET statement_timeout = 0; SET lock_timeout = '2s'; SET row_security = off;
SET default_transaction_read_only = off; SET synchronous_commit = on;
SET default_transaction_isolation = 'read committed'; SET client_min_messages = error; SET timezone = 'GMT';
SET datestyle = 'ISO, MDY'; SET intervalstyle = postgres; SET extra_float_digits = 3; SET bytea_output = hex;
SET lc_monetary = 'C'; SET standard_conforming_strings = on; SET xmloption = content; SET array_nulls = on"""
SETTINGS: LiteralString = f"{NO_SESSION_TIMEOUTS}; {OVERRIDES}"
"""The first statements of a program that does not know the server's version."""
TIMEOUTS_SINCE = {"idle_in_transaction_session_timeout": 10, "idle_session_timeout": 14, "transaction_timeout": 17}
QUIET: LiteralString = "SET log_statement = none; SET log_min_error_statement = panic"
"""Keeps password hashes out of this cluster's log."""
LIBPQ = {"connect_timeout": "10", "keepalives_idle": "10", "keepalives_interval": "5", "keepalives_count": "3"}
SCRATCH = "pgherd_scratch_"
"""Prefix of the databases of a rehearsal. They can vanish at any time, so no list of databases has them."""
LISTED: LiteralString = "SELECT datname FROM pg_database WHERE datallowconn AND datname !~ '^pgherd_scratch_'"
DATABASES: LiteralString = LISTED + " AND NOT datistemplate ORDER BY 1"
REACHABLE: LiteralString = LISTED + " AND has_database_privilege(oid, 'CONNECT') ORDER BY 1"
SERVICE_DATABASES = frozenset({"rdsadmin", "cloudsqladmin", "alloydbadmin", "azure_maintenance", "azure_sys", "_dodb"})
MAX_KEPT_SESSIONS = 2
"""Sessions of databases that a thread keeps open in one server."""
MORE_SESSIONS = threading.RLock()
"""Lets only one thread of :mod:`visits` at a time open sessions beside those of its link."""
WRITABLE = "-c default_transaction_read_only=off"
_KEPT_SESSIONS = ContextVar("kept sessions", default=MAX_KEPT_SESSIONS)


@dataclass
class Selection:
    """The user's exclusions and the target. They decide which objects of a source stay behind (:mod:`left_out`)."""

    schemas: tuple[str, ...] = ()
    tables: tuple[str, ...] = ()
    target: Server | None = None
    _offered: tuple[float, frozenset[str]] | None = field(default=None, repr=False, compare=False)

    @classmethod
    def of(cls, request: TransferRequest, target: Server | None = None) -> Selection:
        return cls(request.exclude_schemas, request.exclude_tables, target)

    def extensions(self) -> frozenset[str]:
        """Return the extensions that the target offers. They are read at most once a minute."""
        if self.target and (self._offered is None or time.monotonic() > self._offered[0] + 60):
            rows = self.target.rows("SELECT name FROM pg_available_extensions")
            self._offered = time.monotonic(), frozenset(name for (name,) in rows)
        return self._offered[1] if self._offered else frozenset()


@dataclass(frozen=True)
class Server:
    """The connections to one server.

    ``libpq`` holds the connection keywords. ``name`` is the transfer's. ``programs`` contains ``pg_dump``.

    ``for_clients`` are the keywords that differ for applications, which cannot use a socket.
    """

    libpq: Mapping[str, str] = field(repr=False)
    name: str
    programs: Path
    is_local: bool = False
    application: str = ""
    for_clients: Mapping[str, str] = field(default_factory=dict)
    selection: Selection = field(default_factory=Selection, repr=False, compare=False)
    _kept: dict[int, Session] = field(default_factory=dict, repr=False, compare=False)
    _recent: dict[int, list[Database]] = field(default_factory=dict, repr=False, compare=False)
    _options: dict[str, str] = field(default_factory=dict, repr=False, compare=False)

    @classmethod
    def of_url(cls, request: TransferRequest, programs: Path, application: str = "") -> Server:
        """Return the other server. Raises InstanceError, which never quotes the URL."""
        try:
            libpq = {key: str(value) for key, value in conninfo_to_dict(request.url).items()}
        except psycopg.Error:
            libpq = {}
        if not all(libpq.get(key) for key in ("host", "user", "password")):
            form = "postgresql://USER:PASSWORD@HOST:PORT/DATABASE, with special characters percent-encoded"
            raise FixableError("the URL of the other server is incomplete", f"write it as {form}")
        return cls({"port": "5432", **libpq}, request.name, programs, application=application)

    def __str__(self) -> str:
        return "this cluster" if self.is_local else f"{self.libpq['host']}:{self.libpq['port']}"

    def conninfo(self, database: str, **more: str) -> str:
        """Return a connection string without the password."""
        keywords = {**LIBPQ, **self.libpq, "dbname": database, "application_name": self.application or self.name}
        keywords.pop("password", None)
        if "user" not in more and any(options := list(self._options.values())):
            keywords["options"] = " ".join([keywords.get("options", "-c standard_conforming_strings=on"), *options])
        return make_conninfo("", **{**keywords, **more})

    @property
    def environment(self) -> dict[str, str]:
        """Variables for ``pg_dump`` and ``psql``. Arguments would show the password in the process list."""
        options = "-c standard_conforming_strings=on"
        return {**os.environ, "PGPASSWORD": self.libpq.get("password", ""), "PGOPTIONS": options}

    def connect(self, database: str = "", **more: str) -> Session:
        """Open a session in autocommit mode. The default is the database of the URL."""
        session = self._log_in(database or self.libpq.get("dbname", "postgres"), more)
        try:
            session.execute("; ".join(self._first_statements(session)).encode())
            if not self._options.get("silent"):
                self._options["silent"] = event_triggers.login_options(session, always=self.is_local)
        except BaseException:
            session.close()
            raise
        return session

    def _first_statements(self, session: Session) -> Iterator[str]:
        """Yield :data:`SETTINGS` and ``SILENCE`` as plain statements where possible. They cost less."""
        major = session.info.server_version // 10000
        yield from (f"SET {name} = 0" for name, since in TIMEOUTS_SINCE.items() if major >= since)
        yield OVERRIDES
        if not self.is_local:
            yield SILENCE
            return
        yield f"SET session_replication_role = replica; {QUIET}"  # this cluster's user is a superuser
        if major >= event_triggers.LOGIN_TRIGGERS_SINCE:
            yield "SET event_triggers = off"

    def _log_in(self, database: str, more: Mapping[str, str]) -> Session:
        is_writable = "writable" in self._options  # another thread can add it meanwhile
        conninfo = self.conninfo(database, client_encoding="UTF8", **more)
        try:
            return QuietSession.connect(conninfo, password=self.libpq.get("password"), autocommit=True)
        except psycopg.OperationalError as error:
            # A trigger on logins has tried to write to a fenced database.
            if "read-only" not in str(error) or is_writable:
                raise
        self._options["writable"] = WRITABLE
        return self._log_in(database, more)

    def recent(self) -> list[Database]:
        """Return the databases whose sessions this thread keeps, the most recently used one last."""
        return self._recent.setdefault(threading.get_ident(), [])

    def has_database(self, name: str) -> bool:
        query = "SELECT 1 FROM pg_database WHERE datname = %s"
        for other in self.recent()[-1:]:
            with contextlib.suppress(psycopg.OperationalError):
                if other.is_idle:  # saves a login
                    return other.value(query, name) is not None
        return bool(self.rows(query, name))

    def rows(self, query: LiteralString, *parameters: object) -> list[tuple[Any, ...]]:
        """Run one query in a session of its own, or in that of :meth:`one_session`."""
        kept = self._kept.get(threading.get_ident())
        with contextlib.nullcontext(kept) if kept else self.connect() as session:
            return session.execute(query, parameters or None).fetchall()

    @contextlib.contextmanager
    def one_session(self) -> Iterator[None]:
        """Run this thread's :meth:`rows` in one session, because a login costs more than most queries."""
        with self.connect() as session:
            self._kept[threading.get_ident()] = session
            try:
                yield
            finally:
                del self._kept[threading.get_ident()]

    def databases(self) -> Iterator[Database]:
        """Yield the databases that have a state of this transfer. Each is closed when the next one is requested."""
        for (name,) in self.rows(REACHABLE):
            if name not in SERVICE_DATABASES and not name.startswith("template"):
                with contextlib.closing(Database(self, name)) as database:
                    if database.has_state():
                        yield database


class Database:
    """One database, with a session that opens on first use. Other threads must use :meth:`with_new_session`."""

    def __init__(self, server: Server, name: str, *, is_kept: bool = False) -> None:
        self.server = server
        self.name = name
        self._session: Session | None = None
        self._is_kept = is_kept
        self._recent_of_thread: list[Database] = []

    def __str__(self) -> str:
        it = "a scratch database" if self.name.startswith(SCRATCH) else f"database {self.name}"
        return f"{it} of {self.server}"

    @property
    def session(self) -> Session:
        if self._session is None:
            if not self._is_kept:
                self._recent_of_thread = self.server.recent()
                idle = [other for other in self._recent_of_thread if other.is_idle]
                for other in idle[: max(0, len(self._recent_of_thread) + 1 - _KEPT_SESSIONS.get())]:
                    other.close()
            self._session = self.server.connect(self.name)
        self._recent_of_thread[:] = [*(other for other in self._recent_of_thread if other is not self), self]
        return self._session

    @property
    def is_idle(self) -> bool:
        """True if the session can be closed without an effect."""
        busy = (TransactionStatus.ACTIVE, TransactionStatus.INTRANS, TransactionStatus.INERROR)
        return not self._is_kept and self._session is not None and self._session.info.transaction_status not in busy

    @property
    def or_connected(self) -> Database:
        """A database of the same server that needs no login, if there is one. Use it to read shared catalogs."""
        return next((other for other in self.server.recent() if other.is_idle), self)

    @property
    def major(self) -> int:
        return self.session.info.server_version // 10000

    def close(self) -> None:
        """Close the session. The next statement opens a new one."""
        if self._session is not None:
            self._session.close()
            self._session = None
            self._recent_of_thread[:] = [other for other in self._recent_of_thread if other is not self]

    @contextlib.contextmanager
    def kept(self) -> Iterator[Session]:
        """Keep the session, with its settings, while other databases are used."""
        session = self.session
        before = self._is_kept
        self._is_kept = True
        try:
            yield session
        finally:
            self._is_kept = before

    def with_new_session(self) -> contextlib.closing[Database]:
        """Return the same database with another session, which stays open until it is closed."""
        return contextlib.closing(Database(self.server, self.name, is_kept=True))

    def run(self, statement: LiteralString, *parameters: object, **parts: sql.Composable) -> psycopg.Cursor[Any]:
        """Run a statement in which ``{name}`` is the transfer's name and other braces are ``parts``."""
        composed = sql.SQL(statement).format(name=sql.Identifier(self.server.name), **parts)
        with self.naming_errors(parts.get("table")):
            return self.session.execute(composed, parameters or None)

    @contextlib.contextmanager
    def naming_errors(self, table: sql.Composable | None = None) -> Iterator[None]:
        """Note the place on an error, because PostgreSQL's message often lacks it."""
        try:
            yield
        except psycopg.Error as error:
            error.add_note(f"{table.as_string()} in {self}" if table else str(self))
            raise

    def value(self, statement: LiteralString, *parameters: object, **parts: sql.Composable) -> Any:
        """Return the first column of the first row, or None."""
        row = self.run(statement, *parameters, **parts).fetchone()
        return row[0] if row else None

    def exists(self) -> bool:
        return self._session is not None or self.server.has_database(self.name)

    @property
    def state(self) -> TransferState:
        return TransferState(self)

    def has_state(self) -> bool:
        return self.find_storage() is not None

    def create_state(self) -> None:
        """Create the empty state of a copy, unless it has one."""
        if not self.has_state():
            with self.naming_errors():
                state_storage.create_table(self.session, self.server.name)

    def keep_state_in_catalog(self) -> None:
        """Create the state of a database that clients write to, or convert that of a copy."""
        with self.naming_errors():
            state_storage.keep_in_catalog(self.session, self.server.name)

    def drop_state(self) -> None:
        state_storage.drop(self.session, self.server.name)

    def find_storage(self) -> state_storage.Storage | None:
        """Return the storage of the state; None if the state or the database does not exist."""
        return state_storage.find(self.session, self.server.name) if self.exists() else None

    def storage(self) -> state_storage.Storage:
        """Return the storage of the state. If there is none, its statements raise psycopg.Error."""
        found = state_storage.find(self.session, self.server.name)
        return found or state_storage.InTable(self.session, self.server.name)


@dataclass(frozen=True)
class Link:
    """A database and its copy."""

    source: Database
    target: Database

    @property
    def back(self) -> Link:
        return Link(self.target, self.source)

    def close(self) -> None:
        self.source.close()
        self.target.close()


@dataclass(frozen=True)
class Transfer:
    """A request with its servers. ``directory`` is private to the pod and is not on its data volume."""

    request: TransferRequest
    local: Server
    remote: Server
    directory: Path

    def __post_init__(self) -> None:
        source = replace(self.source, selection=Selection.of(self.request, self.target))
        object.__setattr__(self, "local" if self.request.is_export else "remote", source)

    @property
    def source(self) -> Server:
        return self.local if self.request.is_export else self.remote

    @property
    def target(self) -> Server:
        return self.remote if self.request.is_export else self.local

    def links(self) -> list[Link]:
        """Return the requested databases, and all that have been started. The caller closes them."""
        begun = [(one.state.source_name.get(), one.name, one.state.decision.get()) for one in self.target.databases()]
        pairs = {source: target for source, target, _ in begun if source}
        if not any(decision for *_, decision in begun):
            for source, target in requested(self.request, self.source):
                pairs.setdefault(source, target)
        return [Link(Database(self.source, old), Database(self.target, new)) for old, new in sorted(pairs.items())]


@contextlib.contextmanager
def one_session_each(*servers: Server) -> Iterator[None]:
    """Let this thread keep only one session in each server, and close those at the end."""
    token = _KEPT_SESSIONS.set(1)
    try:
        yield
    finally:
        _KEPT_SESSIONS.reset(token)
        for database in [one for server in servers for one in server.recent()]:
            database.close()


def requested(request: TransferRequest, source: Server) -> list[tuple[str, str]]:
    """Return the names of each requested database at the source and at the target."""
    if request.databases:
        return [(old, new or old) for old, _, new in (entry.partition("=") for entry in request.databases)]
    in_url = source.libpq.get("dbname", "postgres")
    if in_url != "postgres":
        return [(in_url, in_url)]
    return [(name, name) for (name,) in source.rows(DATABASES) if name not in {"postgres", *SERVICE_DATABASES}]


def first_line(error: Exception) -> str:
    """Describe an error without the statement or the row, which may hold secrets."""
    return sessions.described(error).strip().partition("\n")[0]
