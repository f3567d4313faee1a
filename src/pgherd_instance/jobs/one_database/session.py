"""The session in which a file runs.

Invariant: no text of the file runs with a role that can reach the pod's files or programs. The session logs in with a
temporary role, because a file could undo ``SET ROLE``. If the owner has such powers, a *stand-in* without them owns the
objects. It keeps them, because autovacuum runs the functions of an index as the table's owner.
"""

from __future__ import annotations

import contextlib
import logging
import secrets
import select
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import psycopg
from psycopg import pq, sql

from pgherd_instance.jobs.migration import login
from pgherd_instance.jobs.one_database import contents
from pgherd_instance.jobs.one_database.server import Server
from pgherd_instance.postgres import sessions
from pgherd_instance.system.errors import InstanceError
from pgjobs.dumps.protocol import LoadArguments
from pgjobs.migration import ROLE_PREFIX, Login, MigrationSettings

logger = logging.getLogger(__name__)

LOCK = 0x70676865726C
_SCHEMA_PREFIX = "pgherd_load_"
_PARAMETERS = {
    "statement_timeout": "0",
    "idle_in_transaction_session_timeout": "0",
    "lock_timeout": "10s",
    "default_transaction_isolation": "read committed",
    "log_statement": "none",
    "log_min_duration_statement": "-1",
    "log_min_error_statement": "panic",
    "track_counts": "on",
}
_OWNER = """
SELECT rolname FROM pg_database, pg_roles r
WHERE datname = current_database() AND CASE WHEN %(role)s = '' THEN r.oid = datdba ELSE rolname = %(role)s END"""
_IS_POWERFUL = """
SELECT FROM pg_roles WHERE pg_has_role(%s, oid, 'MEMBER') AND (rolsuper OR rolcreaterole OR rolname IN (
  'pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files', 'pg_write_all_data', 'cron_admin'))"""
_ABANDONED = "SELECT nspname FROM pg_namespace WHERE nspname ~ ('^' || %s || '[0-9a-f]{16}$')"
_OFFER = """
CREATE SCHEMA {schema};
CREATE FUNCTION {schema}.{schema}() RETURNS void LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET session_replication_role = replica SET standard_conforming_strings = on
  AS {body};
GRANT USAGE ON SCHEMA {schema} TO {owner};
GRANT EXECUTE ON FUNCTION {schema}.{schema}() TO {owner}"""
_BODY = "BEGIN IF session_user = {user} THEN EXECUTE {statement}; END IF; END"


@dataclass(frozen=True)
class LoadSession:
    """``connection`` is in a transaction, and acts as ``owner``. ``superuser`` is a second connection."""

    connection: login.Connection
    superuser: login.Connection
    user: str
    owner: str
    stands_in_for: str

    def run(self, statement: bytes, rows: Iterable[bytes] | None = None) -> int:
        """Return the number of affected rows. Raises psycopg.Error.

        The extended protocol makes the server refuse a ``COMMIT`` that the splitting has missed.
        """
        result = self.connection.pgconn.exec_params(statement, None)
        if result.status == pq.ExecStatus.COPY_IN and rows is not None:
            result = self._copy(rows)
        if result.status == pq.ExecStatus.FATAL_ERROR:
            raise psycopg.errors.error_from_result(result)
        if result.status not in (pq.ExecStatus.COMMAND_OK, pq.ExecStatus.TUPLES_OK):
            raise psycopg.NotSupportedError("only COPY … FROM stdin can run here")
        return result.command_tuples or 0

    def run_as_superuser(self, statement: str) -> None:
        """Run one of our own statements in the same transaction, through a function that exists only meanwhile.

        Its name is new each time, because an open transaction caches the functions of a name.
        """
        schema = sql.Identifier(_SCHEMA_PREFIX + secrets.token_hex(8))
        body = sql.SQL(_BODY).format(user=self.user, statement=statement).as_string()
        self.superuser.execute(sql.SQL(_OFFER).format(schema=schema, body=body, owner=sql.Identifier(self.owner)))
        try:
            self.run(sql.SQL("SELECT {0}.{0}()").format(schema).as_bytes())
        finally:
            self.superuser.execute(sql.SQL("DROP SCHEMA {} CASCADE").format(schema))

    def terminate(self) -> None:
        """End the transaction from another thread."""
        login.end_sessions(self.superuser, self.user, timeout=0)

    def _copy(self, rows: Iterable[bytes]) -> pq.abc.PGresult:
        """psycopg's own ``copy`` would buffer without limit while the server is slower than the file."""
        libpq = self.connection.pgconn
        for piece in filter(None, rows):
            while not libpq.put_copy_data(piece):
                self._flush()
            self._flush()
        while not libpq.put_copy_end():
            self._flush()
        self._flush()
        while libpq.is_busy():
            select.select([libpq.socket], [], [])
            libpq.consume_input()
        first, *_ = iter(libpq.get_result, None)
        return first

    def _flush(self) -> None:
        libpq = self.connection.pgconn
        while libpq.flush():
            select.select([libpq.socket], [libpq.socket], [])


