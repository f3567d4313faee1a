"""In every order of edits, faults and decisions, one cluster writes, it has every commit, and each wait ends."""

from __future__ import annotations

import pytest

from tests.pgherd.plan.pair.pair_model import GUARDS, LOST, ROWS, Pair
from tests.support.safety.interleavings import search


@pytest.mark.parametrize(
    "pair",
    [
        pytest.param(Pair(faults=0, edits=4), id="reverted edits"),
        pytest.param(Pair(faults=1, edits=2), id="one fault"),
        pytest.param(Pair((LOST, "lagging leader"), faults=1, edits=3), id="a fault and a revert"),
        pytest.param(Pair(faults=0, edits=1, stops=3), id="stops"),
        pytest.param(Pair(faults=0, edits=2, stops=2), id="stops during a switch"),
        pytest.param(Pair(faults=0, edits=3, stops=4), id="four stops", marks=pytest.mark.long),
        pytest.param(Pair(faults=2, edits=3), id="two faults", marks=pytest.mark.long),
        pytest.param(Pair((LOST,), faults=1, edits=6), id="six edits", marks=pytest.mark.long),
        pytest.param(Pair((LOST,), faults=1, edits=8, commits=0), id="eight edits", marks=pytest.mark.long),
        pytest.param(Pair((LOST, "lagging leader"), faults=2, commits=2), id="two commits", marks=pytest.mark.long),
    ],
)
@pytest.mark.timeout(3600)  # a long search only computes, and may get a small share of a busy machine
def test_no_interleaving_breaks_the_rule(pair: Pair) -> None:
    assert search(pair).problem == ""


@pytest.mark.parametrize(
    ("guard", "fault", "problem"),
    [
        ("conditional patch", "operator replaced", "two writers"),
        ("promotion", "lagging leader", "a commit is discarded"),
        ("rewind", LOST, "a commit is discarded"),
    ],
)
def test_each_guard_is_needed(guard: str, fault: str, problem: str) -> None:
    others = tuple(one for one in GUARDS if one != guard)
    assert search(Pair((fault,), guards=others)).problem.startswith(problem)


def test_a_source_that_returns_would_write_forever_if_it_did_not_learn_of_its_successor() -> None:
    others = tuple(one for one in ROWS if one != "successor")
    assert search(Pair((LOST,), edits=1, rows=others)).problem.startswith("the goal is unreachable")


@pytest.mark.parametrize("row", [one for one in ROWS if one != "successor"])
def test_each_row_about_stops_is_needed(row: str) -> None:
    others = tuple(one for one in ROWS if one != row)
    problem = search(Pair(faults=0, edits=2, stops=4, rows=others)).problem
    assert problem.startswith(("two writers", "the writer lacks a commit", "a primary starts despite"))
