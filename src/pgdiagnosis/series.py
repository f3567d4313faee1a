"""Condenses frames to the points of a chart, and splits their load by statement, role and application."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import groupby

from msgspec import Struct

from pgdiagnosis.frames import Frame, add
from pgjobs.values import UnixTime

MOST_POINTS = 240
MOST_BANDS = 7
"""Names that a split shows. A chart has no more colors that a reader can tell apart."""

Group = Sequence[Frame]
"""The consecutive frames of one point."""


class Point(Struct, frozen=True, omit_defaults=True):
    """Averages of the ``seconds`` up to ``end``. A figure is None if it was not recorded.

    ``waits`` are sessions by class of wait. ``pool`` are clients that wait in the poolers. ``cpu`` counts the CPUs that
    sessions used. ``transactions`` and the bytes of ``wal`` are per second. ``connections`` is the highest count.
    """

    end: UnixTime
    seconds: float
    waits: dict[str, float]
    pool: float = 0
    transactions: float | None = None
    connections: int | None = None
    cpu: float | None = None
    wal: float | None = None


class Band(Struct, frozen=True, omit_defaults=True):
    """The average sessions of one statement, role or application at each point. ``key`` identifies a statement."""

    name: str
    sessions: tuple[float, ...]
    key: str = ""


class Space(Struct, frozen=True):
    """Bytes at the time ``at``: the ``size`` of the volume, its ``used`` part, and the ``data`` of all databases."""

    at: UnixTime
    size: int
    used: int
    data: int


def grouped(frames: Sequence[Frame], most: int = MOST_POINTS) -> list[Group]:
    """Divide frames, oldest first, into about ``most`` intervals of equal length. Empty intervals are omitted."""
    step = max(1.0, (frames[-1].end - frames[0].start) / most) if frames else 1.0
    return [list(group) for _, group in groupby(frames, lambda frame: frame.end // step)]


def point(group: Group) -> Point:
    """Return the averages of consecutive frames."""
    total = Frame(group[-1].end, sum(frame.seconds for frame in group), sum(frame.samples for frame in group))
    for frame in group:
        add(total.waits, frame.waits)
    # Frames of older images know only the queue at their end.
    queued = sum(frame.counters.get("pool_waiting", frame.state.pool.waiting * frame.seconds) for frame in group)
    complete = [frame for frame in group if not frame.partial]
    return Point(
        total.end,
        total.end - group[0].start,
        {wait: round(total.waiting(wait), 2) for wait in total.waits},
        pool=round(total.per_second(queued), 2),
        transactions=_rate([frame for frame in complete if "transactions" in frame.counters], "transactions"),
        connections=max((frame.state.connected for frame in group if frame.state.connection_limit), default=None),
        cpu=_rate(complete, "cpu"),
        wal=_rate(complete, "wal"),
    )


def bands(groups: Sequence[Group], samples: Callable[[Frame], Mapping[str, float]]) -> tuple[Band, ...]:
    """Return the names with the most ``samples``, heaviest first. The remaining load is not part of the result."""
    counts: list[dict[str, float]] = []
    totals: dict[str, float] = {}
    for group in groups:
        counts.append({})
        for frame in group:
            add(counts[-1], samples(frame))
        add(totals, counts[-1])
    taken = [sum(frame.samples for frame in group) or 1 for group in groups]
    heaviest = sorted(filter(totals.get, totals), key=lambda name: -totals[name])[:MOST_BANDS]
    return tuple(
        Band(name, tuple(round(count.get(name, 0) / whole, 2) for count, whole in zip(counts, taken, strict=True)))
        for name in heaviest
    )


def space(frames: Sequence[Frame], most: int) -> tuple[Space, ...]:
    """Return the use of the volume at about ``most`` times. Frames that have not measured it are skipped."""
    measured = [Frame(frame.end, state=frame.state) for frame in frames if frame.state.volume_size]
    last = (group[-1] for group in grouped(measured, most))
    return tuple(Space(one.end, one.state.volume_size, one.state.volume_used, one.state.data_size) for one in last)


def _rate(frames: Sequence[Frame], counter: str) -> float | None:
    seconds = sum(frame.seconds for frame in frames)
    return round(sum(frame.counters.get(counter, 0) for frame in frames) / seconds, 3) if seconds else None
