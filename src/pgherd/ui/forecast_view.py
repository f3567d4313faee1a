"""The view model of a forecast, with the layout of its steps over time."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from pgherd.client.views.preview import ClusterPreview
from pgherd.facts.key import Key
from pgherd.facts.verdicts import Outcome, Scope, Verdicts
from pgherd.forecast.forecast import ForecastStep
from pgherd.plan.leadership.election import GrantLead
from pgherd.plan.operations.steps import Failover, ForOperation, StartRestore, StartUpgrade
from pgherd.plan.steps import Impact, Step, Switchover

SHORTEST = 0.8
"""Minimum width of a bar, in percent."""


def forecast_view(key: Key, ahead: ClusterPreview) -> dict[str, Any]:
    """Steps, their drawing over time, and what could not be seen."""
    steps = ahead.forecast.changes
    members = [instance.name for instance in ahead.planned.observed.instances]
    leader = ahead.planned.observed.leader
    return {
        "key": key,
        "intent": ahead.intent,
        "steps": steps,
        "forecast": ahead.forecast,
        "lanes": lanes(steps, members, leader.name if leader else ""),
        "caveats": tuple(_caveats(ahead)),
        "promise": ahead.headline,
        "refused": ahead.forecast.refusal,
        "at_once": ahead.at_once,
        "begins": min((item.begins for item in steps if item.begins), default=None),
    }


def _caveats(ahead: ClusterPreview) -> Iterator[str]:
    context = ahead.planned.context
    verdicts = context.verdicts if context is not None else Verdicts()
    yield from (f"held back: {fault}" for fault in verdicts.refused_settings)
    yield from (f"warning: {fault}" for fault in verdicts.faults(Scope.SETTING, Outcome.PASSED))
    yield from (f"not tried: {sentence}" for sentence in ahead.untried)
    yield from (f"not seen: {sentence}" for sentence in (*ahead.blind, *ahead.forecast.unforeseen))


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
    """Lay out the steps. Returns None if none has client impact.

    There is one lane per member, and one for write pauses. Steps without client impact get no bar.
    """
    if not any(item.step.impact not in (Impact.NONE, Impact.RELOAD) for item in steps):
        return None
    total = sum(item.seconds for item in steps) or 1.0
    bars: dict[str, list[Bar]] = {name: [] for name in members}
    pauses: list[Bar] = []
    leads, led_from, at = leader, 0.0, 0.0
    for item in steps:
        start, at = at, at + item.seconds
        step = item.step.step if isinstance(item.step, ForOperation) else item.step
        if isinstance(step, StartRestore | StartUpgrade):  # the current data serves until the new data is ready
            start = max(start, at - item.paused)
        place, width = _place(start, total), max(SHORTEST, _place(at - start, total))
        subject = item.step.subject.removeprefix("Pod/")
        if item.step.impact.pauses_writes:
            paused = max(SHORTEST, _place(item.paused, total))
            pauses.append(Bar(place, paused, "pause", f"{item.paused:.0f} s"))
        if item.step.impact.ends_writes:
            rest = max(SHORTEST, _place(total - start, total))
            pauses.append(Bar(min(place, 100 - rest), rest, "pause", "writes stop"))
        if new_leader := _new_leader(step):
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
    match step:
        case Switchover(candidate=member) | Failover(member=member) | GrantLead(member=member):
            return member
    return ""


def _place(seconds: float, total: float) -> float:
    return round(100 * seconds / total, 2)
