"""Formats times in the browser's time zone, which a cookie provides. The default is UTC."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from pgdiagnosis.units import whole_duration
from pgherd.client.recovery.timestamps import RecoveryTime, read_time
from pgherd.errors import PgherdError

COOKIE = "pgherd-zone"
_TIME = re.compile(r"(?<!=)(?<!--at )\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|\+00:00)")
"""A timestamp, unless it is part of a command that the user is to copy."""
_SHOWN = re.compile(r"(\d\d? [A-Za-z]{3})( \d{4})? (\d\d:.*)")
YEARS = range(1971, 9000)
"""Earlier and later times could overflow when they are shifted or converted."""


@dataclass(frozen=True)
class Clock:
    """``now`` is in the person's zone, whose name is ``name``."""

    now: datetime
    name: str

    @property
    def zone(self) -> tzinfo:
        return self.now.tzinfo or UTC

    def local(self, timestamp: datetime) -> datetime:
        """Convert to the user's time zone."""
        return timestamp.astimezone(self.zone)

    def minute(self, timestamp: datetime) -> str:
        """Format as ``17 Dec 14:05``, with the year unless it is the current one."""
        local = self.local(timestamp)
        return f"{local:%d %b %H:%M}" if local.year == self.now.year else f"{local:%d %b %Y %H:%M}"

    def second(self, timestamp: datetime) -> str:
        """``14:05:09``."""
        return f"{self.local(timestamp):%H:%M:%S}"

    def written(self, timestamp: datetime, *, exact: bool = False) -> str:
        """Format for input, as ``2026-12-17 14:05:09``, with the offset if the time is ambiguous."""
        local = self.local(timestamp)
        fraction = f".{local:%f}".rstrip("0.") if exact else ""
        return f"{local:%Y-%m-%d %H:%M:%S}{fraction}{f'{local:%z}' if self.is_ambiguous(timestamp) else ''}"

    def localize(self, sentence: str) -> str:
        """Convert the UTC timestamps in an operator message to the user's time zone."""
        return _TIME.sub(self._localized, sentence)

    def _localized(self, hit: re.Match[str]) -> str:
        try:
            timestamp = datetime.fromisoformat(hit[0])
            return self.minute(timestamp) + (f":{timestamp:%S}" if timestamp.second else "")
        except (ValueError, OverflowError):
            return hit[0]  # a user's text that only looks like a time

    def utc(self, timestamp: datetime) -> str:
        """Format in UTC, for comparison with logs."""
        return f"{timestamp.astimezone(UTC):%d %b %H:%M:%S} UTC"

    def is_ambiguous(self, timestamp: datetime) -> bool:
        """True if the local time is ambiguous because the clocks go back."""
        local = self.local(timestamp)
        return local.replace(fold=0).utcoffset() != local.replace(fold=1).utcoffset()

    def read(self, text: str) -> datetime:
        """Parse a time, also in the forms that pages show. The date defaults to today. Raises PgherdError."""
        if shown := _SHOWN.fullmatch(text := text.strip()):
            with suppress(ValueError):
                day = datetime.strptime(f"{shown[1]} {shown[2] or self.now.year} Z", "%d %b %Y %z")
                text = f"{day:%Y-%m-%d} {shown[3]}"
        timestamp = read_time(text, self.now)
        if timestamp.year not in YEARS:
            raise PgherdError(f"the time {text!r} is out of range. To fix: check its year")
        return timestamp

    def read_target(self, text: str) -> RecoveryTime:
        """Like :meth:`read`, but also accept "latest"."""
        return "latest" if text.strip() == "latest" else self.read(text)

    def ago(self, timestamp: datetime) -> str:
        """``4 s ago``, ``12 min ago``, ``3 h ago``, ``5 days ago``."""
        return f"{span(self.now - timestamp)} ago"


def span(length: timedelta) -> str:
    """Format a length of time, rounded down to seconds."""
    return whole_duration(int(length.total_seconds()))


def clock_of(zone: str) -> Clock:
    """Return the clock for a zone such as ``Europe/Berlin``, or for UTC if the zone is unknown."""
    try:
        return Clock(datetime.now(ZoneInfo(zone)), zone) if zone else Clock(datetime.now(UTC), "UTC")
    except (ZoneInfoNotFoundError, ValueError, OSError):
        return Clock(datetime.now(UTC), "UTC")
