"""PostgreSQL for pods without processes: every pod's address leads through a proxy to one real server.

The proxy terminates TLS and parses the statements. Before each one that changes something, it asks whether the operator
should die there (:class:`tests.system.crash.deaths.Meeting`). The messages are described in
https://www.postgresql.org/docs/current/protocol-message-formats.html.
"""

from __future__ import annotations

import asyncio
import contextlib
import ssl
import struct
from collections.abc import Callable
from dataclasses import dataclass, field

import psycopg
from psycopg import sql

from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server

PORT = 5432
CHANGES = ("ALTER", "COMMIT", "CREATE", "DROP", "GRANT", "REASSIGN", "REVOKE")
KEEPER = "keeper"
"""A superuser of the tests, whose password is never rotated."""


@dataclass
class Gate:
    """``interrupt`` is called for each write statement. If it returns ``before``, the statement is not forwarded."""

    server: Server
    tls: ssl.SSLContext = field(repr=False)
    interrupt: Callable[[str], str] = lambda _: ""
    listeners: dict[str, asyncio.Server] = field(default_factory=dict)

    async def open(self, address: str) -> None:
        self.listeners[address] = await asyncio.start_server(self._serve, address, PORT)

    async def close(self, address: str) -> None:
        if (listener := self.listeners.pop(address, None)) is not None:
            listener.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, asyncio.IncompleteReadError, ssl.SSLError):
            await reader.readexactly(8)  # SSLRequest
            writer.write(b"S")
            await writer.start_tls(self.tls)
            behind, to_server = await asyncio.open_connection(self.server.host, self.server.port)
            answers = asyncio.create_task(_copy(behind, writer))
            try:
                await self._forward(reader, to_server)
            finally:
                answers.cancel()
                to_server.close()
                writer.close()

    async def _forward(self, reader: asyncio.StreamReader, to_server: asyncio.StreamWriter) -> None:
        kind = b""  # the first message has none
        while True:
            length = await reader.readexactly(4)
            body = await reader.readexactly(struct.unpack("!I", length)[0] - 4)
            statement = body.split(b"\0")[kind == b"P"].decode() if kind in (b"Q", b"P") else ""
            if statement.lstrip().upper().startswith(CHANGES) and self.interrupt(_shown(statement)) == "before":
                return  # the dead operator's connection breaks, and the server rolls back
            to_server.write(kind + length + body)
            kind = await reader.readexactly(1)

    # --- actions of a database administrator

    def clean(self) -> None:
        """Reset the server to a new cluster: the superuser has its first password, and there are no other roles."""
        with self.keeper() as session:
            rows = session.execute(
                r"SELECT rolname FROM pg_roles WHERE rolname NOT IN ('postgres', 'keeper') AND rolname NOT LIKE 'pg\_%'"
            ).fetchall()
            for (name,) in rows:
                session.execute(sql.SQL("DROP ROLE {}").format(sql.Identifier(name)))
            password = sql.Literal(SUPERUSER_PASSWORD.reveal())
            session.execute(sql.SQL("ALTER ROLE postgres PASSWORD {}").format(password))
            session.execute("CREATE ROLE admin")

    def keeper(self) -> psycopg.Connection[tuple[str, ...]]:
        return psycopg.connect(**self.login(KEEPER, KEEPER), autocommit=True)  # type: ignore[arg-type]

    def login(self, user: str, password: str) -> dict[str, str | int]:
        return {
            "host": self.server.host,
            "port": self.server.port,
            "dbname": "postgres",
            "user": user,
            "password": password,
        }


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError, ssl.SSLError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    writer.close()


def _shown(statement: str) -> str:
    """Return the statement without password verifiers."""
    return " ".join(statement.partition("PASSWORD")[0].split())
