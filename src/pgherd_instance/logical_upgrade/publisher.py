"""What the primary gives to the new server: a publication, and a slot in each database that remembers its position.

A slot keeps WAL until the new server has it. When Patroni starts, it drops every slot that it does not know, but leaves
these alone while somebody needs them (:mod:`pgherd_instance.patroni.upgrades`).

Logical replication carries rows, not definitions. So an event trigger refuses to change definitions while the new
version follows. It looks for the slots, and without them it lets everything pass: whatever becomes of an upgrade,
nobody is locked out. Once the new version serves, the former one follows, and must not keep anybody from working: then
the trigger notes each change of a table, and warns that it ends the way back.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Mapping
from typing import Any, LiteralString

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from pgherd_instance.errors import InstanceError
from pgherd_instance.upgrade.lock import SLOTS

NAME = "pgherd_upgrade"
"""Of the publication, the subscription, the event triggers and their schema."""
COPY_SLOT = f"{SLOTS}copy"
"""It keeps WAL for the physical copy, until that has reached the position of the others."""
DATABASES = """
SELECT datname, oid::bigint FROM pg_catalog.pg_database
WHERE datallowconn AND datname <> 'template1' ORDER BY datname
"""
LOGICAL_SLOT = "SELECT lsn::text FROM pg_catalog.pg_create_logical_replication_slot(%s, 'pgoutput')"
# A commit with content is flushed at once, so the copy, which waits for a record after its target, sees one.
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
EVERY = 0.02
BEHIND = """
SELECT pg_catalog.max(pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_current_wal_lsn(), confirmed_flush_lsn))::bigint,
       pg_catalog.bool_and(active)
