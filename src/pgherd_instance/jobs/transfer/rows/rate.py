"""Limits the bytes per second that the copy and the comparison read from the source.

PostgreSQL has no such setting. So a trigger on the target's table sleeps during the initial COPY, and the source waits
for the connection. This needs no process of ours, and a new limit applies at once. Replicated changes are never
delayed, because the source would retain their WAL.
"""

from __future__ import annotations

from typing import LiteralString

from psycopg import sql

from pgherd_instance.jobs.transfer.rows import replication
from pgherd_instance.jobs.transfer.servers.sides import Database
from pgherd_instance.jobs.transfer.servers.tables import Table
from pgherd_instance.system.errors import FixableError

SINCE = 14
"""The first version of a target that reports the progress of a COPY."""
FUNCTION: LiteralString = """
CREATE OR REPLACE FUNCTION {name}.rate() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS {body}"""
# Every 20 ms, it sleeps until the new bytes fit this copy's share of the limit.
BODY: LiteralString = """
DECLARE
  since timestamptz := nullif(current_setting('pgherd.since', true), '');
  before bigint := coalesce(nullif(current_setting('pgherd.copied', true), ''), '0');
  copied bigint;
  copies int;
  rate float8;
BEGIN
  IF clock_timestamp() < since + interval '20 ms' THEN RETURN NEW; END IF;
  PERFORM pg_stat_clear_snapshot();
  SELECT max(bytes_processed) FILTER (WHERE pid = pg_backend_pid()), count(*) INTO copied, copies
  FROM pg_stat_progress_copy WHERE datname = current_database() AND command = 'COPY FROM';
  SELECT nullif(value::float8, 0) INTO rate FROM {name}.state WHERE key = {key};
  PERFORM pg_sleep((copied - before) * copies / rate - extract(epoch FROM clock_timestamp() - since));
  IF since IS NOT NULL THEN PERFORM set_config('pgherd.copied', coalesce(copied, 0)::text, false); END IF;
  PERFORM set_config('pgherd.since', clock_timestamp()::text, false);
  RETURN NEW;
END"""
TRIGGER: LiteralString = """
CREATE OR REPLACE TRIGGER {it} BEFORE INSERT ON {table} FOR EACH ROW EXECUTE FUNCTION {name}.rate();
ALTER TABLE {table} ENABLE REPLICA TRIGGER {it}"""
LIMITED = """
SELECT n.nspname, c.relname FROM pg_trigger t JOIN pg_class c ON c.oid = t.tgrelid
JOIN pg_namespace n ON n.oid = c.relnamespace WHERE t.tgname = %s
"""
ROW_SIZE = "SELECT pg_table_size(oid) / greatest(reltuples, 1) FROM pg_class WHERE oid = %s::regclass AND reltuples > 0"
PAUSE = 0.02
"""Seconds of one pause in a comparison."""


def store(target: Database, max_rate: int) -> None:
    """Set the limit, also for the copies that are running with a trigger."""
    if (target.state.max_rate.get() or 0) != max_rate:
        target.state.max_rate.set(max_rate)


def install(target: Database, table: Table) -> None:
    """Limit the copy of a table that has not begun. Raises InstanceError if the target is too old."""
    if target.major < SINCE:
        raise FixableError(f"PostgreSQL {target.major} cannot limit the rate of a copy", "pass --max-rate 0")
    body = (
        sql.SQL(BODY)
        .format(name=sql.Identifier(target.server.name), key=target.state.max_rate.key)
        .as_string(target.session)
    )
    target.run(FUNCTION, body=sql.Literal(body))
    target.run(TRIGGER, it=sql.Identifier(_trigger(target)), table=table.identifier)


def remove(target: Database) -> None:
    """Drop the triggers. All copies must be complete."""
    for row in target.run(LIMITED, _trigger(target)).fetchall():
        with replication.without_lock_timeout(target):
            target.run("DROP TRIGGER {it} ON {table}", it=sql.Identifier(_trigger(target)), table=sql.Identifier(*row))


def pauses(target: Database, table: Table, max_rate: int) -> sql.Composable:
    """Return a WHERE clause that accepts every row, and sleeps long enough for the limit on average."""
    row_size = max_rate and target.value(ROW_SIZE, table.identifier.as_string(target.session))
    if not row_size:
        return sql.SQL("")
    pause = max(PAUSE, per_row := row_size / max_rate)
    clause = sql.SQL("WHERE CASE WHEN random() < {}::float8 THEN pg_sleep({}::float8)::text IS NOT NULL ELSE true END")
    return clause.format(per_row / pause, pause)


def _trigger(target: Database) -> str:
    return f"{target.server.name}_rate"
