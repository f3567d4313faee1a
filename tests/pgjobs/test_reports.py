"""Reports are understood across releases, and never taken for those of another job."""

from __future__ import annotations

import json

import pytest

from pgjobs import RESTORE, TRANSFER, UPGRADE, Goal, Phase, Report, Request, earlier_reports

JOB = "acid-upgrade-18-1/uid-2"


def test_a_request_does_not_show_its_arguments() -> None:
    assert "secret" not in repr(Request(kind=TRANSFER, arguments={"url": "postgresql://app:secret@source"}))


def test_a_report_has_the_keys_that_released_readers_need() -> None:
    check = Report(id=JOB, goal=Goal.CHECK, phase=Phase.DONE, message="passed", result={"wal": "01"})
    expected = {"operation": "acid-upgrade-18-1-first", "phase": "done", "message": "passed", "wal": "01"}
    assert earlier_reports.encode(RESTORE, check).items() >= expected.items()
    moved = Report(id="t", goal=Goal.SWITCH, phase=Phase.SWITCHED, result={"moved": {"shop": "shop"}})
    assert earlier_reports.encode(TRANSFER, moved).items() >= {"token": "t", "moved": {"shop": "shop"}}.items()
    for kind, report in ((RESTORE, check), (TRANSFER, moved)):
        assert earlier_reports.decode(json.dumps(earlier_reports.encode(kind, report))) == report


def test_the_reports_of_earlier_pods_are_read() -> None:
    upgrade = '{"operation": "a", "from": "17", "to": "18", "phase": "done", "message": "m", "wal": "01"}'
    assert earlier_reports.decode(upgrade) == Report(id="a", phase=Phase.DONE, message="m", result={"wal": "01"})
    transfer = '{"token": "t", "phase": "copy", "message": "m", "moved": null}'
    assert earlier_reports.decode(transfer) == Report(id="t", phase=Phase.COPY, message="m", result={"moved": None})


@pytest.mark.parametrize("text", ["", "[]", "7", "{}", "null", '{"id": "a", "phase": "of a later release"}'])
def test_an_invalid_annotation_is_no_report(text: str) -> None:
    assert earlier_reports.decode(text) is None


@pytest.mark.parametrize(
    ("reported", "goal", "about"),
    [
        (JOB, Goal.CHECK, {"check"}),
        (JOB, Goal.PAUSE, {"work"}),
        ("acid-upgrade-18-1/uid-1", Goal.PAUSE, set()),
        ("acid-upgrade-18-1:copy/uid-2", Goal.PREPARE, set()),
        ("acid-upgrade-18-1-first", None, {"check"}),
        ("acid-upgrade-18-1-first", Goal.CHECK, {"check"}),
        ("acid-upgrade-18-1", Goal.SWITCH, {"work"}),
        # An operator of an earlier version gave an operation that only checks its plain name.
        ("acid-upgrade-18-1", None, {"check", "work"}),
    ],
)
def test_a_report_belongs_to_one_job(reported: str, goal: Goal | None, about: set[str]) -> None:
    report = earlier_reports.decode(
        json.dumps(earlier_reports.encode(UPGRADE, Report(id=reported, goal=goal, phase=Phase.DONE)))
    )
    assert report is not None
    assert {part for part in ("check", "work") if earlier_reports.is_about(report, JOB, check=part == "check")} == about
