"""The locks of a rehearsal, for samples that a real server gives only now and then."""

from __future__ import annotations

from pgdiagnosis.migration.holds import EXCLUSIVE, holds_of
from pgdiagnosis.migration.measurements import Measurements, Relation, Span
from pgdiagnosis.migration.steps import Step


def test_a_sample_during_the_commit_is_no_new_lock():
    """PostgreSQL clears the ID of a transaction before it releases the locks."""
    steps = [
        Step("LOCK orders", 7, "3/45", 10, 10.01),
        Step("SELECT pg_sleep(1)", 7, "3/45", 10.01, 11.01),
        Step("COMMIT", 7, "3/45", 11.01, 11.03),
    ]
    spans = [Span(7, "3/45", 1, EXCLUSIVE, 9.98, 10.005, 11.02), Span(7, "3/0", 1, EXCLUSIVE, 11, 11.02, 11.04)]
    measured = Measurements(relations={1: Relation("app.orders", "r", 1)}, files={}, spans=spans, wal=[], disk=[])
    assert [(hold.step.source, hold.table) for hold in holds_of(steps, measured, 1)] == [("LOCK orders", "app.orders")]
