"""Reports are never taken for those of another job."""

from __future__ import annotations

import json

import pytest

from pgjobs import TRANSFER, Goal, Phase, Report, Request

JOB = "acid-upgrade-18-1/uid-2"


def test_a_request_does_not_show_its_arguments() -> None:
    assert "secret" not in repr(Request(kind=TRANSFER, arguments={"url": "postgresql://app:secret@source"}))


def test_an_annotation_of_0_4_is_read() -> None:
    report = Report(id=JOB, goal=Goal.CHECK, phase=Phase.DONE, message="passed", result={"wal": "01"})
    fields = {"id": JOB, "phase": "done", "goal": "check", "message": "passed", "result": {"wal": "01"}, "at": ""}
    assert Report.parse(json.dumps({"wal": "01", "operation": "acid-upgrade-18-1-first", **fields})) == report


@pytest.mark.parametrize("text", ["", "[]", "7", "{}", "null", '{"id": "a", "phase": "of a later release"}'])
def test_an_invalid_annotation_is_no_report(text: str) -> None:
    assert Report.parse(text) is None


@pytest.mark.parametrize(
    ("reported", "goal", "about"),
    [
        (JOB, Goal.CHECK, {"check"}),
        (JOB, Goal.PAUSE, {"work"}),
        ("acid-upgrade-18-1/uid-1", Goal.PAUSE, set()),
        ("acid-upgrade-18-1:copy/uid-2", Goal.PREPARE, set()),
        ("acid-upgrade-18-1", Goal.SWITCH, set()),
    ],
)
def test_a_report_belongs_to_one_job(reported: str, goal: Goal, about: set[str]) -> None:
    report = Report(id=reported, goal=goal, phase=Phase.DONE)
    assert {part for part in ("check", "work") if report.is_about(JOB, check=part == "check")} == about
