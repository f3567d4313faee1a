"""The publishing side of a logical upgrade: one publication and one slot per database.

A slot retains WAL until the subscriber has it. Patroni drops unknown slots at startup, but keeps these while they are
needed (:mod:`pgherd_instance.patroni.features.upgrades`).

Logical replication does not transfer DDL, so an event trigger rejects DDL while the new version replicates. It does so
only while the slots exist, so a failed upgrade never locks users out. After the switch, the old version replicates and
must not restrict users. The trigger then records the first change of a table, and warns that it ends the lossless
rollback. It stops publishing in the same transaction, so that a new table without a key accepts updates.

The triggers only tell the user early. :mod:`schemas` decides whether a version may take over.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import LiteralString, NamedTuple

from psycopg import sql

from pgarchive.system.waiting import within
from pgherd_instance.jobs.bootstrap.upgrade_objects import IDENTIFIERS, NAME, drop_objects
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.obstacles import Obstacle, in_database
from pgherd_instance.postgres.sessions import Session
from pgherd_instance.replication import limits, publishable
from pgherd_instance.replication.slots import Slot, Slots, create_slot
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.lock import SLOTS

COPY_SLOT = f"{SLOTS}copy"
"""Slot that retains WAL for the physical copy until it reaches the logical slots."""
DATABASES = """
SELECT datname, oid::bigint FROM pg_catalog.pg_database
WHERE datallowconn AND (%s OR datname <> 'template1') ORDER BY datname
"""
# The copy needs a record after its recovery target. A commit with content is flushed at once.
FLUSHED_RECORD = "SELECT pg_catalog.pg_logical_emit_message(true, 'pgherd', 'the copy ends here')"
POSITION = "SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint, pg_postmaster_start_time()"
LAST_MARK = "SELECT pg_catalog.pg_logical_emit_message(true, 'pgherd', 'the last change')"
PREPARED = "SELECT gid FROM pg_catalog.pg_prepared_xacts LIMIT 1"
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
      AND command_tag NOT IN ('REFRESH MATERIALIZED VIEW', 'REINDEX')
      AND object_identity IS DISTINCT FROM {trial} LIMIT 1;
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
    # Scripts set session_replication_role to skip foreign keys, which also skips ordinary event triggers.
    "ALTER EVENT TRIGGER {name} ENABLE ALWAYS",
    "ALTER EVENT TRIGGER {drop} ENABLE ALWAYS",
)
IS_COMPLETE = """
SELECT pubupdate FROM pg_catalog.pg_publication WHERE pubname = %s AND pg_catalog.to_regclass(%s) IS NOT NULL
"""
TRIAL = f"{NAME}_trial"
NAMES = {
    **IDENTIFIERS,
    "text": sql.Literal(SLOTS),
    "publication": sql.Literal(NAME),
    "trial": sql.Literal(TRIAL),
    "unidentified": sql.SQL(publishable.UNIDENTIFIED),
    "tables": sql.SQL(TABLES),
}


class Position(NamedTuple):
    """The end of the publisher's WAL in bytes, and when that server process started."""

    lsn: int
    server_start: datetime


def connected(conninfo: str, database: str) -> Session:
    """Connect as superuser with a short lock timeout. The session can clean up even in a read-only database.

    It fires no ordinary event trigger. One that writes rows would make a subscriber differ from its publisher.
    """
    options = "-c search_path=pg_catalog -c lock_timeout=5s -c statement_timeout=0 -c client_min_messages=warning"
    options += " -c default_transaction_read_only=off -c session_replication_role=replica"
    return sessions.connect(conninfo, database, options=options)


def databases(conninfo: str, *, with_template: bool = False) -> Mapping[str, int]:
    """Return name → OID for each replicated database, and for ``template1`` if it is requested."""
    with connected(conninfo, "postgres") as server:
        return {str(name): int(oid) for name, oid in server.execute(DATABASES, (with_template,)).fetchall()}


def slots(conninfo: str) -> Mapping[str, str]:
    """Return the slot name for each database."""
    with connected(conninfo, "postgres") as server:
        return {slot.database: slot.name for slot in _own_slots(server).read() if slot.database is not None}


def _own_slots(server: Session) -> Slots:
    return Slots(server, f"^{SLOTS}")


def try_publishing(server: Session, database: str) -> list[Obstacle]:
    """Return the tables that :func:`publish` would refuse. Nothing changes."""
    with server.transaction(force_rollback=True):
        return _publish_all(server, database, TRIAL)


def _publish_all(server: Session, database: str, name: str) -> list[Obstacle]:
    publishing = sql.SQL("CREATE PUBLICATION {} FOR ALL TABLES").format(sql.Identifier(name))
    return _obstacles(publishable.attempt(server, publishing, _tables(server)), database)


def _tables(server: Session) -> list[int]:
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
            start = create_slot(server, f"{SLOTS}{oid}")
            # The slot has waited for transactions whose DDL ran before the event trigger took effect.
            _refuse(_obstacles(publishable.problems(server, _tables(server)), database))
    with connected(conninfo, "postgres") as server:
        server.execute(FLUSHED_RECORD)
    return start


def withdraw(conninfo: str) -> None:
    """Undo :func:`publish`. Idempotent."""
    with connected(conninfo, "postgres") as server:
        _own_slots(server).drop()
        is_replica = sessions.value(server, sessions.IS_REPLICA)
    # A replica cannot drop the objects. They are cleaned up at its promotion.
    for database in () if is_replica else databases(conninfo):
        with connected(conninfo, database) as server:
            drop_objects(server)


def behind(conninfo: str, past: int = 0) -> tuple[int, bool]:
    """Return (lag of the slowest subscription in bytes, True if all are connected and have confirmed ``past``)."""
    with connected(conninfo, "postgres") as server:
        own = _own_slots(server)
        follow = [slot.sender and (slot.confirmed or 0) >= past for slot in own.read() if slot.database is not None]
        return max(own.lag().values(), default=0), bool(follow) and all(follow)


def pending(conninfo: str, past: int) -> list[Slot]:
    """Return the slots that have not confirmed this position."""
    with connected(conninfo, "postgres") as server:
        return [slot for slot in _own_slots(server).read() if (slot.confirmed or 0) < past]


def position(conninfo: str) -> Position:
    """Return the current position."""
    with connected(conninfo, "postgres") as server:
        return Position(*server.execute(POSITION).fetchall()[0])


def is_pending(conninfo: str, database: str, target: Position) -> bool:
    """True until the subscription of this database has confirmed all changes before ``target``."""
    with connected(conninfo, "postgres") as server:
        return all(slot.database != database for slot in _own_slots(server).confirming(target.lsn))


def await_last_change(conninfo: str, seconds: float) -> None:
    """Wait until every database's slot confirms a position after the last commit. Raises InstanceError.

    The subscriber has then flushed all commits. A missing slot counts as unconfirmed.
    """
    with connected(conninfo, "postgres") as server:
        if prepared := server.execute(PREPARED).fetchone():
            # Its changes replicate only at commit, and the client was promised that it can commit.
            raise InstanceError(f"transaction {prepared[0]} is prepared, and only the previous version can commit it")
        server.execute(LAST_MARK)
        end, expected, own = position(conninfo).lsn, databases(conninfo).keys(), _own_slots(server)
        if not within(seconds, lambda: expected == {one.database for one in own.confirming(end) if one.sender}):
            raise InstanceError(f"timed out after {seconds:.0f} s")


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
            if limits.count_large_objects(server):
                raise InstanceError(f"large objects were created in database {database} and cannot be replicated")
