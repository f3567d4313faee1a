"""Layout of the recovery timeline. Pure.

Positions are percentages of the width, so labels keep their size on every screen.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import pairwise

from pgherd.client.recovery.archive import ArchiveContent, Window
from pgherd.ui.clock import Clock

STEPS = tuple(
    timedelta(minutes=minutes)
    for minutes in (1, 5, 15, 30, 60, 180, 360, 720, 1440, 2880, 10080, 20160, 43200, 129600, 525600)
)
MOST_TICKS = 8
EDGE = 6.0
"""Percent of the width: a text whose middle is nearer to an end than this would be cut off there."""
MARGIN = 0.02
"""Margin at both ends, as a fraction of the time range."""
NOTHING = ArchiveContent((), ())


@dataclass(frozen=True)
class Mark:
    """A point, or with ``width`` a span. ``kind``: window, newest (with the members only), gap,
    backup, copy and copied (a window and a backup in the second store), chosen or tick."""

    x: float
    kind: str
    label: str
    width: float = 0.0

    @property
    def edge(self) -> str:
        """The end of the line at which the text has to stay inside: first, last, or empty."""
        return "first" if self.x < EDGE else "last" if self.x > 100 - EDGE else ""


@dataclass(frozen=True)
class Timeline:
    """``start`` and ``end`` are at 0 and 100 percent."""

    start: datetime
    end: datetime
    marks: tuple[Mark, ...]

    def of(self, kind: str) -> list[Mark]:
        return [mark for mark in self.marks if mark.kind == kind]


def timeline(
    content: ArchiveContent,
    possible: Sequence[Window],
    chosen: datetime | None,
    clock: Clock,
    copy: ArchiveContent = NOTHING,
) -> Timeline | None:
    """Lay out the timeline, or return None if nothing is restorable. ``possible`` includes unarchived WAL."""
    if not content.windows:
        return None
    edges = [edge for window in (*content.windows, *(copy.windows or ())) for edge in (window.start, window.end)]
    first, last = min(edges), max(clock.now, *edges)
    margin = max((last - first) * MARGIN, timedelta(seconds=30))
    start, end = first - margin, last + margin

    def place(target_time: datetime) -> float:
        return round(100 * ((target_time - start) / (end - start)), 2)

    def span(kind: str, begin: datetime, until: datetime) -> Mark:
        label = f"{clock.minute(begin)} to {clock.minute(until)}"
        return Mark(place(begin), kind, label, round(place(until) - place(begin), 2))

    marks = [span("window", window.start, window.end) for window in content.windows]
    if possible[-1].end > content.windows[-1].end:
        marks.append(span("newest", content.windows[-1].end, possible[-1].end))
    marks += [span("gap", *edges) for edges in gaps(content.windows)]
    marks += [span("copy", window.start, window.end) for window in copy.windows or ()]
    for kind, backups in (("backup", content.backups), ("copied", copy.backups)):
        times = (datetime.fromisoformat(backup["finished"]) for backup in backups)
        marks += [Mark(place(time), kind, f"base backup of {clock.minute(time)}") for time in times if time >= start]
    if chosen is not None and start <= chosen <= end:
        marks.append(Mark(place(chosen), "chosen", clock.second(chosen)))
    return Timeline(start, end, (*marks, *(Mark(place(at), "tick", label) for at, label in ticks(start, end, clock))))


def gaps(windows: Sequence[Window]) -> Iterable[tuple[datetime, datetime]]:
    """Between two windows WAL is missing, until the next base backup."""
    return [(previous.end, later.start) for previous, later in pairwise(windows) if previous.end < later.start]


def ticks(start: datetime, end: datetime, clock: Clock) -> Iterable[tuple[datetime, str]]:
    """Round times of the person's clock, at most :data:`MOST_TICKS`."""
    step = next((step for step in STEPS if (end - start) / step <= MOST_TICKS), STEPS[-1])
    midnight = clock.local(start).replace(hour=0, minute=0, second=0, microsecond=0)
    at = midnight + step * ((clock.local(start) - midnight) // step + 1)
    marks = []
    while at < end:
        marks.append((at, f"{at:%d %b}" if step >= timedelta(days=1) else f"{at:%H:%M}"))
        at += step
    return marks
