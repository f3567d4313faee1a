"""The answer of one member to ``pgherd slow``, built from its frames."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from pgdiagnosis.causes import Cause, Change
from pgdiagnosis.frames import Frame, State, Work, merged
from pgdiagnosis.incidents import Incident
from pgdiagnosis.own_statements import SUPERUSER, is_own
from pgdiagnosis.plans import Plan
from pgdiagnosis.rules.memory import MemoryUse
from pgdiagnosis.series import Band, Group, Point, Space, bands, grouped, point, space
from pgdiagnosis.statement_history import Figures, StatementHistory, figures, history
from pgdiagnosis.units import average
from pgjobs.values import UnixTime

__all__ = [
    "LEAD_TIME", "NEAR", "Figures", "Report", "StatementRow", "nearest", "report", "statement_report", "trends",
]  # fmt: skip

SMALL_CHART = 60
"""Points of a chart that shows only a trend."""
OWN = "pgherd and Patroni"
"""Name of the band with all their statements."""
BAND_TEXT = 200
STATEMENTS_SECONDS = 30
"""Period that the table of statements covers."""
NEAR = 120
"""A frame describes a point in time up to this many seconds away."""
LEAD_TIME = 600
"""Seconds before an incident in which a change may have caused it."""


class StatementRow(Struct, frozen=True):
    """A statement beside its usual figures, which are None if it is new. Older images report no ``key``."""

    text: str
    database: str
    application: str
    now: Figures
    usual: Figures | None
    plan: Plan | None = None
    key: str = ""


class Report(Struct, omit_defaults=True):
    """A member at the time ``at``, which is 0 if it has no samples of the requested time.

    ``incident`` is the one in progress then. ``series``, ``changes`` and ``incidents`` cover the requested period.
    ``splits`` divide the load of the series by ``statement``, ``role`` and ``application``; older images report none.
    ``own_statements`` are those of pgherd's programs. ``statement`` and ``space`` are present only on request.
    """

    at: UnixTime = 0
    load: float = 0
    usual_load: float | None = None
    causes: tuple[Cause, ...] = ()
    incident: Incident | None = None
    statements: tuple[StatementRow, ...] = ()
    state: State = field(default_factory=State)
    crowding: tuple[MemoryUse, ...] = ()
    series: tuple[Point, ...] = ()
    changes: tuple[Change, ...] = ()
    incidents: tuple[Incident, ...] = ()
    splits: dict[str, tuple[Band, ...]] = {}
    own_statements: tuple[StatementRow, ...] = ()
    statement: StatementHistory | None = None
    space: tuple[Space, ...] = ()

    def describe_load(self) -> str:
        """Compare the load with the usual one, in sentences."""
        waiting = self.state.pool.waiting
        pooler = f"Clients waiting in the pooler: {max(1, round(waiting)):,}. " if waiting else ""
        usually = "" if self.usual_load is None else f", usually {average(self.usual_load)}"
        return f"{pooler}Busy or waiting sessions: {average(self.load)} on average{usually}."


def report(
    frames: Sequence[Frame], usual: Frame | None, incidents: Sequence[Incident], at: float, superuser: str = SUPERUSER
) -> Report:
    """Describe the time ``at``. ``frames`` cover the period to show, oldest first."""
    changes = tuple(change for frame in frames for change in frame.changes)
    groups = grouped(frames)
    answer = Report(series=tuple(map(point, groups)), changes=changes, incidents=tuple(incidents))
    answer.splits = _splits(groups, superuser)
    frame = nearest(frames, at)
    if frame is None:
        return answer
    answer.at, answer.load, answer.causes, answer.state = frame.end, frame.load, frame.causes, frame.state
    answer.usual_load = usual.load if usual else None
    during = (incident for incident in reversed(incidents) if incident.began < frame.end)
    answer.incident = next((one for one in during if one.ongoing or frame.start < one.until), None)
    recent = merged(_recent(frames, frame))
    unsorted = (_row(key, work, recent, usual, frame) for key, work in recent.statements.items() if work.text)
    rows = sorted(unsorted, key=lambda row: -row.now.sessions)
    blamed = {cause.statement for cause in frame.causes}
    own = {row.key for row in rows if row.text not in blamed and is_own(row.text, row.application, superuser)}
    answer.statements = tuple(row for row in rows if row.key not in own)
    answer.own_statements = tuple(row for row in rows if row.key in own)
    return answer


def statement_report(key: str, frames: Sequence[Frame], usual: Frame | None, at: float) -> Report:
    """Describe one statement at the time closest to ``at`` at which it ran. It is absent if no frame has it."""
    answer, present = Report(at=frames[-1].end if frames else 0), [one for one in frames if key in one.statements]
    if present:
        frame = nearest(present, at) or min(present, key=lambda one: abs(one.end - at))
        answer.statement = history(key, grouped(frames, 2 * SMALL_CHART), _recent(frames, frame), usual)
        answer.causes = tuple(cause for cause in frame.causes if cause.statement == answer.statement.text)
    return answer


def trends(frames: Sequence[Frame], hours: Sequence[Frame]) -> Report:
    """Return only a coarse series of ``frames``, and the use of the volume since the first of the earlier ``hours``."""
    if not frames:
        return Report()
    earlier = [hour for hour in hours if hour.end < frames[0].end]
    last, series = frames[-1], tuple(map(point, grouped(frames, SMALL_CHART)))
    return Report(last.end, last.load, state=last.state, series=series, space=space([*earlier, *frames], SMALL_CHART))


def nearest(frames: Sequence[Frame], at: float) -> Frame | None:
    """Return the frame that contains the time, or else the closest one that is :data:`NEAR`."""

    def distance(frame: Frame) -> float:
        return max(frame.start - at, at - frame.end)

    return min((frame for frame in frames if distance(frame) <= NEAR), key=distance, default=None)


def _recent(frames: Sequence[Frame], last: Frame) -> list[Frame]:
    return [frame for frame in frames if last.end - STATEMENTS_SECONDS + 1 < frame.end <= last.end]


def _row(key: str, work: Work, recent: Frame, usual: Frame | None, latest: Frame) -> StatementRow:
    before = figures(usual, usual.statements[key]) if usual and key in usual.statements else None
    plan = latest.statements.get(key, work).plan
    known = usual.statements[key].application if usual and before else ""
    client = work.application or known or work.client
    return StatementRow(work.text, work.database, client, figures(recent, work), before, plan, key)


def _splits(groups: Sequence[Group], superuser: str) -> dict[str, tuple[Band, ...]]:
    frames = (frame for group in groups for frame in group)
    sampled = {key: work for frame in frames for key, work in frame.statements.items() if work.busy or work.blocked}
    own = {key for key, work in sampled.items() if is_own(work.text, work.client, superuser)}

    def by_statement(frame: Frame) -> dict[str, float]:
        samples = {key: work.busy + work.blocked for key, work in frame.statements.items()}
        return {OWN: sum(samples.pop(key) for key in own & samples.keys()), **samples}

    statements = tuple(
        band if band.name == OWN else replace(band, name=sampled[band.name].text[:BAND_TEXT], key=band.name)
        for band in bands(groups, by_statement)
    )
    return {
        "statement": statements,
        "role": bands(groups, lambda frame: frame.roles),
        "application": bands(groups, lambda frame: frame.applications),
    }
