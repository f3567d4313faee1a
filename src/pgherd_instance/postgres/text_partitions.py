"""Finds rows that another sort order has left in the wrong partition of a table with ranges of text.

Queries miss such a row, and its key can be inserted again. Every index of the table can still be in order. All
functions raise psycopg.Error.
"""

from __future__ import annotations

from collections.abc import Sequence

from psycopg import sql

from pgherd_instance.postgres.sessions import Session

_TABLES = """
SELECT partrelid::regclass::text FROM pg_partitioned_table JOIN pg_class ON oid = partrelid
WHERE partstrat = 'r' AND relpersistence <> 't' AND partcollation::oid[] && %s::oid[] ORDER BY 1
"""
_LEAVES = """
SELECT relid::text, pg_get_userbyid(relowner), coalesce(pg_get_partition_constraintdef(relid), 'true')
FROM pg_partition_tree(to_regclass(%s)) JOIN pg_class ON oid = relid WHERE relkind = 'r'
"""
_SEARCH = sql.SQL("""
SET LOCAL check_function_bodies = off;
CREATE FUNCTION pg_temp.has_misplaced_rows() RETURNS bool LANGUAGE sql SECURITY DEFINER
    SET row_security = off SET constraint_exclusion = off SET enable_seqscan = on SET enable_indexscan = off
    SET enable_indexonlyscan = off SET enable_bitmapscan = off AS {query};
ALTER FUNCTION pg_temp.has_misplaced_rows() OWNER TO {owner}
""")
"""A partition key can call a user's function. So the search runs as the table's owner, and is rolled back."""


def tables(server: Session, collations: Sequence[int]) -> list[str]:
    """Return the tables whose ranges depend on one of these collations."""
    return [name for (name,) in server.execute(_TABLES, (collations,))]


def leaves(server: Session, table: str) -> list[str]:
    return [name for name, _, _ in server.execute(_LEAVES, (table,))]


def has_misplaced_rows(server: Session, table: str) -> bool:
    """Read all partitions, without blocking writes."""
    for leaf, owner, bounds in server.execute(_LEAVES, (table,)).fetchall():
        query = f"SELECT EXISTS (SELECT FROM ONLY {leaf} WHERE NOT ({bounds}))"  # noqa: S608
        with server.transaction(force_rollback=True):
            server.execute(_SEARCH.format(query=query, owner=sql.Identifier(owner)))
            ((is_found,),) = server.execute("SELECT pg_temp.has_misplaced_rows()").fetchall()
        if is_found:
            return True
    return False
