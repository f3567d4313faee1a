"""Typed arguments and results travel with the JSON keys that earlier versions read and write."""

from __future__ import annotations

import msgspec
import pytest

from pgjobs import RESTORE, InvalidArguments, Phase, Report, Request
from pgjobs.cutover import CutoverResult, NameDataArguments, RestoreArguments, UpgradeArguments
from pgjobs.migration import GuardArguments, MigrationSettings
from pgjobs.queries import ArchiveArguments, LogArguments, SamplesArguments

RELEASED = [
    (UpgradeArguments, {"version": "18", "members": 2, "logical": True, "rollback": False}),
    (RestoreArguments, {"time": "latest", "version": "18", "members": 2, "backup": "base_1", "no_server": True}),
    (NameDataArguments, {"identifier": "7"}),
    (MigrationSettings, {"database": "shop", "role": "", "max_wait": 1.0, "timeout": 600.0}),
    (GuardArguments, {"message": "failed", "replicas": {}, "succeeded": False}),
    (LogArguments, {"lines": 200}),
    (ArchiveArguments, {"deleted": True}),
    # Pods of earlier versions decide by which keys are present.
    (SamplesArguments, {}),
    (SamplesArguments, {"seconds": 0, "at": 0, "statement": ""}),
    (SamplesArguments, {"seconds": 60, "trends": True}),
]


@pytest.mark.parametrize(("struct", "sent"), RELEASED)
def test_arguments_keep_their_released_form(struct: type[msgspec.Struct], sent: dict[str, object]) -> None:
    received = Request(kind="any", arguments={**sent, "of a later release": 1}).arguments_as(struct)
    assert Request.of("any", received).arguments == sent


def test_an_invalid_argument_is_named_without_its_value() -> None:
    request = Request(kind=RESTORE, arguments={"time": "latest", "members": "secret"})
    with pytest.raises(InvalidArguments, match=r"arguments of restore .*\bmembers\b") as raised:
        request.arguments_as(RestoreArguments)
    assert "secret" not in str(raised.value)


def test_an_unreadable_field_does_not_hide_the_rest_of_a_result() -> None:
    report = Report(id="job", phase=Phase.DONE, result={"wal": "01", "progress": [], "of a later release": 1})
    assert report.result_as(CutoverResult) == CutoverResult(wal="01")
