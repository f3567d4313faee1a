"""The publishing side of a logical upgrade: one publication and one slot per database.

A slot retains WAL until the subscriber has it. Patroni drops unknown slots at startup, but keeps these while they are
needed (:mod:`pgherd_instance.patroni.features.upgrades`).

Logical replication does not transfer DDL, so an event trigger rejects DDL while the new version replicates. It does so
only while the slots exist, so a failed upgrade never locks users out. After the switch, the old version replicates and
must not restrict users. The trigger then records the first change of a table, and warns that it ends the lossless
rollback. It stops publishing in the same transaction, so that a new table without a key accepts updates.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, LiteralString, NamedTuple

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from pgherd_instance.postgres.obstacles import Obstacle, in_database
from pgherd_instance.replication import publishable
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.lock import SLOTS

NAME = "pgherd_upgrade"
"""Name of the publication, the subscription, the event triggers and their schema."""
COPY_SLOT = f"{SLOTS}copy"
"""Slot that retains WAL for the physical copy until it reaches the logical slots."""
DATABASES = """
SELECT datname, oid::bigint FROM pg_catalog.pg_database
WHERE datallowconn AND datname <> 'template1' ORDER BY datname
"""
LOGICAL_SLOT = "SELECT lsn::text FROM pg_catalog.pg_create_logical_replication_slot(%s, 'pgoutput')"
# The copy needs a record after its recovery target. A commit with content is flushed at once.
FLUSHED_RECORD = "SELECT pg_catalog.pg_logical_emit_message(true, 'pgherd', 'the copy ends here')"
OUR_SLOTS = (
    "SELECT slot_name, database FROM pg_catalog.pg_replication_slots WHERE pg_catalog.starts_with(slot_name, %s)"
)
END_SENDERS = """
SELECT pg_catalog.count(pg_catalog.pg_terminate_backend(active_pid)) FROM pg_catalog.pg_replication_slots
WHERE active AND pg_catalog.starts_with(slot_name, %s)
"""
DROP_SLOTS = """
SELECT pg_catalog.pg_drop_replication_slot(slot_name) FROM pg_catalog.pg_replication_slots
WHERE pg_catalog.starts_with(slot_name, %s)
"""
POLL_INTERVAL = 0.02
BEHIND = """
SELECT pg_catalog.max(pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_current_wal_lsn(), confirmed_flush_lsn))::bigint,
       pg_catalog.bool_and(active)
FROM pg_catalog.pg_replication_slots WHERE slot_type = 'logical' AND pg_catalog.starts_with(slot_name, %s)
"""
POSITION = "SELECT pg_catalog.pg_current_wal_flush_lsn()::text, pg_catalog.pg_postmaster_start_time()"
CONFIRMED = """
SELECT FROM pg_catalog.pg_replication_slots
WHERE pg_catalog.starts_with(slot_name, %s) AND database = %s AND confirmed_flush_lsn >= %s::pg_lsn
"""
# The rows of postgres_log are the server's log files, and are never updated.
TABLES = """
SELECT c.oid FROM pg_catalog.pg_class AS c WHERE c.relkind = 'r' AND c.relpersistence = 'p' AND c.oid >= 16384
  AND NOT (c.relname = 'postgres_log' AND EXISTS (
    SELECT FROM pg_catalog.pg_inherits AS i JOIN pg_catalog.pg_class AS f ON f.oid = i.inhrelid
    WHERE i.inhparent = c.oid AND f.relkind = 'f'))
