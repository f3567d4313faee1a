"""The table of results counts seeds in a row only while the code stays the same."""

from __future__ import annotations

import pytest

from tests.system.e2e.faults.soak import PAGE
from tests.system.random_user.soak import ROW, UNCOMMITTED, with_result
from tests.system.random_user.trial import Trial


@pytest.mark.parametrize(
    ("before", "source", "failure", "after"),
    [
        ("aa", "aa", "", "1 | 6"),
        ("aa", "aa", "a row is missing", "2 | 0"),
        ("aa", "bb", "", "1 | 1"),
        (UNCOMMITTED, UNCOMMITTED, "", "1 | 1"),
    ],
)
def test_a_trial_is_added(before: str, source: str, failure: str, after: str) -> None:
    trial = Trial(seed=1)
    trial.steps, trial.rows, trial.failure = ["upgrade", "back"], 30, failure
    page = with_result(trial, source, f"| 7 | 80 | 900 | 1 | 5 | `{before}` |")
    assert page == f"| 8 | 82 | 930 | {after} | `{source}` |"


def test_the_page_has_the_table() -> None:
    assert len(ROW.findall(PAGE.read_text())) == 1
