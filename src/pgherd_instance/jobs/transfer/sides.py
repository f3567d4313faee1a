"""The two servers of a transfer, their databases, and the state that each database stores.

The state is a table in the database itself. So it is never ahead of the rows that it describes, even after a failover.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, LiteralString

import psycopg
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from pgherd_instance.jobs.transfer.request import Request
from pgherd_instance.replication import Session
from pgherd_instance.system.errors import InstanceError

# These override the settings of the role and the database. Both sides must print values in the same way.
SETTINGS: LiteralString = """
SET search_path = pg_catalog; SET statement_timeout = 0; SET lock_timeout = '2s'; SET row_security = off;
SET idle_in_transaction_session_timeout = 0; SET default_transaction_read_only = off; SET synchronous_commit = on;
SET default_transaction_isolation = 'read committed'; SET client_min_messages = error; SET timezone = 'GMT';
SET datestyle = 'ISO, MDY'; SET intervalstyle = postgres; SET extra_float_digits = 3; SET bytea_output = hex;
SET lc_monetary = 'C'; SET standard_conforming_strings = on; SET xmloption = content"""
QUIET: LiteralString = "SET log_statement = none; SET log_min_error_statement = panic"
"""Keeps password hashes out of this cluster's log."""
LIBPQ = {"connect_timeout": "10", "keepalives_idle": "10", "keepalives_interval": "5", "keepalives_count": "3"}
DATABASES = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1"
REACHABLE = "SELECT datname FROM pg_database WHERE datallowconn AND has_database_privilege(oid, 'CONNECT') ORDER BY 1"
SERVICE_DATABASES = frozenset({"rdsadmin", "cloudsqladmin", "alloydbadmin", "azure_maintenance", "azure_sys", "_dodb"})
BEGIN: tuple[LiteralString, ...] = (
    "CREATE SCHEMA IF NOT EXISTS {name}",
    "CREATE TABLE {name}.state (key text PRIMARY KEY, value text NOT NULL)",
    "CREATE TABLE {name}.marks (id int PRIMARY KEY, mark bigint NOT NULL)",
)
PUT: LiteralString = "INSERT INTO {name}.state VALUES (%s, %s) ON CONFLICT (key) DO UPDATE SET value = excluded.value"


