"""Runs statements as a user does, and queries as ``pgherd advise`` does."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

import msgspec
import psycopg

from pgdiagnosis.care import Advice
from pgdiagnosis.dangers import WITHOUT_JIT
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server

T = TypeVar("T")
NAME = "shop's 100%"


@dataclass(frozen=True)
class Database:
    server: Server
    name: str

    def connect(self, **options: Any) -> psycopg.Connection[Any]:
        login = {"user": "postgres", "password": SUPERUSER_PASSWORD.reveal(), "dbname": self.name, **options}
        return psycopg.connect(host=self.server.host, port=self.server.port, autocommit=True, **login)

    def run(self, *statements: str) -> None:
        with self.connect() as connection:
            for statement in statements:
                connection.execute(statement.encode())

    def read(self, query: str, kind: type[T]) -> T:
        options = "-c search_path=pg_catalog -c default_transaction_read_only=on -c lock_timeout=1s"
        with self.connect(options=options) as connection:
            connection.execute(WITHOUT_JIT)
            return msgspec.convert(connection.execute(query.encode()).fetchall()[0][0], kind)

    def fix(self, advice: Callable[[], Sequence[Advice]]) -> Sequence[Advice]:
        """Run each printed fix, and check that no warning remains. Returns the advice from before."""
        found = advice()
        for one in found:
            assert one.fix.code, one
            Database(self.server, one.fix.database).run(f"{one.fix.code};")
        assert not advice()
        return found
