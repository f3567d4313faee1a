"""A schedule that keeps the nightly jobs out of the tests, so that no result depends on the time of day."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta


def in_half_a_day() -> str:
    """Return a daily cron schedule whose last and next runs are both about twelve hours away."""
    return f"0 {(datetime.now(UTC) + timedelta(hours=12)).hour} * * *"
