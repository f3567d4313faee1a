"""Finds, checks and rebuilds the indexes of one database whose order depends on a collation.

Another C library or ICU may sort text differently. An existing index is then out of order: it misses rows and admits
duplicates. PostgreSQL records collation versions and warns, but repairs nothing. All functions raise psycopg.Error.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import dataclass

from pgherd_instance.postgres import sessions, text_partitions
from pgherd_instance.postgres.sessions import Session
from pgjobs.sort_order import COLLATIONS, INDEX_KEYS

logger = logging.getLogger(__name__)

_OUTDATED = """
SELECT c.oid, format('ALTER COLLATION %I.%I REFRESH VERSION', nspname, collname)
FROM pg_collation AS c JOIN pg_namespace AS n ON n.oid = collnamespace
WHERE collversion IS NOT NULL AND collversion <> pg_collation_actual_version(c.oid)
"""
_OUTDATED_DEFAULT = """
UNION ALL SELECT 100, format('ALTER DATABASE %I REFRESH COLLATION VERSION', datname) FROM pg_database
WHERE datname = current_database() AND datcollversion <> pg_database_collation_actual_version(oid)
"""
"""PostgreSQL records this version from 15 on."""
NO_NEW_ROWS = "pgherd_unique_index_out_of_order"
"""A constraint that no new row satisfies. Rows can still be read and deleted."""
_REFUSING = f"SELECT conrelid::regclass FROM pg_constraint WHERE conname = '{NO_NEW_ROWS}'"  # noqa: S608
_INDEXES = f"""
SELECT c.oid::regclass::text, amname = 'btree',
    CASE WHEN (indisunique OR indisexclusion) AND t.relkind = 'r' THEN t.oid::regclass::text ELSE '' END
FROM pg_index JOIN pg_class AS c ON c.oid = indexrelid JOIN pg_am ON pg_am.oid = c.relam
    JOIN pg_class AS t ON t.oid = indrelid
WHERE c.relkind = 'i' AND c.relpersistence <> 't' AND indisvalid AND c.oid IN (
    SELECT indexrelid FROM ({INDEX_KEYS}) AS keys WHERE used = ANY (%s::oid[]) OR is_sorted AND used = ANY (%s::oid[])
) ORDER BY NOT indisunique, c.relpages, 1
"""  # noqa: S608
_LEFT_OVER = """
SELECT copy.indexrelid::regclass::text
FROM pg_index AS original JOIN pg_index AS copy USING (indrelid, indkey) JOIN pg_class AS c ON c.oid = copy.indexrelid
WHERE original.indexrelid = to_regclass(%s) AND NOT copy.indisvalid AND relname ~ '_cc(new|old)[0-9]*$'
"""
_AMCHECK = "CREATE FUNCTION pg_temp.bt_index_check(regclass) RETURNS void LANGUAGE c STRICT AS '$libdir/amcheck'"
"""Unlike the extension, this function never stays in the user's database."""


@dataclass(frozen=True)
class Index:
    """Names are qualified and quoted. Only a B-tree can be checked.

    ``guarded_table`` is the table that a unique index or an exclusion constraint keeps free of duplicates, or empty.
    """

    name: str
    is_b_tree: bool
    guarded_table: str


def outdated(server: Session) -> dict[int, str]:
    """Return the OID of each collation that has a new version, with the statement that records it."""
    query = _OUTDATED + _OUTDATED_DEFAULT if server.info.server_version >= 150000 else _OUTDATED
    return dict(server.execute(query).fetchall())


def names(server: Session) -> list[str]:
    """Return all collations whose order comes from a library."""
    return [name for _, name, *_ in server.execute(COLLATIONS)]


def suspects(server: Session, doubted: Sequence[str]) -> list[Index]:
    """Return the indexes whose collation is ``doubted`` or has a new version, the unique ones first."""
    return _indexes(server, list(outdated(server)), doubted)


def unique_indexes(server: Session, doubted: Sequence[str]) -> list[Index]:
    """Return the indexes that would admit duplicates if one of these collations had another order."""
    return [index for index in _indexes(server, [], doubted) if index.guarded_table]


def partitioned_tables(server: Session, doubted: Sequence[str]) -> list[str]:
    """Return the tables whose rows would be in wrong partitions if one of these collations had another order."""
    return text_partitions.tables(server, _oids(server, doubted)) if doubted else []


def _oids(server: Session, doubted: Sequence[str]) -> list[int]:
    return [oid for oid, name, *_ in server.execute(COLLATIONS) if name in doubted] if doubted else []


def _indexes(server: Session, changed: list[int], doubted: Sequence[str]) -> list[Index]:
    unknown = _oids(server, doubted)
    return [Index(*row) for row in server.execute(_INDEXES, (changed, unknown))] if changed or unknown else []


def exists(server: Session, index: Index) -> bool:
    return sessions.value(server, "SELECT to_regclass(%s)", index.name) is not None


def check(server: Session, index: Index) -> None:
    """Read a B-tree. Raises IndexCorrupted if it is out of order."""
    if not sessions.value(server, "SELECT to_regprocedure('pg_temp.bt_index_check(regclass)')"):
        logger.info("database %s: checking the order of its indexes", server.info.dbname)
        server.execute(_AMCHECK)
    server.execute("SELECT pg_temp.bt_index_check(%s::regclass)", (index.name,))


def refusing_tables(server: Session) -> list[str]:
    return [table for (table,) in server.execute(_REFUSING)]


def refuse_new_rows(server: Session, table: str) -> None:
    """Make the table refuse inserts and updates. That holds for every role, and after any failover."""
    if table not in refusing_tables(server):
        server.execute(
            f"ALTER TABLE ONLY {table} ADD CONSTRAINT {NO_NEW_ROWS} CHECK (false) NO INHERIT NOT VALID".encode()
        )


def accept_new_rows(server: Session, table: str) -> None:
    server.execute(f"ALTER TABLE ONLY {table} DROP CONSTRAINT {NO_NEW_ROWS}".encode())


def rebuild(server: Session, index: Index, *, concurrently: bool) -> None:
    """Rebuild the index, and drop the invalid copies that this or an earlier attempt has left."""
    logger.warning("database %s: rebuilding the index %s", server.info.dbname, index.name)
    cursor = server.cursor()  # a quiet session would begin a transaction
    try:
        cursor.execute(f"REINDEX INDEX {'CONCURRENTLY ' if concurrently else ''}{index.name}".encode())
    finally:
        for (copy,) in cursor.execute(_LEFT_OVER, (index.name,)).fetchall():
            cursor.execute(f"DROP INDEX CONCURRENTLY IF EXISTS {copy}".encode())
