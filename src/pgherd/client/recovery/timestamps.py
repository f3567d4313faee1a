"""Parses a point in time entered by a user."""

from __future__ import annotations

from datetime import datetime, time, tzinfo
from typing import Literal
from zoneinfo import ZoneInfo

from pgherd.errors import PgherdError

RecoveryTime = datetime | Literal["latest"]
"""A point in time, or the end of the archive."""


def spelled(timestamp: RecoveryTime) -> str:
    """Return the value for a manifest."""
    return timestamp.isoformat() if isinstance(timestamp, datetime) else timestamp


def read_recovery_time(text: str) -> RecoveryTime:
    """Like :func:`read_time`, but also accept "latest"."""
    return "latest" if text == "latest" else read_time(text)


def read_time(text: str, now: datetime | None = None) -> datetime:
    """Parse a date and time, or a time of today, optionally followed by a zone name.

    The default zone is that of ``now``, or else the local one. Raises PgherdError for invalid input.
    """
    now = now or datetime.now()  # noqa: DTZ005 - a fixed offset would be wrong across daylight saving changes
    clock, zone = _with_zone(text.strip(), now)
    try:
        today = now.astimezone(zone).date()
        timestamp = datetime.combine(today, time.fromisoformat(clock)) if ":" in clock[:3] else None
        timestamp = timestamp or datetime.fromisoformat(clock)
    except ValueError:
        fix = "write 14:05 or 2026-12-31T14:05, with +01:00, Z or Europe/Berlin"
        raise PgherdError(f"{text!r} is not a valid time. To fix: {fix}") from None
    if timestamp.tzinfo:
        return timestamp
    return timestamp.replace(tzinfo=zone) if zone else timestamp.astimezone()


def _with_zone(text: str, now: datetime) -> tuple[str, tzinfo | None]:
    """Split off a trailing zone name. An unknown name stays in the text, which then fails to parse."""
    clock, _, name = text.rpartition(" ")
    if clock and name[:1].isalpha():
        try:
            return clock, ZoneInfo(name)
        except (ValueError, OSError, KeyError):
            pass
    return text, now.tzinfo