"""
SCHEMA: tuple[LiteralString, ...] = (
    "CREATE SCHEMA {name}",
    "GRANT USAGE ON SCHEMA {name} TO PUBLIC",
    # Unlogged tables are never published, so the subscriber does not need this one.
    "CREATE UNLOGGED TABLE {name}.changes (change text)",
)
REFUSE: LiteralString = """
CREATE FUNCTION {name}.watch() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  changed text;
BEGIN
  IF NOT EXISTS (SELECT FROM pg_replication_slots WHERE starts_with(slot_name, {text})) THEN
    RETURN;
  END IF;
  IF tg_event = 'sql_drop' THEN
    SELECT object_identity INTO changed FROM pg_event_trigger_dropped_objects()
    WHERE original AND NOT is_temporary LIMIT 1;
  ELSE
    SELECT coalesce(object_identity, command_tag) INTO changed FROM pg_event_trigger_ddl_commands()
    WHERE schema_name IS DISTINCT FROM 'pg_temp'
      AND command_tag NOT IN ('REFRESH MATERIALIZED VIEW', 'REINDEX') LIMIT 1;
  END IF;
  IF changed IS NOT NULL THEN
    RAISE EXCEPTION 'DDL is not allowed while PostgreSQL is being upgraded: %', changed
      USING ERRCODE = 'object_not_in_prerequisite_state',
            HINT = 'Try again after the upgrade. "pgherd why" shows its progress.';
  END IF;
END $$"""
NOTE: LiteralString = """
CREATE FUNCTION {name}.watch() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  changed text;
BEGIN
  IF tg_event = 'sql_drop' THEN
    SELECT object_identity INTO changed FROM pg_event_trigger_dropped_objects()
    WHERE object_type IN ('table', 'table column', 'type') AND original AND NOT is_temporary LIMIT 1;
    IF changed IS NULL AND EXISTS (
      SELECT FROM pg_event_trigger_dropped_objects() WHERE object_type = 'index' AND NOT is_temporary
    ) THEN
      SELECT u.oid::regclass INTO changed FROM ({unidentified}) u WHERE u.oid IN ({tables}) LIMIT 1;
    END IF;
  ELSE
    SELECT object_identity INTO changed FROM pg_event_trigger_ddl_commands()
    WHERE object_type IN ('table', 'table column', 'type') AND schema_name IS DISTINCT FROM 'pg_temp'
      AND object_identity <> 'public.postgres_log' LIMIT 1;  -- each new primary recreates it
  END IF;
  IF changed IS NOT NULL AND NOT EXISTS (SELECT FROM {name}.changes) THEN
    INSERT INTO {name}.changes (change) VALUES (format('%s of %s by %s', tg_tag, changed, session_user));
    RAISE WARNING 'this change ends replication to the previous PostgreSQL version: %', changed
      USING HINT = 'A rollback of the upgrade would lose all writes from now on.';
  END IF;
  IF changed IS NOT NULL THEN
    -- Concurrent DDL must not wait for this transaction.
    PERFORM FROM pg_publication WHERE pubname = {publication} AND pubupdate FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
      ALTER PUBLICATION {name} SET (publish = '');
    END IF;
  END IF;
END $$"""
WATCH: tuple[LiteralString, ...] = (
    "CREATE EVENT TRIGGER {name} ON ddl_command_end EXECUTE FUNCTION {name}.watch()",
    "CREATE EVENT TRIGGER {drop} ON sql_drop EXECUTE FUNCTION {name}.watch()",
)
FORGET: tuple[LiteralString, ...] = (
    "DROP EVENT TRIGGER IF EXISTS {name}",
    "DROP EVENT TRIGGER IF EXISTS {drop}",
    "DROP SCHEMA IF EXISTS {name} CASCADE",
    "DROP PUBLICATION IF EXISTS {name}",
)
ABANDONED = """
SELECT EXISTS (SELECT FROM pg_catalog.pg_publication WHERE pubname = %s) AND NOT EXISTS (
  SELECT FROM pg_catalog.pg_replication_slots WHERE pg_catalog.starts_with(slot_name, %s))
