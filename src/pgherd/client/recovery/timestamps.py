"""A moment that a person typed."""

from __future__ import annotations

from datetime import datetime, time, tzinfo
from zoneinfo import ZoneInfo

from pgherd.errors import PgherdError


def read_time(text: str, now: datetime | None = None) -> datetime:
    """A date with time, or a time of today, maybe with the name of a zone after it; without one it is that of ``now``,
    by default this machine's.

    Raises PgherdError when it is neither.
    """
    now = now or datetime.now()  # noqa: DTZ005 - with an offset, which counts for half of the year only
    clock, zone = _with_zone(text.strip(), now)
    try:
        today = now.astimezone(zone).date()
        moment = datetime.combine(today, time.fromisoformat(clock)) if ":" in clock[:3] else None
        moment = moment or datetime.fromisoformat(clock)
    except ValueError:
        cure = "write 14:05 or 2026-12-31T14:05, with +01:00, Z or Europe/Berlin"
        raise PgherdError(f"{text!r} is no time. Cure: {cure}") from None
    if moment.tzinfo:
        return moment
    return moment.replace(tzinfo=zone) if zone else moment.astimezone()


def _with_zone(text: str, now: datetime) -> tuple[str, tzinfo | None]:
    """(the rest, the zone that the last word names). A wrong name leaves a text that is no time."""
    clock, _, name = text.rpartition(" ")
    if clock and name[:1].isalpha():
        try:
            return clock, ZoneInfo(name)
        except (ValueError, OSError, KeyError):
            pass
    return text, now.tzinfo
