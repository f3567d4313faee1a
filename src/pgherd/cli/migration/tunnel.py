"""The way from a migration tool to one pod, and the variables that lead the tool there."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Any, Protocol
from urllib.parse import quote

import msgspec
import psycopg

from pgherd.cli import output
from pgherd.cli.migration.commits import other_sessions, probe
from pgherd.cli.migration.commits.ledger import Ledger
from pgherd.cli.migration.commits.relay import Relay
from pgherd.cli.migration.retries import CHECK_FIRST, Aftermath
from pgherd.client.failover_strings import PORT
from pgherd.client.session import Session
from pgherd.errors import PgherdError
from pgherd.kube.conversation import Conversation
from pgherd.kube.port_forward import forward
from pgherd.kube.resources import Ref
from pgjobs import Goal, Request
from pgjobs.migration import Login, MigrationSettings

HOST = "127.0.0.1"
WITHHELD = (
    "PGHOSTADDR", "PGSERVICE", "PGSERVICEFILE", "PGSYSCONFDIR", "PGLOCALEDIR", "PGTARGETSESSIONATTRS",
    "PGCHANNELBINDING", "PGREQUIREAUTH", "PGREQUIREPEER", "PGREQUIRESSL",
    "PGGSSDELEGATION", "PGGSSENCMODE", "PGGSSLIB", "PGKRBSRVNAME", "PGREALM",
    "PGSSLCERT", "PGSSLCERTMODE", "PGSSLCOMPRESSION", "PGSSLCRL", "PGSSLCRLDIR", "PGSSLKEY", "PGSSLNEGOTIATION",
    "PGSSLMAXPROTOCOLVERSION", "PGSSLMINPROTOCOLVERSION", "PGSSLROOTCERT", "PGSSLSNI",
)  # fmt: skip
"""Variables of libpq that no tool gets. They lead to another server, suit only that one, or stop Go's lib/pq."""


class Tunnel:
    """Forwards local connections to the pod, and counts them. It never follows a failover."""

    def __init__(self, session: Session, pod: Ref[Any], login: Login, database: str) -> None:
        self._session = session
        self._pod = pod
        self.login = login
        self.database = database
        self._servers: list[asyncio.Server] = []
        self._clients: set[asyncio.Task[Any] | None] = set()
        self.port = self.connections = 0
        self.failure = ""
        self.ledger: Ledger | None = None
        """Follows the commits of new connections. Without it, they are passed on unchanged."""
        self.can_probe = False
        self.lasting_danger = ""
        """A reason against any retry in this database."""
        self.allows_plaintext = False
        """True if the server accepts the login without TLS. The API server encrypts the tunnel anyway."""

    @property
    def keywords(self) -> dict[str, Any]:
        """The connection settings for libpq. They override the user's variables."""
        place = {"host": HOST, "hostaddr": HOST, "port": self.port, "dbname": self.database}
        security = {"sslmode": "prefer", "sslrootcert": "", "gssencmode": "disable", "channel_binding": "prefer"}
        return place | security | {"user": self.login.user, "password": self.login.password}

    @property
    def variables(self) -> dict[str, str]:
        """The environment variables that lead a tool to this tunnel."""
        user = self.login.user
        password = self.login.password
        place = f"{HOST}:{self.port}/{quote(self.database, safe='')}"
        jdbc_options = "?sslmode=disable" if self.allows_plaintext else ""
        return {
            "PGHOST": HOST,
            "PGSSLMODE": "disable" if self.allows_plaintext else "require",
            "PGPORT": str(self.port),
            "PGDATABASE": self.database,
            "PGUSER": user,
            "PGPASSWORD": password,
            "DATABASE_URL": f"postgresql://{user}:{quote(password, safe='')}@{place}",
            "FLYWAY_URL": f"jdbc:postgresql://{place}{jdbc_options}",
            "FLYWAY_USER": user,
            "FLYWAY_PASSWORD": password,
        }

    def danger(self, argv: Sequence[str]) -> str:
        """Return why another run of this command could do more than the first was meant to, or ''."""
        return self.ledger.danger_for(argv) if self.ledger else "pgherd has not followed its commits"

    def aftermath(self, argv: Sequence[str]) -> Aftermath:
        """Describe what this command has left after a failure."""
        if danger := self.danger(argv) or self.lasting_danger:
            return Aftermath(danger, CHECK_FIRST)
        return Aftermath("only what the tool's history table records is committed", "run it again")

    async def accept_on(self, listener: socket.socket) -> None:
        self._servers.append(await asyncio.start_server(self._serve, sock=listener))

    async def disconnect(self) -> None:
        """End the connections that are left, so that the ledger accounts for their unanswered statements."""
        clients = list(filter(None, self._clients))
        for client in clients:
            client.cancel()
        await asyncio.gather(*clients)

    def close(self) -> None:
        for server in self._servers:
            server.close()
        for client in filter(None, self._clients):
            client.cancel()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        self._clients.add(asyncio.current_task())
        relay = Relay(self.ledger, can_probe=self.can_probe) if self.ledger else None
        try:
            await forward(self._session.kube, self._pod, PORT, reader, writer, relay)
        except (PgherdError, ConnectionError) as error:
            self.failure = str(error)
        except asyncio.CancelledError:
            pass  # Python 3.11 would print a traceback
        finally:
            if relay:
                relay.close()
            self._clients.discard(asyncio.current_task())
            writer.close()


