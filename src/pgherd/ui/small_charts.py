"""Small charts of one figure each, for Overview, Performance and a statement. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from pgdiagnosis import units
from pgdiagnosis.report import Report
from pgdiagnosis.statement_history import StatementHistory
from pgherd.ui import plot
from pgherd.ui.clock import Clock
from pgherd.ui.load_chart import by_wait
from pgherd.ui.plot import Area, Interval, Layer

UNKNOWN = "\N{EN DASH}"
FIGURE = "figure"
"""Color of a chart's only layer."""


@dataclass(frozen=True)
class SmallChart:
    """``value`` and ``note`` describe the selected time. ``top`` labels the upper edge, and ``times`` the two ends.

    ``forecast`` is the path of a dashed line. A chart without ``areas`` has no data, and its ``note`` says why.
    """

    title: str
    value: str = UNKNOWN
    note: str = ""
    areas: Sequence[Area] = ()
    top: str = ""
    times: tuple[str, str] = ("", "")
    readings: Mapping[str, object] = field(default_factory=dict)
    forecast: str = ""
    is_alarming: bool = False


@dataclass(frozen=True)
class Axis:
    """The ``intervals`` that several charts share, and the selected time ``at``."""

    intervals: Sequence[Interval]
    at: float
    clock: Clock

    def chart(
        self, title: str, note: str, layers: Sequence[Layer], form: Callable[[float], str], top: float = 0
    ) -> SmallChart:
        """Stack the layers. ``top`` is the least value at the upper edge."""
        if all(value is None for layer in layers for value in layer.values):
            return SmallChart(title, note="not recorded in this period")
        highest = max(top, plot.highest(layers))
        scale = plot.scale_of(self.intervals, plot.rounded_up(highest, _unit(highest) if form is units.size else 1))
        index = min(range(len(self.intervals)), key=self._distance)
        present = [value for layer in layers if (value := layer.values[index]) is not None]
        return SmallChart(
            title,
            form(sum(present)) if present else UNKNOWN,
            note,
            list(plot.stacked(self.intervals, layers, scale)),
            form(scale.top),
            ends(scale, self.clock),
            plot.readings(self.intervals, layers, scale, self.clock, form),
        )

    def line(self, title: str, note: str, values: plot.Values, form: Callable[[float], str]) -> SmallChart:
        return self.chart(title, note, [Layer(FIGURE, title, values)], form)

    def _distance(self, index: int) -> float:
        one = self.intervals[index]
        return max(one.end - one.seconds - self.at + 0.5, self.at - one.end)


def ends(scale: plot.Scale, clock: Clock) -> tuple[str, str]:
    """Label the two ends of the time axis."""
    start, end = (datetime.fromtimestamp(at, UTC) for at in (scale.start, scale.end))
    if scale.end - scale.start < 12 * 3600:
        return clock.second(start)[:5], clock.second(end)[:5]
    form = "%a %H:%M" if scale.end - scale.start < 3 * 86400 else "%d %b"
    return clock.local(start).strftime(form), clock.local(end).strftime(form)


def load(report: Report, clock: Clock) -> SmallChart:
    layers = by_wait(report.series) or [Layer("wait-cpu", "sessions", [0] * len(report.series))]
    note = "busy or waiting, with pooler" if any(point.pool for point in report.series) else "sessions busy or waiting"
    return Axis(report.series, report.at, clock).chart("Load", note, layers, units.number, top=1)


def transactions(report: Report, clock: Clock) -> SmallChart:
    values = [point.transactions for point in report.series]
    return Axis(report.series, report.at, clock).line("Transactions", "per second", values, units.number)


def connections(report: Report, clock: Clock) -> SmallChart:
    note = f"of {report.state.connection_limit} allowed" if report.state.connection_limit else ""
    values = [point.connections for point in report.series]
    return Axis(report.series, report.at, clock).line("Connections", note, values, units.number)


def of_performance(report: Report, clock: Clock) -> list[SmallChart]:
    """Return the charts below the load. There are none if the series has too few points."""
    if len(report.series) < 2:
        return []
    axis, cpus = Axis(report.series, report.at, clock), report.state.cpu_limit or report.state.cpus
    cpu, wal = [point.cpu for point in report.series], [point.wal for point in report.series]
    return [
        transactions(report, clock),
        connections(report, clock),
        axis.line("CPU", f"of {cpus:g}, used by sessions", cpu, units.number),
        axis.line("WAL", "written to disk per second", wal, units.size),
    ]


def of_statement(statement: StatementHistory, clock: Clock) -> list[SmallChart]:
    """Return the history of a statement. Its rates are 0 where it was not recorded, and its costs are unknown."""
    if len(statement.series) < 2:
        return []
    axis = Axis(statement.series, statement.at, clock)

    def chart(title: str, note: str, name: str, form: Callable[[float], str], absent: float | None) -> SmallChart:
        values = [getattr(point.figures, name) if point.figures else absent for point in statement.series]
        now = getattr(statement.now, name)
        return replace(axis.line(title, note, values, form), value=UNKNOWN if now is None else form(now))

    return [
        chart("Sessions", "busy or waiting", "sessions", units.number, 0),
        chart("Calls", "per second", "calls", units.number, 0),
        chart("Time", "per call", "mean", units.duration, None),
        chart("Blocks", "per call", "blocks", units.number, None),
    ]


def _unit(size: float) -> float:
    """Return the largest binary unit that fits into these bytes."""
    return float(1024 ** max(0, (int(size).bit_length() - 1) // 10))
