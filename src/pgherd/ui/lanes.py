"""Layout of a plan over time: one lane per member and one for write pauses. Pure.

Steps without client impact get no bar.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pgherd.forecast.forecast import ForecastStep
from pgherd.plan.leadership.election import GrantLead
from pgherd.plan.operations.steps import Failover, ForOperation
from pgherd.plan.steps import Impact, Step, Switchover

SHORTEST = 0.8
"""Minimum width of a bar, in percent."""


@dataclass(frozen=True)
class Bar:
    """Place and width in percent. ``kind``: primary, replica, away, or pause."""

    x: float
    width: float
    kind: str
    label: str = ""


@dataclass(frozen=True)
class Lane:
    name: str
    bars: tuple[Bar, ...]


@dataclass(frozen=True)
class Lanes:
    """``seconds`` from the first step to the last."""

    seconds: float
    lanes: tuple[Lane, ...]


def lanes(steps: Sequence[ForecastStep], members: Sequence[str], leader: str) -> Lanes | None:
    """Lay out the steps. Returns None if none has client impact."""
    if not any(item.step.impact not in (Impact.NONE, Impact.RELOAD) for item in steps):
        return None
    total = sum(item.seconds for item in steps) or 1.0
    bars: dict[str, list[Bar]] = {name: [] for name in members}
    pauses: list[Bar] = []
    leads, led_from, at = leader, 0.0, 0.0
    for item in steps:
        start, at = at, at + item.seconds
        place, width = _place(start, total), max(SHORTEST, _place(item.seconds, total))
        subject = item.step.subject.removeprefix("Pod/")
        if item.step.impact.pauses_writes:
            paused = max(SHORTEST, _place(item.paused, total))
            pauses.append(Bar(place, paused, "pause", f"{item.paused:.0f} s"))
        if item.step.impact.ends_writes:
            rest = max(SHORTEST, _place(total - start, total))
            pauses.append(Bar(min(place, 100 - rest), rest, "pause", "writes stop"))
        if new_leader := _new_leader(item.step):
            bars.setdefault(leads, []).append(
                Bar(_place(led_from, total), place - _place(led_from, total), "primary", "primary")
            )
            leads, led_from = new_leader, at
        elif item.step.impact is not Impact.NONE and subject in bars:
            bars[subject].append(Bar(place, width, "away", "restarts"))
    end = _place(total - led_from, total)
    bars.setdefault(leads, []).append(Bar(_place(led_from, total), max(end, SHORTEST), "primary", "primary"))
    shown = [Lane(name, tuple(sorted(marks, key=lambda bar: bar.x))) for name, marks in bars.items() if name]
    return Lanes(total, (*shown, Lane("writes", tuple(pauses))))


def _new_leader(step: Step) -> str:
    """Return the member that the step promotes; empty if the leader stays."""
    match step.step if isinstance(step, ForOperation) else step:
        case Switchover(candidate=member) | Failover(member=member) | GrantLead(member=member):
            return member
    return ""


def _place(seconds: float, total: float) -> float:
    return round(100 * seconds / total, 2)