class Tool(Protocol):
    """A migration that can be run."""

    async def run(self, tunnel: Tunnel) -> int:
        """Run it once, and return its exit status. If this is cancelled, the migration is stopped."""

    async def run_shell(self, command: str, tunnel: Tunnel) -> int:
        """Run a shell command in the same place."""

    def danger(self, tunnel: Tunnel) -> str:
        """Return why another run after the last failure could change something twice, or ''."""

    def aftermath(self, tunnel: Tunnel) -> Aftermath:
        """Describe what the last failure has left."""

    def identity(self) -> dict[str, str]:
        """Return the name of the ``tool`` or of the ``file``. A command's arguments may be secret."""

    def has_input(self) -> bool:
        """Before the first run, tell whether there is standard input that a run could use up."""


@asynccontextmanager
async def open_tunnel(
    session: Session, pod: Ref[Any], conversation: Conversation, first: Request, settings: MigrationSettings
) -> AsyncIterator[Tunnel]:
    """Begin the conversation, and open a tunnel with its login. Raises PgherdError if that login does not work."""
    request = Request.of(first.kind, settings, id=first.id, goal=Goal.SWITCH)
    login = msgspec.convert(await conversation.ask(request, timeout=120), Login)
    tunnel = Tunnel(session, pod, login, settings.database)
    listener = socket.create_server((HOST, 0))
    tunnel.port = listener.getsockname()[1]
    await tunnel.accept_on(listener)
    try:
        await try_login(tunnel)
        output.note(f"the tool acts as {login.acts_as} in the database {settings.database} of {pod.name}")
        yield tunnel
    finally:
        tunnel.close()


async def try_login(tunnel: Tunnel) -> None:
    """Find out what the login can do. Raises PgherdError if it does not work."""
    try:
        keywords: dict[str, Any] = tunnel.keywords | {"sslmode": "allow", "connect_timeout": 30}
        async with await psycopg.AsyncConnection.connect(**keywords, autocommit=True) as connection:
            tunnel.allows_plaintext = not connection.pgconn.ssl_in_use
            tunnel.can_probe = await _can_probe(connection)
            tunnel.lasting_danger = await _danger_of_extensions(connection)
    except psycopg.Error as error:
        reason = str(error).splitlines()[0].rpartition("FATAL:")[2].strip()
        fix = f"allow members of {tunnel.login.acts_as} from 127.0.0.1 in spec.patroni.pg_hba, and grant CONNECT"
        if "forbidden" in tunnel.failure.lower():
            reason = tunnel.failure
            fix = "grant the verbs get and create on pods/portforward"
        raise PgherdError(f"the temporary role cannot log in: {reason}. To fix: {fix}") from None
    tunnel.connections = 0


async def _can_probe(connection: psycopg.AsyncConnection[Any]) -> bool:
    """Try the probe. If the role may not read the catalogs, it would make the tool's statements fail."""
    try:
        await connection.execute(probe.QUERY)
    except psycopg.errors.InsufficientPrivilege as error:
        output.note(f"every query of a command counts as a change: {error.diag.message_primary}", style="yellow")
        return False
    return True


async def _danger_of_extensions(connection: psycopg.AsyncConnection[Any]) -> str:
    try:
        installed = await connection.execute(other_sessions.INSTALLED)
    except psycopg.errors.InsufficientPrivilege:
        return "pgherd cannot read whether the database has dblink"
    return other_sessions.danger_in(str(await installed.fetchall()))
