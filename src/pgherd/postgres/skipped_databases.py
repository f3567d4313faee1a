"""Keeps a database closed while its indexes may have another sort order than the server's."""

from __future__ import annotations

import json

from pgherd.errors import DatabaseError
from pgherd.postgres.connection import Connection, fetch
from pgjobs.sort_order import RECORD, skipped_key

_CLOSED = "SELECT oid FROM pg_database WHERE datname = %s AND (NOT datallowconn OR datconnlimit = 0)"


async def require_checked_indexes(conn: Connection, database: str) -> None:
    """Raise DatabaseError if the database is closed, and the primary has not checked it since the order changed."""
    ((record,),) = await fetch(conn, RECORD)
    for (oid,) in await fetch(conn, _CLOSED, database):
        if json.dumps(skipped_key(oid)) in (record or ""):
            raise DatabaseError(
                f"database {database} stays closed until the primary has checked the order of its indexes. To fix: "
                "wait; if ConfigurationValid names a cause, remove it and run /scripts/repair_indexes.sh in the primary"
            )
