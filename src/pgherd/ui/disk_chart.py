"""The small chart of a volume's use, with its forecast. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from statistics import median

from pgdiagnosis import units
from pgdiagnosis.series import Space
from pgherd.client.views.figures import Trends
from pgherd.ui import plot
from pgherd.ui.clock import Clock
from pgherd.ui.plot import Layer
from pgherd.ui.small_charts import FIGURE, Axis, SmallChart, ends

HOUR, DAY = 3600, 86400
MIN_OBSERVED = 600
MAX_EXTRAPOLATION = 24
"""A forecast reaches at most this many times the observed period, as that of the condition DiskSpace does."""
ALARMING = 3 * DAY
AHEAD = 0.5
"""Length of the dashed line, as a fraction of the observed period."""


@dataclass(frozen=True)
class Forecast:
    """The ``growth`` in bytes per second, and the seconds until the volume is ``full``, if that can be told."""

    growth: float
    full: float | None = None


@dataclass(frozen=True)
class _Interval:
    end: float
    seconds: float


def forecast(space: Sequence[Space], full_at: float | None = None) -> Forecast | None:
    """Return None if there are too few samples. ``full_at`` is the member's own forecast, from the last hours.

    The growth is the median slope between all pairs of samples, so one import or deletion does not decide it.
    """
    last, found = space[-1], None
    observed, free = last.at - space[0].at, last.size - last.used
    if observed >= MIN_OBSERVED:
        growth = median((b.used - a.used) / (b.at - a.at) for a, b in combinations(space, 2) if b.at > a.at)
        fills = growth > 0 and free / growth <= MAX_EXTRAPOLATION * observed
        found = Forecast(growth, free / growth if fills else None)
    if full_at is not None and (found is None or found.full is None or last.at + found.full > full_at):
        seconds = max(60.0, full_at - last.at)
        return Forecast(free / seconds, seconds)
    return found


def disk(trends: Trends, clock: Clock) -> SmallChart:
    """Draw the use of the volume. On a shared disk, that would show other programs, so the databases are drawn."""
    space = trends.report.space
    if not space:
        return SmallChart("Disk", note="not recorded yet")
    last = space[-1]
    intervals = [_Interval(one.at, one.at - before.at) for before, one in zip((space[0], *space), space, strict=False)]
    if trends.is_shared:
        note = f"data; shared disk {units.percent(last.used / last.size)} full"
        return Axis(intervals, last.at, clock).line("Disk", note, [one.data or None for one in space], units.size)
    ahead = forecast(space, trends.full.timestamp() if trends.full else None)
    observed = last.at - space[0].at
    scale = plot.Scale(space[0].at, last.at + AHEAD * observed * bool(ahead), max(one.size for one in space))
    layers = [Layer(FIGURE, "used", [one.used for one in space])]
    wal = f"; WAL volume {units.percent(trends.wal_volume.used / 100)} full" if trends.wal_volume else ""
    chart = SmallChart(
        "Disk",
        units.size(last.used),
        f"of {units.size(last.size)}; {_outlook(ahead, observed)}{wal}",
        list(plot.stacked(intervals, layers, scale)),
        units.size(scale.top),
        ends(scale, clock),
        plot.readings(intervals, layers, scale, clock, units.size),
    )
    if ahead is None:
        return chart
    seconds = min(scale.end - last.at, ahead.full or scale.end)
    then = min(last.size, max(0, last.used + ahead.growth * seconds))
    line = f"M{scale.x(last.at)} {scale.y(last.used)}L{scale.x(last.at + seconds)} {scale.y(then)}"
    return replace(chart, forecast=line, is_alarming=ahead.full is not None and ahead.full <= ALARMING)


def _outlook(ahead: Forecast | None, observed: float) -> str:
    if ahead is None:
        return "no forecast yet"
    if ahead.full is not None:
        return f"full in about {units.duration(ahead.full)}"
    seconds, unit = (DAY, "a day") if observed >= DAY / 4 else (HOUR, "an hour")
    return f"grows {units.size(ahead.growth * seconds)} {unit}" if ahead.growth > 0 else "not growing"
