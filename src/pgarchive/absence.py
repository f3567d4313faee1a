"""Time ranges in which a history's data was set aside, and other data served the clients.

Pure. After an upgrade or a restore in place is rolled back, the previous data continues its WAL without a gap. A
recovery to a time in between would succeed, but without the writes of that time. So the archive records each absence.

The record is an object whose name has all values, so that one listing reads them, and copying a bucket keeps them.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

DIRECTORY = "absences"
TIME = "%Y%m%dT%H%M%S.%fZ"


@dataclass(frozen=True)
class Absence:
    """Applies to ``timeline`` and its descendants. ``start`` and ``end`` themselves can be restored."""

    timeline: int
    start: datetime
    end: datetime

    def __str__(self) -> str:
        start, end = (time.astimezone(UTC).strftime(TIME) for time in (self.start, self.end))
        return f"{self.timeline:08X}_{start}_{end}"


def parse(names: Iterable[str]) -> tuple[Absence, ...]:
    """Return the absences among these names, oldest first."""
    found = []
    for name in names:
        with contextlib.suppress(ValueError):
            timeline, *times = name.split("_")
            start, end = (datetime.strptime(time, TIME).replace(tzinfo=UTC) for time in times)
            found.append(Absence(int(timeline, 16), start, end))
    return tuple(sorted(found, key=lambda absence: absence.start))


def agreed(absences: Sequence[Absence]) -> list[Absence]:
    """Reduce overlapping records of one history to the time that they have in common, oldest first.

    Each member that kept the data writes a record. One that lagged or was down reports too long a time.
    """
    absences = [one for one in absences if one.start < one.end]
    found = {}
    for one in absences:
        overlapping = [other for other in absences if other.start < one.end and one.start < other.end]
        start, end = max(other.start for other in overlapping), min(other.end for other in overlapping)
        if start < end:
            found[start] = replace(one, start=start, end=end)
    return [found[start] for start in sorted(found)]
