"""The random user's own logic: it notices wrong data, and it shortens a failing sequence."""

from __future__ import annotations

import subprocess
import sys
from typing import Any

import pytest

from tests.system.random_user.drill import shortest
from tests.system.random_user.judge import complaints
from tests.system.random_user.ledger import Disaster, Interruption, Ledger, Write, ranges


def ledger_of(rows: int) -> Ledger:
    """Row N is sent at second N and acknowledged half a second later."""
    return Ledger({row: Write(row, row + 0.5) for row in range(1, rows + 1)})


def restored(found: set[int]) -> Ledger:
    """A restore to second 4 ran from second 7 to second 10."""
    ledger = ledger_of(12)
    ledger.replace(ledger.snapshot(4, 4), ledger.snapshot(7, 10), ledger.expected(), found)
    return ledger


@pytest.mark.parametrize("found", [{1, 2, 3, 11, 12}, {1, 2, 3, 4, 9, 10, 11, 12}])
def test_a_restore_discards_the_rows_between_its_target_and_its_cutover(found: set[int]) -> None:
    assert restored(found).expected() == found


@pytest.mark.parametrize(
    ("found", "complaint"),
    [
        ({1, 3, 11, 12}, "the copy lacks rows: 2"),
        ({1, 2, 3, 5, 6, 11, 12}, "the copy has rows from another time: 5-6"),
        ({1, 2, 3, 12}, "rows written to the new data are lost: 11"),
        ({1, 2, 3, 8, 10, 11, 12}, "rows written to the new data are lost: 9"),
    ],
)
def test_any_other_result_of_a_restore_is_a_failure(found: set[int], complaint: str) -> None:
    with pytest.raises(AssertionError, match=complaint):
        restored(found)


def test_rows_must_neither_vanish_nor_return_later() -> None:
    ledger = restored({1, 2, 3, 11, 12})
    with pytest.raises(AssertionError, match="acknowledged rows are lost: 11"):
        ledger.check_current(ledger.expected(), {1, 2, 3, 12})
    with pytest.raises(AssertionError, match="discarded rows are back: 5"):
        ledger.check_current(ledger.expected(), {1, 2, 3, 5, 11, 12})


@pytest.mark.parametrize(
    ("lost", "complaint"),
    [
        (range(5, 21), "rows in the archive are lost: 5"),
        (range(9, 21), "the commits of the last 11.0 s are lost: 9-20"),
        ([18, 20], "acknowledged rows are lost: 18"),
        ([20, 21], "acknowledged rows are lost: 21"),
    ],
)
def test_a_disaster_may_cost_only_the_last_seconds_that_are_not_archived(lost: range, complaint: str) -> None:
    ledger, disaster = ledger_of(22), Disaster(20.9, {4, 5})
    rows = ledger.expected()
    with pytest.raises(AssertionError, match=complaint):
        ledger.survive(disaster, rows, rows - set(lost))
    assert ledger.survive(disaster, rows, rows - {18, 19, 20}) == 2


def interrupted(data: str, found: set[int], *, restores: bool = False, **event: Any) -> None:
    """An operation began at second 5. ``data`` has a digit for each row: the data that acknowledged it."""
    ledger = Ledger({row: Write(row, row + 0.5, data=int(digit)) for row, digit in enumerate(data, 1)})
    target = ledger.snapshot(2.7, 2.7) if restores else None
    ledger.outlive(Interruption(5, 1, target, **event), ledger.expected(), found)
    assert ledger.expected() == found


@pytest.mark.parametrize(
    ("data", "event", "found"),
    [
        ("11111122", {}, {1, 2, 3, 4, 5, 6, 7, 8}),
        ("11111111", {"destroyed": {5, 6}}, {1, 2, 3, 4, 5, 7, 8}),
        ("11111221", {"gave_up": True}, {1, 2, 3, 4, 5, 8}),
        ("11111122", {"restores": True}, {1, 2, 7, 8}),
        ("11111111", {"restores": True}, {1, 2, 3, 4, 5, 6, 7, 8}),
    ],
)
def test_an_interruption_costs_only_destroyed_and_announced_rows(data: str, event: Any, found: set[int]) -> None:
    interrupted(data, found, **event)
    for row in found - event.get("destroyed", set()):
        with pytest.raises(AssertionError, match=rf"rows that survived the fault are lost: {row}\b"):
            interrupted(data, found - {row}, **event)


def test_an_interruption_must_not_drop_the_new_data_unasked_or_mix_it_with_the_old() -> None:
    with pytest.raises(AssertionError, match="are lost: 6-7"):
        interrupted("11111221", {1, 2, 3, 4, 5, 8})
    with pytest.raises(AssertionError, match="rows from another time: 6"):
        interrupted("11111122", {1, 2, 6, 7, 8}, restores=True)


def test_rows_are_printed_as_ranges() -> None:
    assert ranges({1, 2, 3, 4, 9, 11, 12}) == "1-4, 9, 11-12"


@pytest.mark.parametrize("needed", ["z", "yz", "az", "cmz"])
def test_a_failing_sequence_is_shortened_to_the_steps_that_matter(needed: str) -> None:
    assert shortest(list("abcdefmnxyz"), lambda steps: set(needed) <= set(steps)) == list(needed)


@pytest.mark.parametrize("judge", ["auditor", "archived_commits"])
def test_the_judges_import_nothing_of_pgherd(pytestconfig: pytest.Config, judge: str) -> None:
    code = f"import sys, tests.system.random_user.{judge}; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", code], cwd=pytestconfig.rootpath, text=True).split()
    assert not [name for name in modules if name.startswith(("pg", "localkube"))]


@pytest.mark.parametrize(("kind", "good"), [("Ready", "True"), ("Degraded", "False"), ("AddedLater", "True")])
@pytest.mark.parametrize("status", ["True", "False", "Unknown"])
def test_an_unknown_condition_is_not_good(kind: str, good: str, status: str) -> None:
    condition = {"type": kind, "status": status, "reason": "", "message": ""}
    assert any(complaints({"conditions": [condition]})) == (status != good)