"""
IS_COMPLETE = """
SELECT pubupdate FROM pg_catalog.pg_publication WHERE pubname = %s AND pg_catalog.to_regclass(%s) IS NOT NULL
"""
NAMES = {
    "name": sql.Identifier(NAME),
    "drop": sql.Identifier(f"{NAME}_drop"),
    "text": sql.Literal(SLOTS),
    "publication": sql.Literal(NAME),
    "unidentified": sql.SQL(publishable.UNIDENTIFIED),
    "tables": sql.SQL(TABLES),
}
SEQUENCES = """
SELECT n.nspname, c.relname FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
WHERE c.relkind = 'S' AND c.relpersistence <> 't' ORDER BY 1, 2
"""
LARGE_OBJECTS = "SELECT EXISTS (SELECT FROM pg_catalog.pg_largeobject_metadata)"
BATCH_SIZE = 500
"""Number of sequences read per statement."""
Server = psycopg.Connection[tuple[Any, ...]]


class Position(NamedTuple):
    """The end of the publisher's WAL at some moment, and when that server process started."""

    lsn: str
    server_start: datetime


@contextlib.contextmanager
def connected(conninfo: str, database: str) -> Iterator[Server]:
    """Connect as superuser with a short lock timeout. The session can clean up even in a read-only database."""
    options = "-c search_path=pg_catalog -c lock_timeout=5s -c statement_timeout=0 -c client_min_messages=warning"
    options += " -c default_transaction_read_only=off"
    with psycopg.connect(make_conninfo(conninfo, dbname=database, options=options), autocommit=True) as server:
        yield server


def databases(conninfo: str) -> Mapping[str, int]:
    """Return name → OID for each replicated database."""
    with connected(conninfo, "postgres") as server:
        return {str(name): int(oid) for name, oid in server.execute(DATABASES).fetchall()}


def slots(conninfo: str) -> Mapping[str, str]:
    """Return the slot name for each database."""
    with connected(conninfo, "postgres") as server:
        found = server.execute(OUR_SLOTS, (SLOTS,)).fetchall()
    return {str(database): str(slot) for slot, database in found if database is not None}


def try_publishing(server: Server, database: str) -> list[Obstacle]:
    """Return the tables that :func:`publish` would refuse. Nothing changes."""
    with server.transaction(force_rollback=True):
        server.execute("SET LOCAL session_replication_role = replica")  # turns off event triggers
        return _publish_all(server, database, f"{NAME}_trial")


def _publish_all(server: Server, database: str, name: str) -> list[Obstacle]:
    publishing = sql.SQL("CREATE PUBLICATION {} FOR ALL TABLES").format(sql.Identifier(name))
    return _obstacles(publishable.attempt(server, publishing, _tables(server)), database)


def _tables(server: Server) -> list[int]:
    return [oid for (oid,) in server.execute(TABLES).fetchall()]


def _obstacles(problems: Sequence[publishable.Problem], database: str) -> list[Obstacle]:
    return [
        Obstacle(f"the table {'.'.join(one.parts)} of database {database} {one.reason}", in_database(database, one.fix))
        for one in problems
    ]


def _refuse(obstacles: Sequence[Obstacle]) -> None:
    if obstacles:
        raise InstanceError("; ".join(map(str, obstacles)))


def publish(conninfo: str, *, holds: bool) -> str:
    """Publish all tables of all databases, and return the LSN at which replication begins.

    Every transaction that commits at or after this LSN arrives completely through the slots. With ``holds``, DDL is
    rejected. Otherwise the first DDL change is recorded (:func:`require_complete`).

    Raises InstanceError if a table cannot be published. The caller then calls :func:`withdraw`, or discards the data.
    """
    start = ""
    for database, oid in databases(conninfo).items():
        with connected(conninfo, database) as server:
            with server.transaction():
                _refuse(_publish_all(server, database, NAME))
                for statement in (*SCHEMA, REFUSE if holds else NOTE, *WATCH):
                    server.execute(sql.SQL(statement).format(**NAMES))
            row = server.execute(LOGICAL_SLOT, (f"{SLOTS}{oid}",)).fetchone()
            # The slot has waited for transactions whose DDL ran before the event trigger took effect.
            _refuse(_obstacles(publishable.problems(server, _tables(server)), database))
            assert row is not None
            start = str(row[0])
    with connected(conninfo, "postgres") as server:
        server.execute(FLUSHED_RECORD)
    return start


