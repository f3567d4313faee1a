"""The soak programs total their runs by kind, and separately for each state of the sources."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.system.e2e.faults import soak as faults
from tests.system.e2e.faults.drill import Result
from tests.system.e2e.faults.schedule import KILL, PRIMARY, Fault, Schedule
from tests.system.random_user import soak as random_user
from tests.system.random_user.drill import Drill
from tests.system.soak_results import ROOT, Results, new_seeds, source_tree


def test_drills_of_the_random_user_are_totalled(tmp_path: Path) -> None:
    results = Results(tmp_path / "soak/results.jsonl")
    assert results.totals() == ""
    for seed, failure, etcd in ((1, "", False), (2, "a row is missing\nin shop", False), (3, "", True)):
        drill = Drill(seed=seed, etcd=etcd)
        drill.steps, drill.rows, drill.failure = ["upgrade", "back"], 30, failure
        results.add(random_user.run_of(drill))
    assert results.totals().splitlines() == [
        "random user: 2 seeds, 4 steps, 60 acknowledged, failed seeds: 2",
        "random user, etcd: 1 seeds, 2 steps, 30 acknowledged, failed seeds: none",
    ]


def test_lost_commits_fail_only_a_synchronous_schedule(tmp_path: Path) -> None:
    results = Results(tmp_path / "results.jsonl")
    for seed, mode, lost, gap in ((1, "quorum", 0, 9.2), (2, "quorum", 1, 4.0), (3, "asynchronous", 5, 7.0)):
        schedule = Schedule(seed, mode, False, False, (Fault(KILL, PRIMARY, 1, 3),))
        copies = {"41ab564b"} if mode == "asynchronous" else set()
        results.add(faults.run_of(Result(schedule, 100, lost, gap, recovery=seed, copies=copies), ttl=20))
    assert results.totals().splitlines() == [
        "faults, asynchronous, ttl 20: 1 seeds, 1 steps, 100 acknowledged, 5 lost, longest gap 7 s, "
        "longest recovery 3 s, failed seeds: none",
        "faults, quorum, ttl 20: 2 seeds, 2 steps, 200 acknowledged, 1 lost, longest gap 9 s, "
        "longest recovery 2 s, failed seeds: 2",
    ]


@pytest.mark.system
def test_results_are_named_after_the_sources_and_ignored_by_git() -> None:
    path = Results.of_current_sources().path
    assert source_tree() in path.name
    assert subprocess.run(["git", "check-ignore", "-q", path], cwd=ROOT, check=False).returncode == 0


def test_programs_start_at_different_seeds() -> None:
    assert len({next(new_seeds()) for _ in range(3)}) > 1
