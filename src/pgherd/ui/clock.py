"""Times as the person reads them: in the zone of the browser, which it tells by a cookie; before that in UTC."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from pgherd.client.recovery.timestamps import read_time

COOKIE = "pgherd-zone"
_TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z")


@dataclass(frozen=True)
class Clock:
    """``now`` is in the person's zone, whose name is ``name``."""

    now: datetime
    name: str

    @property
    def zone(self) -> tzinfo:
        return self.now.tzinfo or UTC

    def local(self, moment: datetime) -> datetime:
        """The same moment as the person's clock showed it."""
        return moment.astimezone(self.zone)

    def minute(self, moment: datetime) -> str:
        """``17 Dec 14:05``, and the year where it is another one."""
        local = self.local(moment)
        return f"{local:%d %b %H:%M}" if local.year == self.now.year else f"{local:%d %b %Y %H:%M}"

    def second(self, moment: datetime) -> str:
        """``14:05:09``."""
        return f"{self.local(moment):%H:%M:%S}"

    def written(self, moment: datetime) -> str:
        """As one may type it again: ``2026-12-17 14:05:09``, with the offset where the hour comes twice."""
        local = self.local(moment)
        return f"{local:%Y-%m-%d %H:%M:%S}{f'{local:%z}' if self.comes_twice(moment) else ''}"

    def told(self, sentence: str) -> str:
        """A sentence of the operator, which writes times in UTC for everybody."""
        return _TIME.sub(lambda hit: self.minute(datetime.fromisoformat(hit[0])), sentence)

    def utc(self, moment: datetime) -> str:
        """For who compares with a log."""
        return f"{moment.astimezone(UTC):%d %b %H:%M:%S} UTC"

    def comes_twice(self, moment: datetime) -> bool:
        """Clocks are set back over this hour, so that its times are written the same for two moments."""
        local = self.local(moment)
        return local.replace(fold=0).utcoffset() != local.replace(fold=1).utcoffset()

    def read(self, text: str) -> datetime:
        """Of today when there is no date. Raises PgherdError when it is no time."""
        return read_time(text.strip(), self.now)

    def ago(self, moment: datetime) -> str:
        """``4 s ago``, ``12 min ago``, ``3 h ago``, ``5 days ago``."""
        return f"{span(self.now - moment)} ago"


def span(length: timedelta) -> str:
    """A length of time in one unit."""
    seconds = max(0, int(length.total_seconds()))
    for size, unit in ((86400, "days"), (3600, "h"), (60, "min")):
        if seconds >= 2 * size:
            return f"{seconds // size} {unit}"
    return f"{seconds} s"


def clock_of(zone: str) -> Clock:
    """Of a zone's name as browsers have it (``Europe/Berlin``); UTC for a name that nobody knows."""
    try:
        return Clock(datetime.now(ZoneInfo(zone)), zone) if zone else Clock(datetime.now(UTC), "UTC")
    except (ZoneInfoNotFoundError, ValueError, OSError):
        return Clock(datetime.now(UTC), "UTC")
