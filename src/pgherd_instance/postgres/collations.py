"""Finds and rebuilds indexes after a collation has changed.

An image with a different C library or ICU version may sort text differently. An existing index is then out of order: it
misses rows and admits duplicates. PostgreSQL records collation versions and warns, but repairs nothing.

So the versions are compared whenever a member starts as the primary or is promoted. Indexes that depend on a changed
collation are checked with ``amcheck`` and, if necessary, rebuilt concurrently. Only B-trees can be checked, so other
indexes are always rebuilt. The new version is recorded once all indexes of a database are correct, so an interrupted
run is repeated.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence

import psycopg
from psycopg import sql

from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.restarts import repeat_after_restart
from pgherd_instance.postgres.sessions import Session

logger = logging.getLogger(__name__)

LOCK = 6023498113
"""Advisory lock that prevents concurrent runs."""
DEFAULT = 100
"""OID of the database's default collation."""
DATABASE_DIFFERS = """
SELECT datcollversion IS DISTINCT FROM pg_catalog.pg_database_collation_actual_version(oid)
FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database() AND datcollversion IS NOT NULL
"""
COLLATIONS = """
SELECT c.oid::bigint, n.nspname, c.collname
FROM pg_catalog.pg_collation AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.collnamespace
WHERE c.collversion IS NOT NULL AND c.collversion <> pg_catalog.pg_collation_actual_version(c.oid)
"""
INDEXES = """
SELECT n.nspname, c.relname, a.amname
FROM pg_catalog.pg_index AS i
JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid
JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
JOIN pg_catalog.pg_am AS a ON a.oid = c.relam
WHERE c.relkind = 'i' AND c.relpersistence <> 't' AND i.indisvalid AND i.indcollation::oid[] && %s::oid[]
ORDER BY c.relpages, 1, 2
"""
# Use the extension's schema: any user could define a function with the same name.
AMCHECK = """
SELECT n.nspname FROM pg_catalog.pg_extension JOIN pg_catalog.pg_namespace AS n ON n.oid = extnamespace
WHERE extname = 'amcheck'
"""


def main(_: Sequence[str]) -> int:
    """Check all databases. Return 1 if an index could not be checked or rebuilt."""
    conninfo = sessions.local()
    return 0 if repeat_after_restart(conninfo, lambda: _repair_all(conninfo)) else 1


def _repair_all(conninfo: str) -> bool:
    """Return True if all indexes are now in order, or if another run is checking them."""
    succeeded = True
    with sessions.connect(conninfo) as server:
        if server.execute("SELECT pg_catalog.pg_try_advisory_lock(%s)", (LOCK,)).fetchone() != (True,):
            return True
        for database in sessions.databases(server):
            try:
                with sessions.connect(conninfo, database) as one:
                    succeeded &= _repair(one, database)
            except psycopg.Error as error:
                logger.error("database %s: its indexes were not checked: %s", database, str(error).strip())
                succeeded = False
    return succeeded


def _repair(server: Session, database: str) -> bool:
    """Repair one database. Return True if all of its indexes are now in order."""
    of_database = server.info.server_version >= 150000 and server.execute(DATABASE_DIFFERS).fetchone() == (True,)
    collations = [(oid, sql.Identifier(schema, name)) for oid, schema, name in server.execute(COLLATIONS)]
    changed = [oid for oid, _ in collations] + ([DEFAULT] if of_database else [])
    if not changed:
        return True
    found = server.execute(INDEXES, (changed,)).fetchall()
    indexes = [(sql.Identifier(schema, name), method) for schema, name, method in found]
    logger.warning("database %s: a collation has changed; checking %d indexes", database, len(indexes))
    wrong = _out_of_order(server, indexes)
    if [index for index in wrong if not _rebuild(server, index)]:
        return False
    for _, collation in collations:
        server.execute(sql.SQL("ALTER COLLATION {} REFRESH VERSION").format(collation))
    if of_database:
        server.execute(sql.SQL("ALTER DATABASE {} REFRESH COLLATION VERSION").format(sql.Identifier(database)))
    logger.warning("database %s: all indexes are in order, %d of them rebuilt", database, len(wrong))
    return True


def _out_of_order(server: Session, indexes: list[tuple[sql.Identifier, str]]) -> list[sql.Identifier]:
    """Return the indexes that must be rebuilt."""
    schema = sessions.value(server, AMCHECK)
    if schema is None:
        server.execute("CREATE EXTENSION amcheck SCHEMA pg_catalog")
    check = sql.SQL("SELECT {}(%s::regclass)").format(sql.Identifier(schema or "pg_catalog", "bt_index_check"))
    try:
        return [index for index, method in indexes if method != "btree" or not _is_in_order(server, check, index)]
    finally:
        if schema is None:
            server.execute("DROP EXTENSION amcheck")


def _is_in_order(server: Session, check: sql.Composed, index: sql.Identifier) -> bool:
    try:
        server.execute(check, (index.as_string(server),))
    except psycopg.errors.UndefinedTable:  # dropped meanwhile
        return True
    except psycopg.errors.IndexCorrupted as error:
        logger.warning("%s", error.diag.message_primary)
        return False
    return True


def _rebuild(server: Session, index: sql.Identifier) -> bool:
    """Rebuild the index. On failure, typically caused by duplicates, log the reason and return False."""
    try:
        server.execute(sql.SQL("REINDEX INDEX CONCURRENTLY {}").format(index))
    except psycopg.errors.UndefinedTable:  # dropped meanwhile
        return True
    except psycopg.Error as error:
        logger.error("%s cannot be rebuilt: %s", index.as_string(server), str(error).strip())
        return False
    return True
