"""The operator submits a silent job again, and reads only the report of its own job. It is noon (``NOW``)."""

from __future__ import annotations

import json

import pytest

from tests.pgherd.plan.upgrades import NAME, START, begun, steps
from tests.pgherd.plan.worlds import LEADER, REPLICA, One

JOB = f"{NAME}/uid-of-{NAME}"


def reports(member: One, phase: str, at: str, job: str = JOB, goal: str = "pause") -> One:
    report = {"id": job, "goal": goal, "phase": phase, "message": "reported", "at": f"2026-03-02T{at}Z"}
    return member.but(annotations={"pgherd.io/upgrade": json.dumps(report)})


@pytest.mark.parametrize(("at", "is_submitted"), [("11:59:30", False), ("11:59:00", True)])
def test_a_silent_job_is_submitted_again(at: str, is_submitted: bool) -> None:
    made = steps([reports(LEADER, "check", at), REPLICA], begun("check", since="11:40:00"))
    assert (START in made) is is_submitted


def test_the_stored_failure_of_an_earlier_operation_with_this_name_is_ignored() -> None:
    earlier = reports(LEADER, "failed", "11:00:00", f"{NAME}/another-uid")
    assert steps([earlier, REPLICA], begun("check", since="11:59:00"))[-1] == START
    assert "Failed" in steps([reports(LEADER, "failed", "11:59:30"), REPLICA], begun("check", since="11:59:00"))[-1]


def test_the_report_of_a_check_does_not_end_the_upgrade() -> None:
    checked = reports(LEADER, "done", "11:58:00", goal="check")
    assert steps([checked, REPLICA], begun("check", since="11:59:00"))[-1] == START