@contextlib.contextmanager
def begin(server: Server, arguments: LoadArguments) -> Iterator[LoadSession]:
    """Begin the transaction. Unless the block commits it, nothing remains. Raises InstanceError."""
    user = ROLE_PREFIX + secrets.token_hex(4)
    keywords = {**server.superuser, "dbname": arguments.database}
    with server.session(arguments.database, user) as superuser, contextlib.ExitStack() as cleanup:
        _claim_database(superuser)
        login.remove_abandoned(superuser, keywords)
        owner = desired = _owner(superuser, arguments.role)
        if _is_powerful(superuser, desired):
            owner = cleanup.enter_context(_stand_in(superuser, desired))
        cleanup.callback(remove_role, keywords, user)
        credentials = login.create(
            superuser, user, MigrationSettings(database=arguments.database, role=owner), _PARAMETERS
        )
        names = map(sql.Identifier, (arguments.database, user))
        superuser.execute(sql.SQL("GRANT CONNECT ON DATABASE {} TO {}").format(*names))
        connection = cleanup.enter_context(contextlib.closing(log_in(keywords, credentials, "pgherd load")))
        connection.execute("SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'transaction_timeout'")
        connection.execute("BEGIN")
        if sessions.value(connection, "SHOW transaction_read_only") == "on":
            raise InstanceError("the database is read-only. To fix: use a cluster or a clone that accepts writes")
        session = LoadSession(connection, superuser, user, owner, "" if owner == desired else desired)
        if session.stands_in_for:
            session.run_as_superuser(contents.sharing(desired, owner))
        yield session


def _claim_database(superuser: login.Connection) -> None:
    """Exclude other loads, and remove what a killed one has left."""
    if sessions.value(superuser, "SELECT pg_is_in_recovery()"):
        raise InstanceError("this cluster is a standby. To fix: load into its source")
    if superuser.execute("SELECT pg_try_advisory_lock(%s)", [LOCK]).fetchone() != (True,):
        raise InstanceError("another load into this database is running. To fix: wait until it ends")
    for (schema,) in superuser.execute(_ABANDONED, [_SCHEMA_PREFIX]).fetchall():
        superuser.execute(sql.SQL("DROP SCHEMA {} CASCADE").format(sql.Identifier(schema)))


def _owner(superuser: login.Connection, role: str) -> str:
    if not (found := superuser.execute(_OWNER, {"role": role}).fetchone()):
        raise InstanceError(f"--role: the role {role} does not exist. To fix: add it to spec.users")
    return str(found[0])


def _is_powerful(superuser: login.Connection, role: str) -> bool:
    return bool(superuser.execute(_IS_POWERFUL, [role]).fetchall())


@contextlib.contextmanager
def _stand_in(superuser: login.Connection, owner: str) -> Iterator[str]:
    """Provide the stand-in of this database. It is removed again unless it owns something."""
    name = sessions.value(superuser, "SELECT ('pgherd_owner_' || current_database())::name")
    role = sql.Identifier(name)
    with contextlib.suppress(psycopg.errors.DuplicateObject):
        superuser.execute(sql.SQL("CREATE ROLE {}").format(role))
    if _is_powerful(superuser, name):
        raise InstanceError(f"the roles {owner} and {name} could run programs in the pod. To fix: pass another --role")
    superuser.execute(sql.SQL("GRANT {} TO {}").format(role, sql.Identifier(owner)))
    try:
        yield name
    finally:
        with contextlib.suppress(psycopg.Error):
            superuser.execute(sql.SQL("DROP ROLE {}").format(role))


def log_in(keywords: dict[str, str], credentials: Login, application: str) -> login.Connection:
    """Try the socket and then TCP, because a user's ``pg_hba`` may allow only one of them."""
    reason = ""
    for host in (keywords["host"], "127.0.0.1"):
        # The pod's PGOPTIONS would override the settings of the role.
        own = {"host": host, "user": credentials.user, "password": credentials.password, "options": ""}
        conninfo = psycopg.conninfo.make_conninfo("", **keywords | own, application_name=application)
        try:
            return psycopg.connect(conninfo, client_encoding="UTF8", autocommit=True, prepare_threshold=None)
        except psycopg.OperationalError as error:
            reason = reason or str(error).splitlines()[0].rpartition("FATAL:")[2].strip()
    fix = "wait until pgherd status is ready, and allow local logins in spec.patroni.pg_hba"
    raise InstanceError(f"the temporary role cannot log in: {reason}. To fix: {fix}")


def remove_role(keywords: dict[str, str], user: str) -> None:
    """Remove a temporary role. A failure must not hide the result of the work, and the next one removes the role."""
    try:
        login.remove(keywords, user, kept=None)
    except psycopg.Error as error:
        logger.warning("the role %s is left: %s", user, sessions.message(error))
