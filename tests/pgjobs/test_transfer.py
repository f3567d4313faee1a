"""The requests of a transfer hide their passwords."""

from __future__ import annotations

from pgjobs.transfer import TransferRequest
from pgjobs.transfer_progress import ProgressRequest


def test_a_request_shows_no_password() -> None:
    for struct in (TransferRequest, ProgressRequest):
        request = struct(id="a", url="postgresql://app:hidden@source", logins=(("db", "app", "hidden", "shop"),))
        assert "hidden" not in f"{request} {request!r}"
