"""A source and a receiver on plain servers. The receiver's database is prepared as the operator does it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import psycopg

from pgherd_instance.jobs.masking import receiver, stream
from pgherd_instance.jobs.masking.stop import Stop
from pgherd_instance.jobs.masking.survey import survey
from pgherd_instance.jobs.one_database.server import Server
from pgjobs.dumps.extensions import HARMLESS
from pgjobs.masking.protocol import Masking, Receiver, RefreshResult, Survey
from pgjobs.sql_quoting import identifier
from tests.support.servers import postgresql_server
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server

PASSWORD = "password-of-both-owners"


@dataclass(frozen=True)
class Side:
    """One database, and its owner."""

    running: postgresql_server.Server
    database: str
    owner: str

    @property
    def data(self) -> Path:
        return self.running.log.parent / "data"

    @property
    def server(self) -> Server:
        return Server(self.keywords("postgres") | {"dbname": "postgres"}, self.running.programs, self.data, self.data)

    def keywords(self, user: str = "") -> dict[str, str]:
        password = SUPERUSER_PASSWORD.reveal() if user == "postgres" else PASSWORD
        address = {"host": self.running.host, "port": str(self.running.port)}
        return {**address, "user": user or self.owner, "password": password, "dbname": self.database}

    def connect(self, user: str = "") -> psycopg.Connection[Any]:
        return psycopg.connect(psycopg.conninfo.make_conninfo(**self.keywords(user)), autocommit=True)

    def ask(self, query: str, user: str = "") -> list[tuple[Any, ...]]:
        with self.connect(user) as session:
            cursor = session.execute(query.encode())
            return cursor.fetchall() if cursor.description else []

    def renew(self) -> None:
        """Replace the database with an empty one."""
        outside = replace(self, database="postgres")
        outside.ask(f"DROP DATABASE IF EXISTS {self.database} (FORCE)", "postgres")
        outside.ask(f"CREATE DATABASE {self.database} OWNER {self.owner} TEMPLATE template0", "postgres")


@dataclass(frozen=True)
class Pair:
    source: Side
    target: Side

    @property
    def receiver(self) -> Receiver:
        running, side = self.target.running, self.target
        return Receiver(
            host=running.host, port=running.port, database=side.database, user=side.owner, password=PASSWORD
        )

    def masking(self, tables: dict[str, Any]) -> Masking:
        return Masking(database=self.source.database, tables=tables)

    def survey(self, tables: dict[str, Any]) -> Survey:
        return survey(self.source.server, self.masking(tables))

    def begin(self, tables: dict[str, Any], stalled_after: float = stream.STALLED_AFTER) -> stream.MaskedCopy:
        """Check the rules, and create the harmless extensions in the receiver."""
        copy = stream.MaskedCopy(self.source.server, self.masking(tables), Stop(), stalled_after)
        for extension in (one for one in copy.survey.extensions if one.name in HARMLESS):
            schema = identifier(extension.schema)
            creation = f"CREATE EXTENSION IF NOT EXISTS {identifier(extension.name)} SCHEMA {schema}"
            self.target.ask(
                f"CREATE SCHEMA IF NOT EXISTS {schema} AUTHORIZATION {self.target.owner}; {creation}", "postgres"
            )
        return copy

    def refresh(self, tables: dict[str, Any]) -> RefreshResult:
        return receiver.fill(self.begin(tables), self.receiver, lambda _: None)


@contextlib.contextmanager
def running_pair(source: int = 18, target: int = 18, settings: dict[str, str] | None = None) -> Iterator[Pair]:
    """Run both servers. The source logs no statements, because those of a test have the planted values."""
    quiet = {"log_statement": "none", **(settings or {})}
    with running_server(source, quiet) as first, running_server(target, settings, tls=True) as second:
        pair = Pair(Side(first, "shop", "app"), Side(second, "template", "filler"))
        for side, flags in ((pair.source, ""), (pair.target, "BYPASSRLS")):
            replace(side, database="postgres").ask(
                f"CREATE ROLE {side.owner} LOGIN {flags} PASSWORD '{PASSWORD}'", "postgres"
            )
            side.renew()
        yield pair
