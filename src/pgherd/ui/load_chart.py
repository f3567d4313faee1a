"""Geometry of the chart of busy and waiting sessions. Pure. All coordinates are percentages of the plot."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from pgdiagnosis.report import Point, Report
from pgdiagnosis.sessions import Wait
from pgherd.ui.clock import Clock

LEGEND: Mapping[Wait, str] = {
    Wait.CPU: "on or waiting for a CPU",
    Wait.DISK: "disk",
    Wait.COMMIT: "committing",
    Wait.STANDBY: "synchronous standby",
    Wait.CLIENT: "client",
    Wait.OTHER: "other waits",
    Wait.LOCK: "lock",
}
GAP = 30
"""Seconds without samples from which the areas are interrupted."""
LABEL_DISTANCE = 30
"""Minimum distance between the labels of two changes."""
_TICK_STEPS = (60, 120, 300, 600, 1800, 3600, 4 * 3600)


@dataclass(frozen=True)
class Area:
    wait: Wait
    label: str
    path: str


@dataclass(frozen=True)
class Mark:
    """A position on one axis. ``title`` is a tooltip. ``is_cause`` marks the change behind a cause."""

    place: float
    label: str = ""
    title: str = ""
    is_cause: bool = False


@dataclass(frozen=True)
class LoadChart:
    """``start`` and ``end`` are Unix timestamps. ``incidents`` are (left edge, width, title)."""

    start: float
    end: float
    areas: Sequence[Area]
    levels: Sequence[Mark]
    ticks: Sequence[Mark]
    changes: Sequence[Mark]
    incidents: Sequence[tuple[float, float, str]]
    cpus: Mark | None
    selected: float


@dataclass(frozen=True)
class _Scale:
    start: float
    end: float
    top: float

    def x(self, at: float) -> float:
        return round(min(100.0, max(0.0, 100 * (at - self.start) / (self.end - self.start))), 2)

    def y(self, sessions: float) -> float:
        return round(100 - 100 * sessions / self.top, 2)


def draw(report: Report, clock: Clock) -> LoadChart | None:
    """Lay out the report's series. Returns None if it has too few points."""
    if len(report.series) < 2:
        return None
    cpus = report.state.cpu_limit or report.state.cpus
    highest = max(sum(point.waits.values()) for point in report.series)
    step = next(size * 10**power for power in range(6) for size in (1, 2, 5) if 3 * size * 10**power >= highest)
    first = report.series[0]
    scale = _Scale(first.end - first.seconds, report.series[-1].end, max(highest, step) * 1.1)
    levels = [Mark(scale.y(level), str(level)) for level in range(0, int(scale.top) + 1, step)]
    spans = ((scale.x(one.began), scale.x(one.until), one.title) for one in report.incidents)
    return LoadChart(
        scale.start,
        scale.end,
        list(_areas(report.series, scale)),
        levels,
        list(_ticks(scale, clock)),
        _changes(report, scale, clock),
        [(left, round(max(0.3, right - left), 2), title) for left, right, title in spans],
        Mark(scale.y(cpus), f"{cpus:g} CPU{'' if cpus == 1 else 's'}") if 0 < cpus < scale.top else None,
        scale.x(report.at),
    )


def _areas(series: Sequence[Point], scale: _Scale) -> Iterator[Area]:
    below: list[Wait] = []
    for wait, label in LEGEND.items():
        if any(point.waits.get(wait) for point in series):
            outlines = (
                [*_edge(run, [*below, wait], scale), *reversed(_edge(run, below, scale))] for run in _runs(series)
            )
            yield Area(wait, label, "".join(f"M{'L'.join(outline)}Z" for outline in outlines))
        below.append(wait)


def _runs(series: Sequence[Point]) -> list[list[Point]]:
    """Split the series where samples are missing."""
    runs: list[list[Point]] = []
    for point in series:
        if not runs or point.end - point.seconds - runs[-1][-1].end > GAP:
            runs.append([])
        runs[-1].append(point)
    return runs


def _edge(run: Sequence[Point], waits: Sequence[Wait], scale: _Scale) -> list[str]:
    """Return the corners of the line on top of these waits. It passes through the middle of each point."""
    corners = [
        (run[0].end - run[0].seconds, run[0]),
        *((p.end - p.seconds / 2, p) for p in run),
        (run[-1].end, run[-1]),
    ]
    return [f"{scale.x(at)} {scale.y(sum(point.waits.get(wait, 0) for wait in waits))}" for at, point in corners]


def _ticks(scale: _Scale, clock: Clock) -> Iterator[Mark]:
    step = next((step for step in _TICK_STEPS if (scale.end - scale.start) / step <= 7), _TICK_STEPS[-1])
    for at in range(int(scale.start // step + 1) * step, int(scale.end), step):
        if 3 < scale.x(at) < 97:
            yield Mark(scale.x(at), _time(at, clock)[:5])


def _changes(report: Report, scale: _Scale, clock: Clock) -> list[Mark]:
    """Mark every change. Labels go to the causes first, and then to the latest changes that have room."""
    causes = {cause.change for cause in report.causes}
    marks: list[Mark] = []
    for change in sorted({*report.changes, *filter(None, causes)}, key=lambda one: (one not in causes, -one.at))[:40]:
        if change.at >= scale.start:
            x, time = scale.x(change.at), _time(change.at, clock)
            has_room = all(abs(x - mark.place) >= LABEL_DISTANCE for mark in marks if mark.label)
            marks.append(
                Mark(x, f"{time} {change.label}" if has_room else "", f"{time} {change.what}", change in causes)
            )
    return marks[::-1]


def _time(at: float, clock: Clock) -> str:
    return clock.second(datetime.fromtimestamp(at, UTC))
