"""Indexes whose text is sorted otherwise now are found and rebuilt.

An image with another release of its operating system, or of ICU, may compare words in another way. An index that was
built before is in the wrong order then: it misses rows, and lets duplicates in. PostgreSQL notes the version of each
collation, and warns; it mends nothing.

So whenever a member becomes the primary, or starts as it, the versions are compared. Where one differs, each index that
depends on it is read (``amcheck``), and those in a wrong order are built anew beside the old ones, while clients work.
Indexes of other kinds than B-tree cannot be checked and are built anew, too. Only when all of a database are in order
is the new version noted, so that whatever ended too early is done again.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Any

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from pgherd_instance.server import connection

logger = logging.getLogger(__name__)

LOCK = 6023498113
"""Of the advisory lock under which this is done."""
DATABASES = "SELECT datname FROM pg_catalog.pg_database WHERE datallowconn ORDER BY datname"
DEFAULT = 100
"""Oid of the collation that stands for the database's own."""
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
# A function of that name may be anybody's.
AMCHECK = """
SELECT n.nspname FROM pg_catalog.pg_extension JOIN pg_catalog.pg_namespace AS n ON n.oid = extnamespace
WHERE extname = 'amcheck'
"""
Server = psycopg.Connection[tuple[Any, ...]]


def main(_: Sequence[str]) -> int:
    """Returns the exit status of the program: 1 when an index could not be mended."""
    conninfo, status = make_conninfo(**connection.local()), 0
    with psycopg.connect(conninfo, autocommit=True) as server:
        if server.execute("SELECT pg_catalog.pg_try_advisory_lock(%s)", (LOCK,)).fetchone() != (True,):
            return 0
        for (database,) in server.execute(DATABASES).fetchall():
            try:
                with psycopg.connect(make_conninfo(conninfo, dbname=str(database)), autocommit=True) as one:
                    status |= not _mend(one, str(database))
            except psycopg.Error as error:
                logger.error("database %s: its indexes were not checked: %s", database, str(error).strip())
                status = 1
    return status


def _mend(server: Server, database: str) -> bool:
    """Whether all indexes of the database are in order."""
    of_database = server.info.server_version >= 150000 and server.execute(DATABASE_DIFFERS).fetchone() == (True,)
    rows = server.execute(COLLATIONS).fetchall()
    collations = [(int(oid), sql.Identifier(str(schema), str(name))) for oid, schema, name in rows]
    changed = [oid for oid, _ in collations] + ([DEFAULT] if of_database else [])
    if not changed:
        return True
    found = server.execute(INDEXES, (changed,)).fetchall()
    indexes = [(sql.Identifier(str(schema), str(name)), str(method)) for schema, name, method in found]
    logger.warning("database %s: text is sorted otherwise now; %d indexes are looked at", database, len(indexes))
    wrong = _out_of_order(server, indexes)
    if [index for index in wrong if not _rebuild(server, index)]:
        return False
    for _, collation in collations:
        server.execute(sql.SQL("ALTER COLLATION {} REFRESH VERSION").format(collation))
    if of_database:
        server.execute(sql.SQL("ALTER DATABASE {} REFRESH COLLATION VERSION").format(sql.Identifier(database)))
    logger.warning("database %s: all indexes are in order, %d of them built anew", database, len(wrong))
    return True


def _out_of_order(server: Server, indexes: list[tuple[sql.Identifier, str]]) -> list[sql.Identifier]:
    """Those that have to be built anew."""
    found = server.execute(AMCHECK).fetchone()
    if found is None:
        server.execute("CREATE EXTENSION amcheck SCHEMA pg_catalog")
    schema = str(found[0]) if found else "pg_catalog"
    check = sql.SQL("SELECT {}(%s::regclass)").format(sql.Identifier(schema, "bt_index_check"))
    try:
        return [index for index, method in indexes if method != "btree" or not _is_in_order(server, check, index)]
    finally:
        if found is None:
            server.execute("DROP EXTENSION amcheck")


def _is_in_order(server: Server, check: sql.Composed, index: sql.Identifier) -> bool:
    try:
        server.execute(check, (index.as_string(server),))
    except psycopg.errors.UndefinedTable:  # dropped meanwhile
        return True
    except psycopg.errors.IndexCorrupted as error:
        logger.warning("%s", error.diag.message_primary)
        return False
    return True


def _rebuild(server: Server, index: sql.Identifier) -> bool:
    """False, with the reason in the log, when it cannot be built: duplicates have to go first."""
    try:
        server.execute(sql.SQL("REINDEX INDEX CONCURRENTLY {}").format(index))
    except psycopg.errors.UndefinedTable:  # dropped meanwhile
        return True
    except psycopg.Error as error:
        logger.error("%s cannot be built anew: %s", index.as_string(server), str(error).strip())
        return False
    return True
