"""The temporary role with which a tool logs in. It acts as another role, which owns all that the tool creates."""

from __future__ import annotations

import contextlib
import re
import secrets
from collections.abc import Collection, Iterator, Mapping
from typing import Any

import psycopg
from psycopg import sql

from pgarchive.system.waiting import within
from pgherd_instance.system.errors import InstanceError
from pgjobs.migration import ROLE_PREFIX, Login, MigrationSettings

Connection = psycopg.Connection[Any]

APPLICATION = "pgherd guard"
_OPTIONS = (
    "-c search_path=pg_catalog -c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0"
    " -c default_transaction_read_only=off -c default_transaction_isolation=read\\ committed -c role=none -c jit=off"
    " -c log_statement=none -c log_min_duration_statement=-1 -c log_duration=off -c pg_stat_statements.track=none"
)
_LIST_PARAMETERS = ("search_path", "temp_tablespaces", "session_preload_libraries", "local_preload_libraries")
"""Settings whose stored value is a list of quoted names."""
_ACTS_AS = """
SELECT r.rolname, pg_is_in_recovery() FROM pg_database AS d
    LEFT JOIN pg_roles AS r ON CASE WHEN %(role)s = '' THEN r.oid = datdba ELSE rolname = %(role)s END
WHERE datname = current_database()"""
_SETTINGS = """
SELECT unnest(setconfig) FROM pg_db_role_setting JOIN pg_roles ON pg_roles.oid = setrole
WHERE rolname = %s AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
ORDER BY setdatabase"""
_LACKS_CONNECT = """
SELECT datname FROM pg_database WHERE datname = current_database()
    AND has_database_privilege(%s, oid, 'CONNECT') AND NOT has_database_privilege(%s, oid, 'CONNECT')"""
"""A superuser needs no grant, so its members inherit none."""
_ABANDONED = """
SELECT rolname FROM pg_roles WHERE starts_with(rolname, %s) AND rolname ~ '_[0-9a-f]{8}$'
    AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE application_name = %s || ' ' || rolname)"""
_DEPENDENT = """
SELECT DISTINCT coalesce(datname, current_database()), roleid::regrole::text FROM pg_roles AS r
    JOIN pg_shdepend ON refobjid = r.oid LEFT JOIN pg_database AS d ON d.oid = dbid
    JOIN pg_auth_members ON member = r.oid
WHERE rolname = %s"""
_INVALID = """
SELECT indexrelid, indexrelid::regclass::text FROM pg_index JOIN pg_class AS i ON i.oid = indexrelid, pg_roles AS r
WHERE rolname = %s AND NOT indisvalid AND relkind = 'i' AND indexrelid > r.oid
    AND pg_has_role(r.oid, relowner, 'MEMBER')
    AND indrelid NOT IN (SELECT relid FROM pg_stat_progress_create_index WHERE datname = current_database())"""
"""The role got its OID before the migration began, so newer indexes have higher ones."""


def connect(server: Mapping[str, str], user: str, **keywords: Any) -> Connection:
    """Connect as the superuser, on behalf of the temporary role ``user``. No setting of the database applies."""
    keywords = {**server, "application_name": f"{APPLICATION} {user}", "connect_timeout": 10, **keywords}
    connection = psycopg.connect(**keywords, options=_OPTIONS, client_encoding="UTF8", autocommit=True)
    for name, since in (("idle_session_timeout", 140000), ("transaction_timeout", 170000)):
        if connection.info.server_version >= since:
            connection.execute(sql.SQL("SET {} = 0").format(sql.Identifier(name)))
    return connection


def create(connection: Connection, user: str, settings: MigrationSettings, parameters: Mapping[str, str]) -> Login:
    """Create the role with the parameters of the one that it acts as, and then with these. Raises InstanceError."""
    acts_as, is_standby = connection.execute(_ACTS_AS, {"role": settings.role}).fetchall()[0]
    if is_standby:
        raise InstanceError("this server is a standby. To fix: migrate its source")
    if acts_as is None:
        raise InstanceError(f"--role: the role {settings.role} does not exist")
    login = Login(user, secrets.token_hex(16), acts_as)
    role = sql.Identifier(user)
    verifier = connection.pgconn.encrypt_password(login.password.encode(), user.encode(), b"scram-sha-256").decode()
    inherited = dict(line.split("=", 1) for (line,) in connection.execute(_SETTINGS, [acts_as]))
    with connection.transaction():
        creation = sql.SQL("CREATE ROLE {} LOGIN PASSWORD {} IN ROLE {}")
        connection.execute(creation.format(role, verifier, sql.Identifier(acts_as)))
        for (database,) in connection.execute(_LACKS_CONNECT, [acts_as, user]).fetchall():
            connection.execute(sql.SQL("GRANT CONNECT ON DATABASE {} TO {}").format(sql.Identifier(database), role))
        for name, value in {"role": acts_as, **inherited, **parameters}.items():
            values = sql.SQL(", ").join(map(sql.Literal, split_names(value) if name in _LIST_PARAMETERS else [value]))
            connection.execute(sql.SQL("ALTER ROLE {} SET {} = {}").format(role, sql.Identifier(name), values))
    return login


