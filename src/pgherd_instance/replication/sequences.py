"""Copies the values of sequences, which logical replication omits."""

from __future__ import annotations

from collections.abc import Sequence

from psycopg import sql

from pgherd_instance.replication import Session

BATCH_SIZE = 500
"""Number of sequences per statement. A transaction locks each sequence that it reads or sets."""
SET = """
SELECT count(setval(name::regclass, value, called))
FROM unnest(%s::text[], %s::bigint[], %s::bool[]) AS s (name, value, called)
WHERE NOT %s OR to_regclass(name) IS NOT NULL
"""


def copy(source: Session, target: Session, names: Sequence[sql.Identifier], *, skip_missing: bool = False) -> None:
    """Give the target's sequences the values of the source's. One that the target lacks is an error, unless skipped."""
    read = sql.SQL("SELECT {}, last_value, is_called FROM {}")
    for begin in range(0, len(names), BATCH_SIZE):
        parts = [read.format(name.as_string(source), name) for name in names[begin : begin + BATCH_SIZE]]
        rows = source.execute(sql.SQL(" UNION ALL ").join(parts)).fetchall()
        target.execute(SET, [*map(list, zip(*rows, strict=True)), skip_missing])
