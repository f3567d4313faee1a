"""Times and durations as Go writes them."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from pgherd.api.duration import format_duration

MINUTE = timedelta(minutes=1)


def rfc3339(seconds: float) -> str:
    """Seconds of the epoch → ``2026-05-04T10:00:00.123456Z``."""
    return go_time(datetime.fromtimestamp(seconds, UTC))


def go_time(timestamp: datetime) -> str:
    """Format an aware datetime like :func:`rfc3339`."""
    return timestamp.astimezone(UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")


def go_duration(value: timedelta) -> str:
    """From a minute on with all smaller units: ``30m0s``, ``1h0m0s``; below it as ``4s``."""
    if value < MINUTE:
        return format_duration(value)
    hours, minutes = divmod(value // MINUTE, 60)
    return (f"{hours}h" if hours else "") + f"{minutes}m{format_duration(value % MINUTE)}"