def split_names(listed: str) -> list[str]:
    """Return the names in the stored value of a setting such as ``search_path``."""
    found = re.findall(r'"((?:[^"]|"")*)"|([^,\s]+)', listed)
    return [plain or quoted.replace('""', '"') for quoted, plain in found] or [""]


def end_sessions(connection: Connection, user: str, timeout: float = 20.0) -> None:
    """Terminate the role's sessions, and wait until they have rolled back."""
    terminate = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = %s"
    within(timeout, lambda: not connection.execute(terminate, [user]).fetchall(), pause=0.02)


def drop_invalid_indexes(connection: Connection, user: str, timeout: float, kept: Collection[int]) -> Iterator[str]:
    """Drop what the role's failed concurrent builds have left, and yield a sentence for each. No client waits."""
    connection.execute("SELECT set_config('lock_timeout', %s, false)", [f"{round(timeout * 1000)}ms"])
    for oid, name in connection.execute(_INVALID, [user]).fetchall():
        statement = f"DROP INDEX CONCURRENTLY IF EXISTS {name}"
        try:
            if oid not in kept:
                connection.execute(statement.encode())
                yield f"dropped the invalid index {name}"
        except psycopg.errors.LockNotAvailable:
            yield f"the invalid index {name} is left, because a long transaction uses its table. To fix: {statement}"


def pending_detachments(connection: Connection) -> Iterator[str]:
    """Yield a sentence for each partition that an interrupted ``DETACH … CONCURRENTLY`` has left."""
    if connection.info.server_version < 140000:
        return
    pending = "SELECT inhparent::regclass::text, inhrelid::regclass::text FROM pg_inherits WHERE inhdetachpending"
    for table, partition in connection.execute(pending):
        yield f"{partition} is half detached. To finish: ALTER TABLE {table} DETACH PARTITION {partition} FINALIZE"


def remove(server: Mapping[str, str], user: str, kept: Collection[int] | None = ()) -> list[str]:
    """Remove the role with its sessions and invalid indexes, and return what the user should know. Safe to repeat.

    ``kept`` are invalid indexes of others. If it is None, all indexes stay.
    """
    role = sql.Identifier(user)
    notes = list[str]()
    with contextlib.closing(connect(server, user)) as connection:
        if not connection.execute("SELECT FROM pg_roles WHERE rolname = %s", [user]).rowcount:
            return notes
        # Sessions end first: if a synchronous standby is missing, no change of the role can commit.
        end_sessions(connection, user, timeout=0)
        connection.execute("SET synchronous_commit = local")
        try:
            connection.execute(sql.SQL("ALTER ROLE {} NOLOGIN").format(role))
            end_sessions(connection, user)
            if kept is not None:
                notes += drop_invalid_indexes(connection, user, timeout=5.0, kept=kept)
            for database, owner in connection.execute(_DEPENDENT, [user]).fetchall():
                with contextlib.closing(connect(server, user, dbname=database)) as other_database:
                    other_database.execute("SET lock_timeout = '200ms'")
                    other_database.execute(
                        sql.SQL("REASSIGN OWNED BY {0} TO {1}; DROP OWNED BY {0}").format(role, sql.SQL(owner))
                    )
            connection.execute(sql.SQL("DROP ROLE IF EXISTS {}").format(role))
        except psycopg.errors.UndefinedObject:
            pass
        except psycopg.Error as error:
            if connection.broken:
                raise
            notes.append(f"the role {user} is left until the next migration: {error.diag.message_primary}")
    return notes


def remove_abandoned(connection: Connection, server: Mapping[str, str]) -> None:
    """Remove temporary roles that no guard attends, such as those in a copy that was taken during a migration."""
    for (user,) in connection.execute(_ABANDONED, [ROLE_PREFIX, APPLICATION]).fetchall():
        remove(server, user, kept=None)
