# ruff: noqa: S608 - only constants are interpolated
"""The query with which PostgreSQL tells what the open transaction has written.

It runs in the tool's session, directly after a statement and before the commit. So it sees the writes of functions,
triggers and views, and none of other sessions. A transaction ID alone would not do: row locks and the creation of the
history table assign one too.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from pgdiagnosis.migration.scripts import TOOL_TABLES
from pgjobs.migration import PROBE

_FIRST_USER_OID = 16384
_HEAP = 2
_UNKNOWN = "unknown"
_HAS_WRITTEN = "pg_catalog.txid_current_if_assigned() IS NOT NULL"
# A write keeps its lock until the transaction ends, except on a catalog. A foreign table has no counts.
_QUERY = f"""
WITH {PROBE} AS (
    SELECT relation FROM pg_catalog.pg_locks
    WHERE ({_HAS_WRITTEN} OR EXISTS (SELECT FROM pg_catalog.pg_foreign_table))
        AND pid = pg_catalog.pg_backend_pid() AND mode = 'RowExclusiveLock' AND relation IS NOT NULL)
SELECT pg_catalog.concat_ws(' ', relation, written, relation::pg_catalog.regclass) AS {PROBE}
FROM (
    SELECT relation, pg_catalog.pg_stat_get_xact_tuples_inserted(relation)
        + pg_catalog.pg_stat_get_xact_tuples_updated(relation)
        + pg_catalog.pg_stat_get_xact_tuples_deleted(relation) AS written
    FROM (TABLE {PROBE} UNION SELECT oid FROM pg_catalog.pg_class WHERE oid < {_FIRST_USER_OID} AND relkind = 'r') AS r
) AS counted
WHERE {_HAS_WRITTEN} AND (written > 0 OR relation >= {_FIRST_USER_OID} AND NOT EXISTS (
    SELECT FROM pg_catalog.pg_class WHERE oid = relation AND (relam = {_HEAP} OR relkind IN ('i', 'p', 'v'))))
UNION ALL SELECT '{_UNKNOWN}'
WHERE {_HAS_WRITTEN} AND pg_catalog.current_setting('track_counts') = 'off'
    OR EXISTS (SELECT FROM {PROBE} JOIN pg_catalog.pg_foreign_table ON ftrelid = relation)"""
QUERY = " ".join(_QUERY.split()).encode()
"""It has no comment, dollar sign or double quote, which could complete a statement that lacks its end."""
_TOOL_TABLE = re.compile(rf'(.*\.)?"?({TOOL_TABLES})"?', re.IGNORECASE)


@dataclass(frozen=True)
class Written:
    """A relation that the transaction has opened for writing.

    ``rows`` can include earlier transactions of the session, so only an unchanged count proves something. It is 0 for
    a relation whose writes PostgreSQL may not count, such as a sequence.
    """

    oid: int
    rows: int
    name: str = field(compare=False)

    @property
    def is_bookkeeping(self) -> bool:
        """True if the upkeep of a tool's own tables explains it."""
        return not self.rows or self.oid < _FIRST_USER_OID or bool(_TOOL_TABLE.fullmatch(self.name))


def writes_in(answer: Sequence[str]) -> frozenset[Written] | None:
    """Read the rows of the query. Return None if PostgreSQL cannot tell."""
    if _UNKNOWN in answer:
        return None
    columns = (row.split(" ", 2) for row in answer)
    return frozenset(Written(int(oid), int(rows), name) for oid, rows, name in columns)
