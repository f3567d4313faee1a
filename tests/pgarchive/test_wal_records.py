"""The parser finds the times that each version of PostgreSQL writes into its WAL."""

from __future__ import annotations

import pytest

from pgarchive.names import Segment
from pgarchive.wal_records import Kind, marks
from tests.pgarchive.databases import source

pytestmark = [pytest.mark.long, pytest.mark.cluster]

STATEMENTS = {
    Kind.COMMIT: "CREATE TABLE kept ()",
    Kind.PREPARE: "BEGIN; DROP TABLE kept; PREPARE TRANSACTION 'open'",
    Kind.ABORT: "ROLLBACK PREPARED 'open'",
    Kind.RESTORE_POINT: "SELECT pg_create_restore_point('here')",
    Kind.CHECKPOINT: "CHECKPOINT",
}


@pytest.mark.parametrize("major", range(14, 20))
def test_each_kind_of_mark_has_its_time(major: int) -> None:
    with source(major) as original, original.database.running(max_prepared_transactions="1") as session:
        ((start, _),) = session.execute("SELECT now() - interval '2 s', pg_switch_wal()")
        for statement in STATEMENTS.values():
            session.execute(statement)
        ((end, name),) = session.execute("SELECT now(), pg_walfile_name(pg_current_wal_lsn())")
        found = marks(Segment.parse(name), [(original.database.data / "pg_wal" / name).read_bytes()])
    assert [mark.kind for mark in found if start < mark.time < end] == list(STATEMENTS)
