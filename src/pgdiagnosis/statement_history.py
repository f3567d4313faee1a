"""The figures of a statement, and how they and its plan have changed."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from pgdiagnosis.frames import Frame, Work
from pgdiagnosis.plans import Plan
from pgdiagnosis.series import Group
from pgjobs.values import UnixTime


class Figures(Struct, frozen=True, omit_defaults=True):
    """A statement's average sessions, seconds per call, and calls per second.

    The other figures are per call, with the units of :class:`~pgdiagnosis.frames.Work`. They are None if no call has
    finished, or if the pod's image does not record them.
    """

    sessions: float
    mean: float
    calls: float
    rows: float | None = None
    blocks: float | None = None
    read: float | None = None
    temporary: float | None = None
    wal: float | None = None


class StatementPoint(Struct, frozen=True):
    """The ``seconds`` up to ``end``. ``figures`` is None if the statement was not among the heaviest then."""

    end: UnixTime
    seconds: float
    figures: Figures | None


class StatementHistory(Struct, frozen=True, omit_defaults=True):
    """One statement. ``now`` are its figures at the time ``at``: the requested one, or the closest at which it ran.

    ``earlier_plan`` is the last one that differed from ``plan``, which is known since ``planned_since``. ``events`` are
    its average sessions by wait event, where the empty name stands for the CPU.
    """

    text: str
    database: str
    client: str
    role: str
    at: UnixTime
    now: Figures
    usual: Figures | None = None
    plan: Plan | None = None
    planned_since: UnixTime = 0
    earlier_plan: Plan | None = None
    events: dict[str, float] = {}
    series: tuple[StatementPoint, ...] = ()


def figures(frame: Frame, work: Work) -> Figures:
    """Return the figures of a statement during this frame."""
    rates = frame.weight(work), work.mean, frame.per_second(work.calls)
    if not work.calls:
        return Figures(*rates)
    return Figures(
        *rates,
        rows=work.per_call(work.rows),
        blocks=work.per_call(work.blocks) or None,
        read=work.per_call(work.read),
        temporary=work.per_call(work.temporary),
        wal=work.per_call(work.wal),
    )


def history(key: str, groups: Sequence[Group], recent: Sequence[Frame], usual: Frame | None) -> StatementHistory:
    """Describe a statement during ``recent``, at least one of whose frames has it. ``groups`` cover the period."""
    now = _only(key, recent)
    work, before = now.statements[key], usual.statements.get(key) if usual else None
    whole = _only(key, [frame for group in groups for frame in group]).statements[key]
    earlier = (frame.statements.get(key) for group in groups for frame in group if frame.end <= now.end)
    plan, since, earlier_plan = _plans([one.plan for one in (before, *earlier) if one and one.plan])
    events = {"": max(0, work.busy + work.blocked - sum(work.events.values())), **work.events}
    return StatementHistory(
        whole.text,
        work.database,
        work.application or whole.client,
        whole.role,
        now.end,
        figures(now, work),
        usual=figures(usual, before) if usual and before else None,
        plan=plan,
        planned_since=since,
        earlier_plan=earlier_plan,
        # Frames of older images have no events, which must not look like time on a CPU.
        events={name: now.sessions(count) for name, count in events.items() if count} if _has_events(recent) else {},
        series=tuple(_point(key, group) for group in groups),
    )


def _has_events(frames: Sequence[Frame]) -> bool:
    return all(frame.roles or not frame.waits for frame in frames)


def _plans(plans: Sequence[Plan]) -> tuple[Plan | None, float, Plan | None]:
    """Return the last plan, since when it is known, and its predecessor. A failed attempt replaces no plan."""
    read = [plan for plan in plans if plan.outline]
    if not read:
        return (plans[-1] if plans else None), 0, None
    since = read[-1].at
    for plan in reversed(read):
        if plan.outline != read[-1].outline:
            return read[-1], since, plan
        since = min(since, plan.at)
    return read[-1], since, None


def _point(key: str, group: Group) -> StatementPoint:
    total = _only(key, group)
    work = total.statements.get(key)
    return StatementPoint(total.end, total.end - group[0].start, figures(total, work) if work else None)


def _only(key: str, frames: Sequence[Frame]) -> Frame:
    """Merge frames, and keep only one statement."""
    total = Frame(frames[-1].end, sum(frame.seconds for frame in frames), sum(frame.samples for frame in frames))
    for frame in frames:
        if work := frame.statements.get(key):
            total.statements.setdefault(key, Work(database=work.database)).add(work)
    return total
