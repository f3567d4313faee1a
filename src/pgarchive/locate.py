"""Finds the generation that accepted a cluster's writes at a point in time.

Pure. Data that a rollback brings back continues its WAL without a gap. Recovering it to a time at which another
generation served would succeed, but without the writes of that time. So the history decides, never the WAL.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

from pgarchive.history import TICK, Generation, History, Switch

EARLIEST, LATEST = datetime.min.replace(tzinfo=UTC), datetime.max.replace(tzinfo=UTC)
UNKNOWN = Generation("", 0)
"""Stands for data of which neither a record nor a backup has the identifier."""


@dataclass(frozen=True)
class Period:
    """``generation`` accepted the writes from ``start`` to ``end``, both included."""

    generation: Generation
    start: datetime
    end: datetime


@dataclass(frozen=True)
class Refusal:
    """The reason why no generation is known for a time, and what the user can do."""

    reason: str
    fix: str


def locate(history: History, time: datetime | None) -> Generation | Refusal:
    """Return the generation that accepted writes at ``time``, or the latest one for None."""
    known = periods(history)
    if not known:
        return Refusal("the archive has no backup", "take a base backup")
    period = next(period for period in known if (time or LATEST) <= period.end)
    when = f"{time.astimezone(UTC).isoformat(sep=' ')}" if time else "the end of the archive"
    if time is not None and time < period.start:
        return Refusal(f"no backup was finished before {when}", "choose a later time")
    if period.generation.identifier:
        return period.generation
    if period is known[-1]:
        return Refusal(f"at {when}, the cluster had new data, which has no backup yet", "choose an earlier time")
    reason = f"at {when}, the cluster had other data, which was rolled back later and has no backup for that time"
    return Refusal(reason, "choose an earlier or a later time")


def periods(history: History) -> tuple[Period, ...]:
    """Return the periods between the switches, oldest first. The last one has no end.

    If a switch leaves another generation than the one that the previous switch entered, a record in between is missing.
    The generation of that period is unknown.
    """
    found, start = [], EARLIEST
    current: Generation | None = None
    for previous, switch in zip((None, *history.switches), history.switches, strict=False):
        if is_repetition(switch, previous):
            continue
        if current is not None and switch.source is not None and switch.source.identifier != current.identifier:
            current = UNKNOWN
        if (left := current or switch.source) and start < switch.time:
            found.append(Period(left, start, switch.time - TICK))
        current, start = switch.target, switch.time
    return (*found, Period(current, start, LATEST)) if current else ()


def is_repetition(switch: Switch, previous: Switch | None) -> bool:
    """True if both connect the same generations. Each member records a switch when it follows; the earliest counts."""
    return previous is not None and _identifiers(switch) == _identifiers(previous)


def _identifiers(switch: Switch) -> tuple[str | None, str]:
    return switch.source.identifier if switch.source else None, switch.target.identifier
