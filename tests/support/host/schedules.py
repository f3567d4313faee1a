"""Keeps the nightly jobs and midnight out of the tests, so that no result depends on the time of day."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from tests.support.host.polling import eventually


def in_half_a_day() -> str:
    """Return a daily cron schedule whose last and next runs are both about twelve hours away."""
    return f"0 {(datetime.now(UTC) + timedelta(hours=12)).hour} * * *"


def lasting_today() -> str:
    """Return today's date in UTC. If the day has less than two minutes left, wait for the next one."""
    day = (datetime.now(UTC) + timedelta(minutes=2)).date()
    eventually(lambda: datetime.now(UTC).date() >= day, "midnight has passed")
    return day.isoformat()
