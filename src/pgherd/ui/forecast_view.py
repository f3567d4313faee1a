"""The view model of a forecast."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pgherd.client.views.preview import ClusterPreview
from pgherd.facts.key import Key
from pgherd.facts.verdicts import Outcome, Scope, Verdicts
from pgherd.forecast.durations import roughly
from pgherd.forecast.forecast import Forecast
from pgherd.plan.steps import Impact
from pgherd.ui.lanes import lanes

_OUTAGES = {
    Impact.NO_MEMBERS: "The database stops.",
    Impact.NO_STANDBY: "Writes stop until there is a second member.",
    Impact.READ_ONLY: "The database becomes read-only.",
}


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
        "promise": promise(ahead.forecast),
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


def promise(forecast: Forecast) -> str:
    """Summarise the client impact in two sentences at most."""
    pauses = sum(item.step.impact.pauses_writes for item in forecast.steps)
    lost = [item.step for item in forecast.steps if item.step.impact is Impact.DESTROY]
    writes = f"Writes pause {_times(pauses)}, for {roughly(forecast.write_pause)}."
    if not forecast.steps:
        return "Nothing to do." if not forecast.blocked else "Nothing can be done now."
    first = writes if pauses else "Writes will not pause."
    impacts = {item.step.impact for item in forecast.steps}
    first = next((sentence for impact, sentence in _OUTAGES.items() if impact in impacts), first)
    return f"{first} {'Data is deleted.' if lost else 'Nothing is deleted.'}"


def _times(count: int) -> str:
    return {1: "once", 2: "twice"}.get(count, f"{count} times")