FROM pg_catalog.pg_replication_slots WHERE slot_type = 'logical' AND pg_catalog.starts_with(slot_name, %s)
"""
SCHEMA: tuple[LiteralString, ...] = (
    "CREATE SCHEMA {name}",
    "GRANT USAGE ON SCHEMA {name} TO PUBLIC",
    # No publication has unlogged tables, and the subscriber need not know this one.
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
    RAISE EXCEPTION 'no definition can be changed while PostgreSQL is being upgraded: %', changed
      USING ERRCODE = 'object_not_in_prerequisite_state',
            HINT = 'Try again afterwards. "pgherd why" tells how far the upgrade is.';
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
  ELSE
    SELECT object_identity INTO changed FROM pg_event_trigger_ddl_commands()
    WHERE object_type IN ('table', 'table column', 'type') AND schema_name IS DISTINCT FROM 'pg_temp'
      AND object_identity <> 'public.postgres_log' LIMIT 1;  -- each new primary makes that one anew
  END IF;
  IF changed IS NOT NULL AND NOT EXISTS (SELECT FROM {name}.changes) THEN
    INSERT INTO {name}.changes (change) VALUES (format('%s of %s by %s', tg_tag, changed, session_user));
    RAISE WARNING 'the way back to the former version of PostgreSQL ends here, because it does not learn of: %', changed
      USING HINT = 'What is written from now on would be lost on the way back.';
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
NAMES = {"name": sql.Identifier(NAME), "drop": sql.Identifier(f"{NAME}_drop"), "text": sql.Literal(SLOTS)}
SEQUENCES = """
SELECT n.nspname, c.relname FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
WHERE c.relkind = 'S' AND c.relpersistence <> 't' ORDER BY 1, 2
"""
LARGE_OBJECTS = "SELECT EXISTS (SELECT FROM pg_catalog.pg_largeobject_metadata)"
AT_ONCE = 500
"""Sequences that one statement reads."""
Server = psycopg.Connection[tuple[Any, ...]]


@contextlib.contextmanager
def connected(conninfo: str, database: str) -> Iterator[Server]:
    """As the superuser, whose statements wait for nobody longer than a few seconds. They clear up also when the volume
    is nearly full, and nobody else may write."""
    options = "-c search_path=pg_catalog -c lock_timeout=5s -c statement_timeout=0 -c client_min_messages=warning"
    options += " -c default_transaction_read_only=off"
    with psycopg.connect(make_conninfo(conninfo, dbname=database, options=options), autocommit=True) as server:
        yield server


def databases(conninfo: str) -> Mapping[str, int]:
    """Name → oid of each database that is carried over."""
    with connected(conninfo, "postgres") as server:
        return {str(name): int(oid) for name, oid in server.execute(DATABASES).fetchall()}


def slots(conninfo: str) -> Mapping[str, str]:
    """Database → its slot."""
    with connected(conninfo, "postgres") as server:
        found = server.execute(OUR_SLOTS, (SLOTS,)).fetchall()
    return {str(database): str(slot) for slot, database in found if database is not None}


def publish(conninfo: str, *, holds: bool) -> str:
    """Publish all rows of all databases; the position (LSN) at which a copy has to begin.

    ``holds``: nobody can change definitions. Else the first change of one is noted (:func:`changes`).

    Every transaction that commits there or later comes by way of the slots, whole.
    """
    position = ""
    for database, oid in databases(conninfo).items():
        with connected(conninfo, database) as server:
            server.execute(sql.SQL("CREATE PUBLICATION {name} FOR ALL TABLES").format(**NAMES))
            for statement in (*SCHEMA, REFUSE if holds else NOTE, *WATCH):
                server.execute(sql.SQL(statement).format(**NAMES))
            row = server.execute(LOGICAL_SLOT, (f"{SLOTS}{oid}",)).fetchone()
            assert row is not None
            position = str(row[0])
    with connected(conninfo, "postgres") as server:
        server.execute(FLUSHED_RECORD)
    return position


def withdraw(conninfo: str) -> None:
    """Remove all of it. To be called as often as one likes; nobody may use the slots any more."""
    with connected(conninfo, "postgres") as server:
        # A sender ends some moments after its reader.
        while server.execute(END_SENDERS, (SLOTS,)).fetchone() != (0,):
            time.sleep(EVERY)
        server.execute(DROP_SLOTS, (SLOTS,))
        is_replica = server.execute("SELECT pg_catalog.pg_is_in_recovery()").fetchone() != (False,)
    # A replica has the definitions of its primary, which takes care of them when it is promoted.
    for database in () if is_replica else databases(conninfo):
        forget(conninfo, database)


def forget(conninfo: str, database: str) -> None:
    """Remove what :func:`publish` defined in one database, or what a copy of it brought along."""
    with connected(conninfo, database) as server:
        for statement in FORGET:
            server.execute(sql.SQL(statement).format(**NAMES))


def forget_abandoned(server: Server) -> None:
    """The same in a database that came here with them, by a failover or out of a backup: nobody follows then."""
    if server.execute(ABANDONED, (NAME, SLOTS)).fetchone() == (True,):
        for statement in FORGET:
            server.execute(sql.SQL(statement).format(**NAMES))


def behind(conninfo: str) -> tuple[int, bool]:
    """(bytes of WAL that the slowest subscription lacks, whether all of them are connected)."""
    with connected(conninfo, "postgres") as server:
        row = server.execute(BEHIND, (SLOTS,)).fetchone()
    return (int(row[0] or 0), bool(row[1])) if row else (0, False)


def changes(conninfo: str) -> list[str]:
    """The first change of a definition in each database, as far as there is one."""
    noted = []
    for database in slots(conninfo):
        with connected(conninfo, database) as server:
            rows = server.execute(sql.SQL("SELECT change FROM {name}.changes").format(**NAMES)).fetchall()
            noted += [f"{change} in database {database}" for (change,) in rows]
    return noted


def require_no_large_objects(conninfo: str) -> None:
    """Raises InstanceError for a database that has some. They are no rows of a table, and no trigger holds them."""
    for database in databases(conninfo):
        with connected(conninfo, database) as server:
            if server.execute(LARGE_OBJECTS).fetchone() == (True,):
                raise InstanceError(f"large objects were made meanwhile in database {database}; they do not follow")


def sequences(conninfo: str, database: str) -> list[tuple[str, int, bool]]:
    """(qualified name, last value, whether it was called) of each."""
    with connected(conninfo, database) as server:
        names = [sql.Identifier(str(schema), str(name)) for schema, name in server.execute(SEQUENCES).fetchall()]
        values: list[tuple[str, int, bool]] = []
        for begin in range(0, len(names), AT_ONCE):
            parts = [
                sql.SQL("SELECT {}, last_value, is_called FROM {}").format(name.as_string(server), name)
                for name in names[begin : begin + AT_ONCE]
            ]
            rows = server.execute(sql.SQL(" UNION ALL ").join(parts)).fetchall()
            values += [(str(name), int(value), bool(called)) for name, value, called in rows]
    return values
