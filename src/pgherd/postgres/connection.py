"""Short-lived superuser connections.

There is no pool, because it would hold idle sessions in thousands of databases. Every connection:

* resolves names only in ``pg_catalog``, so that a user's schema cannot shadow a function;
* resets ``role``, which a database owner could set to take ownership of new objects;
* fires no triggers or event triggers, whose functions may be a user's;
* uses ``synchronous_commit=local``, so that a missing synchronous standby cannot hang the operator (spec lifecycle
  4.6);
* is abandoned after ``ANSWER_WITHIN`` without a response, because a hung pod or lost node never responds;
* applies ``STATEMENT_TIMEOUT`` and ``LOCK_TIMEOUT``, so that it does not block users while it waits for a lock. The
  next pass retries;
* ignores defaults that end sessions or change formats (:mod:`pgjobs.session_options`);
* gives libpq finished SCRAM keys (:mod:`pgherd.postgres.login_keys`), so that it never hashes in the event loop.

TLS is required (spec lifecycle 4.1). The certificate is verified if its CA is known
(:class:`~pgherd.facts.certificates.ServerIdentity`). Otherwise it is self-signed.
"""

from __future__ import annotations

import asyncio
import traceback
from collections.abc import AsyncIterator, Iterable
from contextlib import ExitStack, asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, LiteralString, Self

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo
from psycopg.rows import TupleRow

from pgherd.certificates import public_file
from pgherd.errors import DatabaseError, PgherdError, Unreachable
from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.secret import Secret
from pgherd.postgres.challenge import Challenge, ask_challenge
from pgherd.postgres.login_keys import KEYS, Login
from pgjobs.session_options import USUAL_DEFAULTS

CONNECT_TIMEOUT = 15
LOGIN_ATTEMPTS = 3
STATEMENT_TIMEOUT = 60
LOCK_TIMEOUT = 10
ANSWER_WITHIN = 2.0 * STATEMENT_TIMEOUT
NO_ROOT_CERTIFICATE = "/dev/null/none"
INVALID_PASSWORD = "28P01"
"""SQLSTATE of a login whose password is wrong, or whose role does not exist or has no valid password."""

Connection = psycopg.AsyncConnection[TupleRow]

Query = tuple[LiteralString, tuple[Any, ...]]
"""A text and its parameters."""


@dataclass(frozen=True)
class Address:
    """Where and as whom to log in. ``host`` is the master service's name or a pod's IP."""

    host: str
    user: str
    password: Secret = field(repr=False)
    port: int = 5432
    database: str = "postgres"
    sslmode: str = "require"
    """libpq's: ``require`` encrypts without verifying, ``prefer`` also accepts a server without TLS."""
    identity: ServerIdentity | None = None
    """If set, ``host`` must be an IP, and the server must prove this identity before the login."""
    replication: str = "false"
    """libpq's: ``database`` allows replication commands beside SQL. ``true`` needs no superuser, and has no SQL."""
    application: str = "pgherd"
    allows_cleartext: bool = False
    """True only if the access rules ask for it. Otherwise, a server that asks may be an impostor."""

    def __str__(self) -> str:
        return f"{self.user}@{self.host}:{self.port}/{self.database}"


class NotAccepting(Unreachable):
    """PostgreSQL has answered, but takes no login now. It may be starting or stopping."""


class _ImpatientConnection(psycopg.AsyncConnection[TupleRow]):
    """A connection with a client-side timeout, because server-side timeouts need a responsive server."""

    is_patient = False

    @classmethod
    async def connect(cls, *args: Any, **kwargs: Any) -> Self:
        """Log in. A login that is cancelled or times out closes its socket at once.

        psycopg leaves that socket in the frames of the exception, until the garbage collector runs. Before version 18,
        PostgreSQL does not finish a shutdown while such a login is open, which can delay a switchover by a minute.
        """
        try:
            return await super().connect(*args, **kwargs)
        except BaseException as error:
            traceback.clear_frames(error.__traceback__)
            raise

    async def wait(self, *args: Any, **kwargs: Any) -> Any:
        try:
            async with asyncio.timeout(None if self.is_patient else ANSWER_WITHIN):
                return await super().wait(*args, **kwargs)
        except TimeoutError:
            raise psycopg.OperationalError("no answer") from None


