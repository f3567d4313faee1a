"""Stops writes to a database with the rights of its owner.

``default_transaction_read_only`` alone is not enough, because drivers override it. So each table gets a statement
trigger, and all triggers call one function. Replacing that function closes or opens all tables in one commit. The
triggers do not fire for replicated rows, and reads continue.

The setting is still used: it stops DDL, and makes clients with ``target_session_attrs=read-write`` choose the other
server. Sessions read it only at login, so they are disconnected.

Some objects can have no trigger. :mod:`switch.stray_writes` finds the writes to those.
"""

from __future__ import annotations

import contextlib
import secrets
import time
from collections.abc import Sequence
from typing import LiteralString, NamedTuple

from psycopg import errors, sql

from pgherd_instance.jobs.transfer.servers import pauses, tables
from pgherd_instance.jobs.transfer.servers.sides import Database
from pgherd_instance.system.errors import FixableError
from pgjobs.transfer import PREFIX

FUNCTION: LiteralString = "CREATE OR REPLACE FUNCTION {name}.fence() RETURNS trigger LANGUAGE plpgsql AS {body}"
ALLOWS = "BEGIN RETURN NULL; END"
# The transfer's own sessions write only through an event trigger of the user that they cannot silence.
REFUSES: LiteralString = """BEGIN
  IF pg_catalog.strpos(pg_catalog.current_setting('application_name'), {own}) = 1 THEN RETURN NULL; END IF;
  RAISE EXCEPTION 'cannot write to this copy of the database: pgherd is moving it, or has moved it'
    USING ERRCODE = 'read_only_sql_transaction', HINT = 'Connect to the other server.';
END"""
TRIGGER: LiteralString = """
CREATE TRIGGER {name} BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON {table}
FOR EACH STATEMENT EXECUTE PROCEDURE {name}.fence()"""
NO_TRIGGER: LiteralString = "DROP TRIGGER IF EXISTS {name} ON {table}"
FENCED = """
SELECT n.nspname, c.relname FROM pg_trigger t JOIN pg_class c ON c.oid = t.tgrelid
JOIN pg_namespace n ON n.oid = c.relnamespace WHERE t.tgname = %s AND (t.tgenabled = 'O' OR %s)
"""
NEW_TABLES = """
SELECT n.nspname, c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.oid = ANY (ARRAY(SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND mode = 'AccessExclusiveLock'))
  AND c.relkind IN ('r', 'p') AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = %s)
"""
# Autovacuum has no user. A prepared transaction has no process.
# The functions replace the statistics views, whose joins take a new session milliseconds to plan.
WRITERS = """
SELECT DISTINCT l.virtualtransaction, coalesce('process ' || l.pid, 'a prepared transaction')
FROM pg_locks l LEFT JOIN pg_stat_get_activity(NULL) a USING (pid)
WHERE l.database = (SELECT oid FROM pg_database WHERE datname = current_database()) AND l.locktype = 'relation'
  AND l.mode NOT IN ('AccessShareLock', 'RowShareLock', 'SIReadLock')
  AND (l.pid IS NULL OR a.usesysid IS NOT NULL AND strpos(a.application_name, %s) <> 1)
"""
CLIENTS = """
SELECT pid FROM pg_stat_get_activity(NULL)
WHERE datid = (SELECT oid FROM pg_database WHERE datname = current_database()) AND usesysid IS NOT NULL
  AND strpos(application_name, %s) <> 1 AND pid NOT IN (
    SELECT pid FROM pg_stat_get_wal_senders() UNION ALL SELECT coalesce(pid, 0) FROM pg_stat_get_subscription(NULL))
"""
SETTING_VERSIONS = """
SELECT datname::text, s.xmin::text FROM pg_db_role_setting s JOIN pg_database d ON d.oid = setdatabase
WHERE setrole = 0 AND datname = ANY (%s)
"""
FINISH_WITHIN = 1.0
"""Seconds that running transactions get before their sessions are disconnected."""
END_WITHIN = 5.0
"""Seconds that they get afterwards."""
POLL_INTERVAL = 0.02


class Closure(NamedTuple):
    """One closing of a fence. ``version`` is that of the database's settings, which each opening replaces."""

    database: Database
    token: str
    version: str


def install(database: Database) -> None:
    """Add the missing triggers. They do nothing until :func:`close`."""
    if database.value("SELECT to_regprocedure(%s)", f"{database.server.name}.fence()") is None:
        database.run(FUNCTION, body=sql.Literal(ALLOWS))
    for table in unfenced(database):
        with tables.locked(database, table):
            database.run(NO_TRIGGER, table=table.identifier)
            database.run(TRIGGER, table=table.identifier)


