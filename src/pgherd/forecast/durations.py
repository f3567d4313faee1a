"""Estimates how long each kind of step takes, and how long it pauses writes.

The defaults describe a small, healthy cluster. Measurements from the cluster's own history override them. The
members' estimates raise both, because the data may have grown since a measurement.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from types import MappingProxyType

from pgdiagnosis.units import duration
from pgherd.facts.reports.estimates import Estimates
from pgherd.plan.operations.steps import ForOperation, SubmitJob
from pgherd.plan.steps import Impact, RecreatePod, Step

Seconds = Mapping[str, float]
"""Class name of a step → seconds."""

DEFAULTS: Seconds = MappingProxyType(
    {
        "RecreatePod": 30.0,
        "CheckTemplate": 15.0,
        "ResizePod": 2.0,
        "RestartMember": 5.0,
        "Switchover": 5.0,
        "Failover": 5.0,
        "RebuildMember": 120.0,
        "PatchDynamicConfiguration": 10.0,
        "StartUpgrade": 90.0,
        "StartRestore": 90.0,
        "CheckUpgrade": 15.0,
        "CopyBeside": 60.0,
        "TakeOver": 15.0,
        "NameData": 60.0,
        "ChangeClusterRole": 10.0,
    }
)
PAUSES: Seconds = MappingProxyType(
    {
        "RecreatePod": 20.0,
        "RestartMember": 3.0,
        "Switchover": 2.0,
        "Failover": 5.0,
        "StartUpgrade": 15.0,
        "StartRestore": 15.0,
        "TakeOver": 5.0,
        "NameData": 15.0,
    }
)
"""Default write pauses."""
COPIES = ("StartRestore", "RebuildMember", "CopyBeside")
"""Kinds of steps that move all data."""
BESIDE_THE_DATA = 30.0
"""Seconds that a step takes in addition to the members' estimate."""
CHECK = "CheckUpgrade"
"""A :class:`SubmitJob` that only checks."""
ONE_REQUEST = 0.2
"""Seconds for any other step, which is a single request or statement."""
START_OF_A_POD = RecreatePod.__name__


@dataclass(frozen=True)
class Durations:
    """Measured durations. Kinds of steps without a measurement use the defaults."""

    whole: Seconds = field(default_factory=dict)
    pauses: Seconds = field(default_factory=dict)

    def at_least(self, estimates: Estimates) -> Durations:
        """Return these durations, raised to the estimates."""
        expected = {"StartUpgrade": estimates.upgrade_pause, **dict.fromkeys(COPIES, estimates.restore)}
        whole = {kind: max(self.of_kind(kind), BESIDE_THE_DATA + least) for kind, least in expected.items() if least}
        pause = estimates.upgrade_pause
        pauses = {"StartUpgrade": max(self.pauses.get("StartUpgrade", 0), pause)} if pause else {}
        return Durations({**self.whole, **whole}, {**self.pauses, **pauses})

    def seconds_of(self, step: Step) -> float:
        """Return the seconds until the next step can start."""
        kind = _kind(step)
        # An Apply that removes a member is measured. That says nothing about one that changes a CronJob.
        return ONE_REQUEST if step.impact is Impact.NONE and kind not in DEFAULTS else self.of_kind(kind)

    def of_kind(self, kind: str) -> float:
        """Return the duration of a kind of step, in seconds."""
        return self.whole.get(kind, DEFAULTS.get(kind, ONE_REQUEST))

    def pause_of(self, step: Step) -> float:
        """Return the seconds for which the step pauses writes."""
        return self.pause_of_kind(_kind(step)) if step.impact.pauses_writes else 0.0

    def pause_of_kind(self, kind: str) -> float:
        """Return the pause of a kind of step that pauses writes, in seconds."""
        whole = self.of_kind(kind)
        return self.pauses.get(kind, min(PAUSES.get(kind, whole), whole))


NOTHING_MEASURED = Durations()


def _kind(step: Step) -> str:
    inner = step.step if isinstance(step, ForOperation) else step
    return CHECK if isinstance(inner, SubmitJob) and inner.only_check else type(inner).__name__


def in_words(seconds: float) -> str:
    """Format an estimate with suitable precision: ``5 s``, ``2 min``, ``1 h 30 min``."""
    if seconds < 1:
        return "< 1 s"
    if seconds < 90:
        return f"{seconds:.0f} s"
    return duration(60 * round(seconds / 60))


def roughly(seconds: float) -> str:
    """Format an estimate for a sentence: ``about 5 s``, ``less than 1 s``."""
    return "less than 1 s" if seconds < 1 else f"about {in_words(seconds)}"