@asynccontextmanager
async def connect(
    address: Address, *, writable: bool = False, timeout: int = CONNECT_TIMEOUT, without_timescale: bool = False
) -> AsyncIterator[Connection]:
    """A connection in autocommit mode, closed at the end of the block.

    ``writable`` refuses a standby, so that a stale address of a previous primary fails early. ``timeout`` is seconds
    for the connection to be made. Raises Unreachable (no answer, starting up, shutting down, not writable) or
    DatabaseError (login refused); errors of statements inside the block come out as DatabaseError or Unreachable too.

    ``without_timescale`` keeps TimescaleDB from loading its library, which may be missing, at the first statement.
    """
    with ExitStack() as files:
        conn = await _logged_in(address, _server(address, files), writable, timeout)
        try:
            async with conn:
                if without_timescale:
                    await conn.execute("SET timescaledb.disable_load = on")
                if address.replication != "true":
                    await conn.execute(USUAL_DEFAULTS)
                yield conn
        except psycopg.Error as caught:
            raise as_pgherd_error(caught, f"database {address}") from None


async def _logged_in(address: Address, server: str, writable: bool, timeout: int) -> Connection:
    """Log in with keys for the role's current salt.

    A refused password is reported only if the salt was the same before and after. Callers reset such a password.
    """
    login = Login(address.host, address.port, address.user, address.password)
    challenge = KEYS.recent(login)
    if challenge is None:
        challenge = await _challenge(address, timeout)
    for _ in range(LOGIN_ATTEMPTS):
        keys = await KEYS.options(login, challenge)
        try:
            conn = await _connected(address, make_conninfo(server, **keys), writable, timeout)
        except DatabaseError as refusal:
            if refusal.sqlstate != INVALID_PASSWORD:
                raise
            used, challenge = challenge, await _challenge(address, timeout)
            if challenge is not None and challenge == used:
                raise
        else:
            KEYS.accepted(login, challenge)
            return conn
    raise NotAccepting(f"database {address}: the server's SCRAM salt was unknown or changed in each of several logins")


async def _challenge(address: Address, timeout: int) -> Challenge | None:
    """Try the hosts and the kinds of encryption in libpq's order."""
    sslmode = "require" if address.identity else address.sslmode
    database, silent = None if address.replication == "true" else address.database, 0
    for host in (hosts := address.host.split(",")):
        try:
            async with asyncio.timeout(timeout):
                for tls in {"prefer": (True, False), "disable": (False,)}.get(sslmode, (True,)):
                    if challenge := await ask_challenge(host, address.port, address.user, database, tls=tls):
                        return challenge
        except TimeoutError:
            silent += 1
    if silent == len(hosts):
        raise Unreachable(f"database {address}: connection timeout expired")
    return None


async def _connected(address: Address, server: str, writable: bool, timeout: int) -> Connection:
    settings = {
        "search_path": "pg_catalog,pg_temp",
        "role": "none",
        "session_replication_role": "replica",
        "synchronous_commit": "local",
        # Override a database's read-only default. A standby still refuses writes.
        "default_transaction_read_only": "off",
        "default_transaction_isolation": r"read\ committed",
        "statement_timeout": f"{STATEMENT_TIMEOUT}s",
        "lock_timeout": f"{LOCK_TIMEOUT}s",
    }
    try:
        return await _ImpatientConnection.connect(
            server,
            port=address.port,
            dbname=address.database,
            user=address.user,
            password=address.password.reveal(),
            gssencmode="disable",
            connect_timeout=timeout,
            application_name=address.application,
            replication=address.replication,
            require_auth=None if address.allows_cleartext else "!password",
            client_encoding="utf8",
            target_session_attrs="read-write" if writable else "any",
            options=" ".join(f"-c {name}={value}" for name, value in settings.items() if address.replication != "true"),
            # Behind a pooler in transaction mode a prepared statement may meet another server connection.
            prepare_threshold=None,
            autocommit=True,
        )
    except psycopg.Error as caught:
        raise _login_failure(caught, address) from None


