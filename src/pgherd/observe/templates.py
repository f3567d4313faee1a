"""Reads what a receiver's server knows about its templates' storage. All functions raise psycopg.Error."""

from __future__ import annotations

from psycopg import errors

from pgherd.postgres.connection import Connection, fetch
from pgjobs.masking.protocol import FILLED

_FILLED = "SELECT datname FROM pg_database WHERE shobj_description(oid, 'pg_database') = %s"
# While a database is created or dropped, its directory has no row, but the statement has a lock on the catalog.
_ORPHANS = """
SELECT current_setting('data_directory') || '/base/' || name FROM pg_ls_dir('base') name
 WHERE name ~ '^[0-9]+$' AND name NOT IN (SELECT oid::text FROM pg_database)
   AND (pg_stat_file('base/' || name, true)).modification < now() - interval '1 minute'
   AND NOT EXISTS (SELECT FROM pg_locks WHERE relation = 'pg_database'::regclass AND mode = 'RowExclusiveLock')
 ORDER BY 1
"""
_METHODS = "SELECT enumvals FROM pg_settings WHERE name = 'file_copy_method'"
# PostgreSQL silently falls back to a full copy, so only cp can tell. Backups and rewinds skip the prefix pgsql_tmp.
_PROBE = """
COPY (SELECT WHERE false) TO PROGRAM
'cp --reflink=always PG_VERSION pgsql_tmp.probe; status=$?; rm -f pgsql_tmp.probe; exit $status'
"""


async def read_filled(conn: Connection) -> frozenset[str]:
    return frozenset(name for (name,) in await fetch(conn, _FILLED, FILLED))


async def read_orphans(conn: Connection) -> tuple[str, ...]:
    """Return the directories that a crash during ``CREATE DATABASE`` has left."""
    return tuple(path for (path,) in await fetch(conn, _ORPHANS))


async def why_copies_are_full(conn: Connection) -> str:
    """Return why a copy cannot share the blocks of its template; empty if it can."""
    methods = await fetch(conn, _METHODS)
    if not methods:
        return "sharing blocks needs PostgreSQL 18"
    if "clone" not in methods[0][0]:
        return "this build of PostgreSQL cannot share blocks"
    try:
        await conn.execute(_PROBE)
    except errors.ExternalRoutineException:
        return "the file system cannot share blocks"
    return ""
