"""The answer of one member to ``pgherd slow``, built from its frames."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby

from msgspec import Struct, field

from pgdiagnosis.causes import Cause, Change
from pgdiagnosis.frames import Frame, State, Work, add, merged
from pgdiagnosis.incidents import Incident
from pgdiagnosis.plans import Plan
from pgdiagnosis.rules.memory import MemoryUse

MOST_POINTS = 240
STATEMENTS_SECONDS = 30
"""Period that the table of statements covers."""
NEAR = 120
"""A frame describes a point in time up to this many seconds away."""
LEAD_TIME = 600
"""Seconds before an incident in which a change may have caused it."""


class Point(Struct, frozen=True):
    """Average number of sessions by class of wait, in the ``seconds`` up to ``end``."""

    end: float
    seconds: float
    waits: dict[str, float]


class Figures(Struct, frozen=True):
    """A statement's average sessions, seconds per call, and calls per second."""

    sessions: float
    mean: float
    calls: float


class StatementRow(Struct, frozen=True):
    """A statement beside its usual figures, which are None if it is new."""

    text: str
    database: str
    application: str
    now: Figures
    usual: Figures | None
    plan: Plan | None = None


class Report(Struct, omit_defaults=True):
    """A member at the time ``at``, which is 0 if it has no samples of the requested time.

    ``incident`` is the one in progress then. ``series``, ``changes`` and ``incidents`` cover the requested period.
    """

    at: float = 0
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


def report(frames: Sequence[Frame], usual: Frame | None, incidents: Sequence[Incident], at: float) -> Report:
    """Describe the time ``at``. ``frames`` cover the period to show, oldest first."""
    changes = tuple(change for frame in frames for change in frame.changes)
    answer = Report(series=_series(frames), changes=changes, incidents=tuple(incidents))
    frame = nearest(frames, at)
    if frame is None:
        return answer
    answer.at, answer.load, answer.causes, answer.state = frame.end, frame.load, frame.causes, frame.state
    answer.usual_load = usual.load if usual else None
    during = (incident for incident in reversed(incidents) if incident.began < frame.end)
    answer.incident = next((one for one in during if one.ongoing or frame.start < one.until), None)
    recent = merged([one for one in frames if frame.end - STATEMENTS_SECONDS + 1 < one.end <= frame.end])
    rows = (_row(key, work, recent, usual, frame) for key, work in recent.statements.items() if work.text)
    answer.statements = tuple(sorted(rows, key=lambda row: -row.now.sessions))
    return answer


def nearest(frames: Sequence[Frame], at: float) -> Frame | None:
    """Return the frame that contains the time, or else the closest one that is :data:`NEAR`."""

    def distance(frame: Frame) -> float:
        return max(frame.start - at, at - frame.end)

    return min((frame for frame in frames if distance(frame) <= NEAR), key=distance, default=None)


def _row(key: str, work: Work, recent: Frame, usual: Frame | None, latest: Frame) -> StatementRow:
    before = _figures(usual, usual.statements[key]) if usual and key in usual.statements else None
    plan = latest.statements.get(key, work).plan
    known = usual.statements[key].application if usual and before else ""
    return StatementRow(
        work.text, work.database, work.application or known or work.client, _figures(recent, work), before, plan
    )


def _figures(frame: Frame, work: Work) -> Figures:
    return Figures(frame.weight(work), work.mean, frame.per_second(work.calls))


def _series(frames: Sequence[Frame]) -> tuple[Point, ...]:
    step = max(1.0, (frames[-1].end - frames[0].start) / MOST_POINTS) if frames else 1.0
    return tuple(_point(list(group)) for _, group in groupby(frames, lambda frame: frame.end // step))


def _point(frames: Sequence[Frame]) -> Point:
    total = Frame(frames[-1].end, samples=sum(frame.samples for frame in frames))
    for frame in frames:
        add(total.waits, frame.waits)
    return Point(total.end, total.end - frames[0].start, {wait: round(total.waiting(wait), 2) for wait in total.waits})