@dataclass(frozen=True)
class Server:
    """``libpq`` holds the connection keywords. ``name`` is :attr:`Request.name`. ``programs`` contains ``pg_dump``.

    ``for_clients`` are the keywords that differ for applications, which cannot use a socket.
    """

    libpq: Mapping[str, str] = field(repr=False)
    name: str
    programs: Path
    is_local: bool = False
    application: str = ""
    for_clients: Mapping[str, str] = field(default_factory=dict)
    _kept: dict[int, Session] = field(default_factory=dict, repr=False, compare=False)

    @classmethod
    def of_url(cls, request: Request, programs: Path, application: str = "") -> Server:
        """Return the other server. Raises InstanceError, which never quotes the URL."""
        try:
            libpq = {key: str(value) for key, value in conninfo_to_dict(request.url).items()}
        except psycopg.Error:
            libpq = {}
        if not all(libpq.get(key) for key in ("host", "user", "password")):
            form = "postgresql://USER:PASSWORD@HOST:PORT/DATABASE, with special characters percent-encoded"
            raise InstanceError(f"the URL of the other server is incomplete. To fix: write it as {form}")
        return cls({"port": "5432", **libpq}, request.name, programs, application=application)

    def __str__(self) -> str:
        return "this cluster" if self.is_local else f"{self.libpq['host']}:{self.libpq['port']}"

    def conninfo(self, database: str, **more: str) -> str:
        """Return a connection string without the password."""
        keywords = {**LIBPQ, **self.libpq, "dbname": database, "application_name": self.application or self.name}
        keywords.pop("password", None)
        return make_conninfo("", **{**keywords, **more})

    @property
    def environment(self) -> dict[str, str]:
        """Variables for ``pg_dump`` and ``psql``. Arguments would show the password in the process list."""
        options = "-c standard_conforming_strings=on"
        return {**os.environ, "PGPASSWORD": self.libpq.get("password", ""), "PGOPTIONS": options}

    def connect(self, database: str = "") -> Session:
        """Open a session in autocommit mode. The default is the database of the URL."""
        conninfo = self.conninfo(database or self.libpq.get("dbname", "postgres"), client_encoding="UTF8")
        session = psycopg.connect(conninfo, password=self.libpq.get("password"), autocommit=True)
        try:
            session.execute(SETTINGS + (f"; {QUIET}" if self.is_local else ""))
        except BaseException:
            session.close()
            raise
        return session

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
    """One database, with a session that opens on first use. Not thread-safe; other threads use :meth:`again`."""

    def __init__(self, server: Server, name: str) -> None:
        self.server, self.name = server, name

    def __str__(self) -> str:
        return f"database {self.name} of {self.server}"

    @cached_property
    def session(self) -> Session:
        return self.server.connect(self.name)

    @property
    def major(self) -> int:
        return self.session.info.server_version // 10000

    def close(self) -> None:
        """Close the session. The next statement opens a new one."""
        if "session" in self.__dict__:
            self.__dict__.pop("session").close()

    def again(self) -> contextlib.closing[Database]:
        """Return the same database with another session."""
        return contextlib.closing(Database(self.server, self.name))

    def run(self, statement: LiteralString, *parameters: object, **parts: sql.Composable) -> psycopg.Cursor[Any]:
        """Run a statement in which ``{name}`` is the transfer's name and other braces are ``parts``."""
        composed = sql.SQL(statement).format(name=sql.Identifier(self.server.name), **parts)
        return self.session.execute(composed, parameters or None)

    def value(self, statement: LiteralString, *parameters: object, **parts: sql.Composable) -> Any:
        """Return the first column of the first row, or None."""
        row = self.run(statement, *parameters, **parts).fetchone()
        return row[0] if row else None

    def exists(self) -> bool:
        is_open = "session" in self.__dict__
        return is_open or bool(self.server.rows("SELECT 1 FROM pg_database WHERE datname = %s", self.name))

    def has_state(self) -> bool:
        return self.exists() and self.value("SELECT to_regclass(%s)", f"{self.server.name}.state") is not None

    def begin(self, **state: str) -> None:
        """Create the state with these values, unless it exists."""
        if not self.has_state():
            with self.session.transaction():
                for statement in BEGIN:
                    self.run(statement)
                for key, value in state.items():
                    self.put(key, value)

    def get(self, key: str) -> str:
        """Return a value of the state; empty if there is none."""
        return str((self.has_state() and self.value("SELECT value FROM {name}.state WHERE key = %s", key)) or "")

    def put(self, key: str, value: str) -> None:
        self.run(PUT, key, value)

    def group(self, prefix: str) -> dict[str, str]:
        """Return the values whose keys start with the prefix, by the rest of the key."""
        rows = self.run("SELECT key, value FROM {name}.state WHERE strpos(key, %s) = 1", prefix).fetchall()
        return {key.removeprefix(prefix): value for key, value in rows}

    def delete(self, key: str) -> None:
        self.run("DELETE FROM {name}.state WHERE key = %s", key)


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

    request: Request
    local: Server
    remote: Server
    directory: Path

    @property
    def source(self) -> Server:
        return self.local if self.request.is_export else self.remote

    @property
    def target(self) -> Server:
        return self.remote if self.request.is_export else self.local

    def links(self) -> list[Link]:
        """Return the requested databases, and all that have been started. The caller closes them."""
        pairs = {database.get("source"): database.name for database in self.target.databases()}
        pairs.pop("", None)
        if not any(database.get("stage") for database in self.target.databases()):
            for source, target in requested(self.request, self.source):
                pairs.setdefault(source, target)
        return [Link(Database(self.source, old), Database(self.target, new)) for old, new in sorted(pairs.items())]


def requested(request: Request, source: Server) -> list[tuple[str, str]]:
    """Return the names of each requested database at the source and at the target."""
    if request.databases:
        return [(old, new or old) for old, _, new in (entry.partition("=") for entry in request.databases)]
    in_url = source.libpq.get("dbname", "postgres")
    if in_url != "postgres":
        return [(in_url, in_url)]
    return [(name, name) for (name,) in source.rows(DATABASES) if name not in {"postgres", *SERVICE_DATABASES}]


def first_line(error: Exception) -> str:
    """Describe an error without the statement or the row, which may hold secrets."""
    primary = error.diag.message_primary if isinstance(error, psycopg.Error) else None
    return (primary or str(error)).strip().partition("\n")[0]
