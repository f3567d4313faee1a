"""The table of :mod:`pgherd.plan.previous_data.decision`."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from msgspec.structs import replace

from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.records.previous_copies import CopyRecord, Rows
from pgherd.plan.previous_data.decision import Cause, Deletion, Obstacle, decide
from tests.pgherd.plan.worlds import NOW, decoded
from tests.support.kube.operation_objects import operation

DAY = timedelta(days=1)
EXPIRED = CopyRecord(identifier="7", rows=Rows.CARRIED, since=NOW - 8 * DAY, expires=NOW - DAY)
MAY_DELETE = {
    Rows.UNKNOWN: {Cause.CONFIRMATION},
    Rows.UNIQUE: {Cause.CONFIRMATION},
    Rows.CARRIED: set(Cause) - {Cause.MOVE},
    Rows.GIVEN_UP: set(Cause),
}


def unfinished(action: str, **fields: Any) -> PostgresOperation:
    made = decoded(operation(action, **fields))
    assert isinstance(made, PostgresOperation)
    return made


@pytest.mark.parametrize("rows", Rows)
def test_the_causes_that_may_delete_a_copy(rows: Rows) -> None:
    copy = replace(EXPIRED, rows=rows)
    assert {cause for cause in Cause if decide(copy, Deletion(cause, NOW), ()) is None} == MAY_DELETE[rows]


@pytest.mark.parametrize("rows", Rows)
def test_a_waiting_rollback_keeps_all_that_is_not_given_up(rows: Rows) -> None:
    copy, waiting = replace(EXPIRED, rows=rows), [unfinished("Revert")]
    allowed = {cause for cause in Cause if decide(copy, Deletion(cause, NOW), waiting) is None}
    assert allowed == (set(Cause) if rows is Rows.GIVEN_UP else set())


def test_nothing_expires_early() -> None:
    assert decide(EXPIRED, Deletion(Cause.EXPIRY, NOW - 2 * DAY), ()) is Obstacle.ROLLBACK_PERIOD
    assert decide(replace(EXPIRED, expires=None), Deletion(Cause.EXPIRY, NOW), ()) is Obstacle.ROLLBACK_PERIOD


def test_a_confirmation_means_what_the_user_could_see() -> None:
    assert decide(EXPIRED, Deletion(Cause.CONFIRMATION, NOW, frozenset({"7", "8"})), ()) is None
    assert decide(EXPIRED, Deletion(Cause.CONFIRMATION, NOW, frozenset({"8"})), ()) is Obstacle.NOT_NAMED
    # After two rollbacks, the same identifier has other rows.
    assert decide(EXPIRED, Deletion(Cause.CONFIRMATION, NOW - 9 * DAY, frozenset({"7"})), ()) is Obstacle.NEWER
    assert decide(replace(EXPIRED, since=None), Deletion(Cause.CONFIRMATION, NOW), ()) is Obstacle.NEWER


@pytest.mark.parametrize("fields", [{"created": "12:00:01"}, {"approved": False}], ids=["later", "not approved"])
def test_only_the_user_goes_before_a_rollback(fields: dict[str, Any]) -> None:
    waiting = [unfinished("Revert", **fields)]
    assert decide(EXPIRED, Deletion(Cause.CONFIRMATION, NOW), waiting) is None
    assert decide(EXPIRED, Deletion(Cause.EXPIRY, NOW), waiting) is Obstacle.ROLLBACK_WAITS


def test_a_deletion_that_has_begun_goes_on() -> None:
    both = [unfinished("Confirm", status={"phase": "Running"}), unfinished("Revert")]
    assert decide(EXPIRED, Deletion(Cause.EXPIRY, NOW), both) is None
    assert decide(EXPIRED, Deletion(Cause.SCALE_DOWN), both) is Obstacle.ROLLBACK_WAITS


def test_only_a_rebuild_discards_the_mark_of_a_replica() -> None:
    mark = replace(EXPIRED, rows=Rows.UNKNOWN, of_replica=True)
    allowed = {cause for cause in Cause if decide(mark, Deletion(cause, NOW), ()) is None}
    assert allowed == {Cause.CONFIRMATION, Cause.REBUILD}
    assert decide(replace(mark, rows=Rows.UNIQUE), Deletion(Cause.REBUILD), ()) is Obstacle.UNIQUE_ROWS
