"""The results of the checks that an edit gets before it reaches a member (:mod:`pgherd.plan.effective.checks`)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto

from pgherd.errors import Fault
from pgherd.facts.trials import Obstacle

Place = tuple[str | int, ...]
"""The attributes and keys that lead from ``spec`` to a value. A final number is the position of a removed list item."""
RunningValues = Mapping[Place, object]
"""The values that the members have. None means that the field is not set."""


class Outcome(StrEnum):
    PASSED = auto()
    """The value applies. It has a verdict only if there is something to say about it."""
    PENDING = auto()
    """The value waits for its check."""
    REFUSED = auto()
    UNTRIED = auto()
    """The value applies, although its check could not run."""


class Scope(Enum):
    """The subject of a verdict, which decides how it is reported."""

    SETTING = auto()
    """A value in the manifest. ``ConfigurationValid``, ``InSync`` and the previews name it."""
    TUNING = auto()
    """A value that automatic tuning has derived. It is left out silently."""
    REMOVAL = auto()
    """An entry that was removed from a list. ``Progressing`` names it, with a warning event."""
    NEW_PODS = auto()
    """An object without which no pod starts. It holds back each step that replaces a pod."""
    TEMPLATE = auto()
    """A pod template. The concern that keeps its record reports it, with the commands that repeat the check."""


@dataclass(frozen=True)
class FieldVerdict:
    """The result of one check for the field ``fault.path``."""

    outcome: Outcome
    fault: Fault
    running: RunningValues = field(default_factory=dict, repr=False)
    """The values that stay while the verdict holds the field back."""
    scope: Scope = Scope.SETTING
    digest: str = ""
    """Identifies the requested value. It is set if a refusal must be stored, because a trial has found it."""
    obstacle: Obstacle | None = None
    """The reason why a pending or untried value has no result."""
    waits_for: str = ""
    """The reason for another pass, if no event would announce that the verdict has changed."""
    delays_rollout: bool = True
    """False if the manifest counts as rolled out without this setting."""

    @property
    def holds_back(self) -> bool:
        return self.outcome in (Outcome.PENDING, Outcome.REFUSED)


class Verdicts(tuple[FieldVerdict, ...]):
    """All verdicts of one pass, in the order of the checks."""

    __slots__ = ()

    def select(self, scope: Scope, *outcomes: Outcome) -> tuple[FieldVerdict, ...]:
        return tuple(one for one in self if one.scope is scope and one.outcome in outcomes)

    def faults(self, scope: Scope, *outcomes: Outcome) -> tuple[Fault, ...]:
        """Return each fault once. Values that do not fit together share one."""
        return tuple(dict.fromkeys(one.fault for one in self.select(scope, *outcomes)))

    def refused(self, scope: Scope) -> tuple[Fault, ...]:
        return self.faults(scope, Outcome.REFUSED)

    @property
    def refused_settings(self) -> tuple[Fault, ...]:
        return self.refused(Scope.SETTING)

    @property
    def against_new_pods(self) -> Fault | None:
        """The first reason why a new pod would not start."""
        return next(iter(self.refused(Scope.NEW_PODS)), None)
