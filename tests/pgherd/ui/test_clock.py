"""Times in the user's time zone, including the repeated and the skipped hour of daylight saving."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from pgherd.errors import PgherdError
from pgherd.ui.clock import Clock, clock_of

BERLIN = Clock(datetime(2026, 10, 25, 12, tzinfo=ZoneInfo("Europe/Berlin")), "Europe/Berlin")
BACK = datetime(2026, 10, 25, 1, tzinfo=UTC)
"""Clocks in Berlin go from three to two."""


def test_a_displayed_time_can_be_typed_again() -> None:
    for minutes in range(-120, 121, 20):
        timestamp = BACK + timedelta(minutes=minutes)
        assert BERLIN.read(BERLIN.written(timestamp)) == timestamp, timestamp


def test_the_repeated_hour_is_unambiguous() -> None:
    first, second = BACK - timedelta(minutes=30), BACK + timedelta(minutes=30)
    assert BERLIN.written(first)[:19] == BERLIN.written(second)[:19] == "2026-10-25 02:30:00"
    assert BERLIN.is_ambiguous(first)
    assert BERLIN.is_ambiguous(second)
    assert not BERLIN.is_ambiguous(BACK + timedelta(hours=2))


def test_zones_have_the_names_that_browsers_send() -> None:
    for name in ("Asia/Calcutta", "Europe/Kiev", "America/Argentina/Buenos_Aires"):
        assert clock_of(name).name == name
    assert clock_of("../../etc/passwd").name == "UTC"
    with pytest.raises(PgherdError):
        BERLIN.read("soon")


def test_an_impossible_time_in_a_users_text_stays_as_it_is() -> None:
    assert clock_of("").localize("set note to 2026-13-45T00:00:00Z") == "set note to 2026-13-45T00:00:00Z"


def test_each_form_that_a_page_shows_can_be_typed() -> None:
    timestamp = BACK + timedelta(days=2, seconds=7)
    for shown in (BERLIN.utc(timestamp), BERLIN.localize(timestamp.isoformat())):
        assert BERLIN.read(shown) == timestamp, shown
    earlier = timestamp.replace(year=2025, microsecond=250_000)
    assert BERLIN.read(BERLIN.written(earlier, exact=True)) == earlier
    assert BERLIN.read(BERLIN.minute(earlier)) == earlier.replace(second=0, microsecond=0)


@pytest.mark.parametrize("text", ["0001-01-01 00:00:00", "9999-12-31 23:59:59"])
def test_a_time_at_the_end_of_the_calendar_is_refused(text: str) -> None:
    with pytest.raises(PgherdError, match="out of range"):
        BERLIN.read(text)


def test_a_time_in_a_command_stays_as_it_is() -> None:
    for cure in ("kubectl annotate postgresql a reviewed=2026-12-01T10:00:07Z", "restore a --at 2026-12-01T10:00:07Z"):
        assert (
            BERLIN.localize(f"since 2026-12-01T10:00:07Z. To fix: {cure}") == f"since 01 Dec 11:00:07. To fix: {cure}"
        )