def _server(address: Address, files: ExitStack) -> str:
    """Return the host and TLS settings. ``files`` must outlive the connection: a cancel request reads them again."""
    if address.identity is None:
        # A root certificate in the user's home directory would turn "require" into verification.
        return make_conninfo(host=address.host, sslmode=address.sslmode, sslrootcert=NO_ROOT_CERTIFICATE)
    authorities = files.enter_context(public_file(address.identity.authorities))
    return make_conninfo(
        host=address.identity.name, hostaddr=address.host, sslmode="verify-full", sslrootcert=authorities
    )


def _login_failure(error: psycopg.Error, address: Address) -> PgherdError:
    """Distinguish a refused login from an unreachable server. libpq provides only the message text."""
    text = " ".join(str(error).split())
    if "requested a cleartext password" in text:
        fix = f"if the server is right, put the rule for {address.user} into spec.patroni.pg_hba"
        problem = "the server asks for the password in clear text, but the access rules do not"
        return DatabaseError(f"database {address}: login refused: {problem}. To fix: {fix}")
    starting = ("is starting up", "is shutting down", "not yet accepting connections", "in recovery mode")
    if "FATAL" in text and not any(phrase in text for phrase in starting):
        refused = INVALID_PASSWORD if "password authentication failed" in text else (error.sqlstate or "")
        return DatabaseError(f"database {address}: login refused: {text}", sqlstate=refused)
    return (NotAccepting if "FATAL" in text else Unreachable)(f"database {address}: {text}")


def as_pgherd_error(error: psycopg.Error, subject: str) -> PgherdError:
    """The error of our tree for one of psycopg.

    Only the primary message and the hint are taken: the full text quotes the statement, which may hold a verifier. For
    the same reason it is raised ``from None``.
    """
    diag = error.diag
    lost: tuple[type[psycopg.Error], ...] = (psycopg.errors.AdminShutdown, psycopg.errors.CrashShutdown)
    if isinstance(error, lost) or (diag.message_primary is None and isinstance(error, psycopg.OperationalError)):
        return Unreachable(f"{subject}: connection lost: {type(error).__name__}")
    if diag.message_primary is None:
        return DatabaseError(f"{subject}: a value cannot be sent to PostgreSQL ({type(error).__name__})")
    hint = f" ({diag.message_hint})" if diag.message_hint else ""
    return DatabaseError(f"{subject}: {diag.message_primary}{hint}", sqlstate=error.sqlstate or "")


async def lift_time_limits(conn: Connection) -> None:
    """Let statements take as long as their data needs. The caller must cancel them if the server is lost."""
    await conn.execute("SET statement_timeout = 0")
    if isinstance(conn, _ImpatientConnection):
        conn.is_patient = True


async def fetch(conn: Connection, query: LiteralString, *parameters: Any) -> list[TupleRow]:
    """All rows of one query."""
    cursor = await conn.execute(query, parameters)
    return await cursor.fetchall()


async def fetch_together(conn: Connection, queries: Iterable[Query]) -> list[list[TupleRow]]:
    """Return the rows of each query, in one round trip."""
    async with conn.pipeline():
        cursors = [await conn.execute(query, parameters) for query, parameters in queries]
        return [await cursor.fetchall() for cursor in cursors]


async def execute_together(conn: Connection, statements: Iterable[sql.Composable | bytes]) -> None:
    """Execute the statements in one transaction and one round trip."""
    async with conn.pipeline():  # a pipeline is one implicit transaction
        for statement in statements:
            await conn.execute(statement if isinstance(statement, bytes) else statement.as_bytes(conn))