def withdraw(conninfo: str) -> None:
    """Undo :func:`publish`. Idempotent. The slots must no longer be in use."""
    with connected(conninfo, "postgres") as server:
        # A WAL sender exits shortly after its client.
        while server.execute(END_SENDERS, (SLOTS,)).fetchone() != (0,):
            time.sleep(POLL_INTERVAL)
        server.execute(DROP_SLOTS, (SLOTS,))
        is_replica = server.execute("SELECT pg_catalog.pg_is_in_recovery()").fetchone() != (False,)
    # A replica cannot drop the objects. They are cleaned up at its promotion.
    for database in () if is_replica else databases(conninfo):
        forget(conninfo, database)


def forget(conninfo: str, database: str) -> None:
    """Drop the objects that :func:`publish` created, in one database or a copy of it."""
    with connected(conninfo, database) as server:
        for statement in FORGET:
            server.execute(sql.SQL(statement).format(**NAMES))


def forget_abandoned(server: Server) -> None:
    """Drop those objects if their slots are gone, as after a failover or a restore."""
    if server.execute(ABANDONED, (NAME, SLOTS)).fetchone() == (True,):
        for statement in FORGET:
            server.execute(sql.SQL(statement).format(**NAMES))


def behind(conninfo: str) -> tuple[int, bool]:
    """Return (lag of the slowest subscription in bytes, True if all are connected)."""
    with connected(conninfo, "postgres") as server:
        row = server.execute(BEHIND, (SLOTS,)).fetchone()
    return (int(row[0] or 0), bool(row[1])) if row else (0, False)


def position(conninfo: str) -> Position:
    """Return the current position."""
    with connected(conninfo, "postgres") as server:
        return Position(*server.execute(POSITION).fetchall()[0])


def is_pending(conninfo: str, database: str, target: Position) -> bool:
    """True until the subscription of this database has confirmed all changes before ``target``."""
    with connected(conninfo, "postgres") as server:
        return not server.execute(CONFIRMED, (SLOTS, database, target.lsn)).rowcount


def require_complete(conninfo: str) -> None:
    """Raise InstanceError if the slots do not deliver every change.

    Without the publication, PostgreSQL 18 skips the changes and reports no error. Another member drops it when it is
    promoted, and this one may lead again soon. Large objects are not replicated, and no trigger can prevent them.
    """
    published = slots(conninfo)
    if not published:
        raise InstanceError("the replication slots were dropped")
    for database in published:
        with connected(conninfo, database) as server:
            is_complete = server.execute(IS_COMPLETE, (NAME, f"{NAME}.changes")).fetchone()
            if is_complete is None:
                raise InstanceError(f"the publication was dropped in database {database}, as after a failover")
            if row := server.execute(sql.SQL("SELECT change FROM {name}.changes").format(**NAMES)).fetchone():
                raise InstanceError(f"{row[0]} in database {database}")
            if is_complete != (True,):  # a crash empties the record of the change
                raise InstanceError(f"a table has changed in database {database}")
    for database in databases(conninfo):
        with connected(conninfo, database) as server:
            if server.execute(LARGE_OBJECTS).fetchone() == (True,):
                raise InstanceError(f"large objects were created in database {database} and cannot be replicated")


def sequences(conninfo: str, database: str) -> list[tuple[str, int, bool]]:
    """Return (qualified name, ``last_value``, ``is_called``) for each sequence."""
    with connected(conninfo, database) as server:
        names = [sql.Identifier(str(schema), str(name)) for schema, name in server.execute(SEQUENCES).fetchall()]
        return sequence_values(server, names)


def sequence_values(server: Server, names: Sequence[sql.Identifier]) -> list[tuple[str, int, bool]]:
    """Return the same for the given sequences."""
    values: list[tuple[str, int, bool]] = []
    for begin in range(0, len(names), BATCH_SIZE):
        parts = [
            sql.SQL("SELECT {}, last_value, is_called FROM {}").format(name.as_string(server), name)
            for name in names[begin : begin + BATCH_SIZE]
        ]
        rows = server.execute(sql.SQL(" UNION ALL ").join(parts)).fetchall()
        values += [(str(name), int(value), bool(called)) for name, value, called in rows]
    return values
