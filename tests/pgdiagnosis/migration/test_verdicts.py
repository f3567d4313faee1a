"""The disk space and the verdict of a statement, for samples that a real server gives only now and then."""

from __future__ import annotations

import pytest

from pgdiagnosis.migration.measurements import Measurements, Record
from pgdiagnosis.migration.verdicts import judge_statements

FROM_10_TO_11 = [
    Record(10, 7, "3/45", is_error=False, message="statement: UPDATE orders SET n = 1"),
    Record(11, 7, "3/0", is_error=False, message="duration: 1000.000 ms"),
]


@pytest.mark.parametrize(
    ("sizes", "growth"),
    [
        pytest.param([(9, 100), (10.1, 110), (10.9, 190), (12, 500)], 90, id="grows"),
        pytest.param([(9, 100), (9.9, 180), (10.1, 110), (10.9, 190)], 80, id="follows a rewrite"),
        pytest.param([(9, 100), (10.5, 150), (11, 50)], 50, id="rewrites"),
        pytest.param([(9, 100), (11, 10)], 0, id="shrinks"),
        pytest.param([(9, 100), (12, 500)], 0, id="changes nothing"),
    ],
)
def test_extra_disk_counts_from_the_start_of_the_statement(sizes, growth):
    measured = Measurements(relations={}, files={}, spans=[], wal=[], disk=sizes)
    assert [judged.disk for judged in judge_statements(FROM_10_TO_11, measured, 1)] == [growth]


@pytest.mark.parametrize(
    ("statements", "verdict"),
    [
        (["/* chores */ DO $$ BEGIN EXECUTE (TABLE chores); END $$"], "unknown"),
        (["DO 'plpy.run()' LANGUAGE plpython3u"], "unknown"),
        (["CREATE FUNCTION pg_temp.Run(c text) RETURNS void AS 'BEGIN EXECUTE c; END'", "SELECT run('')"], "unknown"),
        (["PREPARE plain AS SELECT 1", "EXECUTE plain"], "harmless"),
        (["INSERT INTO notes VALUES ('execute it')"], "harmless"),
    ],
)
def test_locks_of_dynamic_sql_are_unknown_if_no_sample_saw_one(statements, verdict):
    start, end = FROM_10_TO_11
    records = [one for text in statements for one in (start._replace(message=f"statement: {text}"), end)]
    measured = Measurements(relations={}, files={}, spans=[], wal=[], disk=[])
    assert judge_statements(records, measured, 1)[-1].verdict == verdict