def cover_new_tables(database: Database) -> None:
    """Extend a closed fence to the tables that this transaction has created, before a client can see them."""
    if is_closed(database):
        for row in database.run(NEW_TABLES, database.server.name).fetchall():
            database.run(TRIGGER, table=sql.Identifier(*row))


def unfenced(database: Database) -> list[tables.Table]:
    """Return the tables without an enabled trigger. Those of an extension count only if the user owns them."""
    fenced = {tables.name_of(*row) for row in database.run(FENCED, database.server.name, False).fetchall()}
    fenceable = (table for table in tables.read(database) if table.is_owned or not table.of_extension)
    return [table for table in fenceable if table.name not in fenced]


def is_closed(database: Database) -> bool:
    return bool(database.state.fence_token.get())


def close(database: Database) -> Closure:
    """Refuse new writes. Call :func:`drain` to wait for running writes."""
    token = secrets.token_hex(8)
    with database.session.transaction():
        database.run(FUNCTION, body=sql.Literal(sql.SQL(REFUSES).format(own=database.server.name).as_string()))
        database.run("ALTER DATABASE {it} SET default_transaction_read_only = on", it=sql.Identifier(database.name))
        database.state.fence_token.set(token)
        ((_, version),) = database.run(SETTING_VERSIONS, [database.name]).fetchall()
    return Closure(database, token, version)


def opened_since(closures: Sequence[Closure]) -> list[Database]:
    """Return the databases of one server whose fence was opened meanwhile, as by the worker of a previous primary.

    Any database shows the settings of all. So only one whose settings have changed needs a login, to read its token.
    """
    names = [closure.database.name for closure in closures]
    versions = dict(closures[0].database.run(SETTING_VERSIONS, names).fetchall())
    return [
        database
        for database, token, version in closures
        if versions.get(database.name) != version and database.state.fence_token.get() != token
    ]


def drain(database: Database) -> None:
    """Return when no transaction from before :func:`close` can commit a write. Raises InstanceError after a timeout.

    A writer holds a lock on its table until it ends. A transaction that takes the lock later sees the new function.
    """
    writers = _await_end(database, _writers(database), FINISH_WITHIN)
    _disconnect(database)
    if writers := _await_end(database, {**writers, **_writers(database)}, END_WITHIN):
        fix = "end it, or grant pg_signal_backend to the user of the URL"
        raise FixableError(f"{min(writers.values())} keeps writing to {database}", fix)


def open_(database: Database) -> None:
    """Accept writes, if :func:`close` stopped them."""
    if is_closed(database):
        reopen(database)
    end_stale_sessions(database)


def end_stale_sessions(database: Database) -> None:
    """Disconnect the sessions that are still read-only after :func:`reopen`."""
    if database.state.has_stale_sessions.get():
        _disconnect(database)
        database.state.has_stale_sessions.delete()


def reopen(database: Database) -> None:
    """Commit the part of :func:`open_` that disconnects no client."""
    with database.session.transaction():
        database.run(FUNCTION, body=sql.Literal(ALLOWS))
        database.run("ALTER DATABASE {it} RESET default_transaction_read_only", it=sql.Identifier(database.name))
        database.state.fence_token.set("")
        database.state.has_stale_sessions.set(True)
        pauses.end(database)


def has_triggers(database: Database) -> bool:
    return database.value(FENCED + " LIMIT 1", database.server.name, True) is not None


def remove(database: Database) -> None:
    """Drop the triggers. Each has its own transaction, so that clients never wait for more than one lock."""
    for row in database.run(FENCED, database.server.name, True).fetchall():
        database.run(NO_TRIGGER, table=sql.Identifier(*row))


def _writers(database: Database) -> dict[str, str]:
    return dict(database.run(WRITERS, PREFIX).fetchall())


def _await_end(database: Database, writers: dict[str, str], seconds: float) -> dict[str, str]:
    """Return those of the writers that still run after the timeout."""
    deadline = time.monotonic() + seconds
    while writers and time.monotonic() < deadline:
        time.sleep(POLL_INTERVAL)
        running = _writers(database)
        # A transaction that was prepared meanwhile may be listed under another id.
        writers = {key: who for key, who in running.items() if key in writers or not who.startswith("process")}
    return writers


def _disconnect(database: Database) -> None:
    for (pid,) in database.run(CLIENTS, PREFIX).fetchall():
        # A service's own sessions cannot be ended. The triggers stop them too.
        with contextlib.suppress(errors.InsufficientPrivilege):
            database.run("SELECT pg_terminate_backend(%s::int)", pid)
