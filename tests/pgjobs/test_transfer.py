"""The facts of a transfer are fields. Only those of pods of earlier versions come from sentences."""

from __future__ import annotations

from pgjobs import Phase, Report, earlier_reports
from pgjobs.transfer import TransferRequest
from pgjobs.transfer_progress import ProgressRequest


def test_a_request_shows_no_password() -> None:
    for struct in (TransferRequest, ProgressRequest):
        request = struct(id="a", url="postgresql://app:hidden@source", logins=(("db", "app", "hidden", "shop"),))
        assert "hidden" not in f"{request} {request!r}"


def test_only_an_earlier_report_is_parsed() -> None:
    message = "this cluster takes the writes; there is no way back: the slot is lost"
    for result, reason in (({}, "the slot is lost"), ({"no_way_back": ""}, "")):
        report = Report(id="a", phase=Phase.SWITCHED, message=message, result=result)
        assert earlier_reports.transfer_result(report).no_way_back == reason


def test_only_a_released_check_is_parsed() -> None:
    answer = {"obstacles": [], "notes": ["these databases are not moved: a, b"]}
    assert earlier_reports.check_result(answer).staying == ["a", "b"]
    assert earlier_reports.check_result({**answer, "staying": ["a, b"]}).staying == ["a, b"]
