"""What the leader reports about its copy."""

from __future__ import annotations

import os
import time
from pathlib import Path

import pytest

from pgarchive.copy.state import COMPARISON, FOLLOWER, KILLED, LATE, NOT_COMPARED, OVERDUE, State


@pytest.fixture
def state(tmp_path: Path) -> State:
    made = State(tmp_path / "env-copy")
    made.lead()
    return made


def let_pass(state: State, seconds: float) -> None:
    for file in state.leading.parent.iterdir():
        then = file.stat().st_mtime - seconds
        os.utime(file, (then, then))


def test_a_copy_is_late_five_minutes_after_its_last_wal(state: State) -> None:
    state.note_until(time.time())
    assert state.report() == {"leads": True, "within": 30}
    state.note_until(time.time() - LATE / 2)
    assert state.report().keys() == {"leads", "behind"}
    state.note_until(time.time() - LATE - 1)
    assert state.report()["late"]


def test_a_copy_without_tails_names_no_time(state: State) -> None:
    state.note_until(time.time(), has_tails=False)
    assert state.report() == {"leads": True, "files": True}
    state.note_until(time.time() - LATE - 1, has_tails=False)
    assert state.report() == {"leads": True, "late": True}


def test_a_copy_ends_at_a_gap_until_a_later_comparison_is_complete(state: State) -> None:
    state.note_until(1)
    state.begin_comparison()
    let_pass(state, 1)
    for until in (2, 3):
        state.note_gap()
        state.note_until(until)
    assert state.until == 3, "the first backup is not copied yet"
    state.note_contents({"since": "then"})
    state.end_comparison("")
    assert state.until == 1
    for problem, until in (("no answer", 1), ("", 3)):
        state.begin_comparison()
        state.end_comparison(problem)
        assert state.until == until


def test_a_store_that_never_answers_is_late_too(state: State) -> None:
    assert state.report() == {"leads": True}
    let_pass(state, LATE + 1)
    assert state.report() == {"leads": True, "late": True}


def test_a_comparison_that_keeps_failing_or_never_ends_is_late(state: State) -> None:
    state.note_problem(COMPARISON, "first")
    state.note_problem(COMPARISON, "second")
    assert state.report() == {"leads": True, "problem": "first"}
    let_pass(state, LATE + 1)
    state.note_until(time.time())
    state.note_problem(COMPARISON, "third")
    assert state.report() == {"leads": True, "within": 30, "late": True, "problem": "third"}
    state.note_problem(COMPARISON, "")
    assert state.report() == {"leads": True, "within": 30}
    let_pass(state, OVERDUE)
    assert state.report()["problem"] == NOT_COMPARED


def test_the_next_comparison_reports_one_that_was_killed(state: State) -> None:
    state.begin_comparison()
    state.end_comparison("")
    state.begin_comparison()
    assert "problem" not in state.report()
    state.begin_comparison()
    assert state.report()["problem"] == KILLED


def test_a_demoted_member_keeps_no_evidence(state: State) -> None:
    state.note_until(time.time())
    state.note_problem(FOLLOWER, "refused")
    state.resign()
    assert state.report() == {"leads": False}
    state.lead()
    assert state.report() == {"leads": True}
