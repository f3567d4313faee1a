"""Derives the Responsive condition from the incidents that the members report, and from killed containers."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from pgherd.api.conditions import ConditionType, Reason
from pgherd.facts.instances import Instance
from pgherd.facts.memory_kills import recent_memory_kills
from pgherd.facts.observed import Observed
from pgherd.facts.reports.inspection import inspection
from pgherd.facts.reports.slowness import slowness
from pgherd.plan.plan import DerivedCondition
from pgjobs.inspection import NO_REPORT
from pgjobs.values import format_time


def responsiveness_conditions(observed: Observed, now: datetime) -> Sequence[DerivedCondition]:
    """Return the Responsive condition; none if no member has a sampler or was killed.

    The message has no figures, so it changes only when the cause does.
    """
    if kills := recent_memory_kills(observed.pods, now):
        killed = "; ".join(f"{name} ran out of memory at {format_time(at)}" for name, at in kills.items())
        message = f"{killed} (OOMKilled). For the fix, run pgherd slow {observed.key.name}"
        return (DerivedCondition(ConditionType.RESPONSIVE, False, Reason.OUT_OF_MEMORY, message),)
    reports = {instance.name: report for instance in observed.instances if (report := slowness(instance.member))}
    incidents = [
        f"{name} has been slow since {one.since}: {one.title}" for name, one in reports.items() if one.sessions
    ]
    if incidents:
        message = f"{'; '.join(incidents)}. For the fix, run pgherd slow {observed.key.name}"
        return (DerivedCondition(ConditionType.RESPONSIVE, False, Reason.SLOW, message),)
    if silent := [instance.name for instance in observed.instances if _lacks_samples(instance)]:
        message = f"no recent samples from {', '.join(silent)}"
        return (DerivedCondition(ConditionType.RESPONSIVE, None, Reason.UNKNOWN, message),)
    return (DerivedCondition(ConditionType.RESPONSIVE, True, Reason.AS_USUAL),) if reports else ()


def _lacks_samples(instance: Instance) -> bool:
    """A member reports no incident even if its sampler has not started, or cannot reach the server."""
    report = inspection(instance.member)
    return report is not None and (report == NO_REPORT or slowness(instance.member) is None)
