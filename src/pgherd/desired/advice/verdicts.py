"""Words the verdicts on settings as warnings for ``ConfigurationValid``, events and previews."""

from __future__ import annotations

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.errors import Fault
from pgherd.facts.trials import ObstacleKind
from pgherd.facts.verdicts import FieldVerdict, Outcome, Scope


def warning_of(verdict: FieldVerdict) -> FieldWarning | None:
    """Return the warning, or None if the plan reports the verdict, or if it needs no report."""
    fault, obstacle = verdict.fault, verdict.obstacle
    match verdict.scope, verdict.outcome:
        case Scope.SETTING, Outcome.REFUSED:
            return FieldWarning("ParameterHeldBack" if verdict.delays_rollout else "ParameterIgnored", fault)
        case Scope.SETTING, Outcome.PASSED:
            return FieldWarning("ParameterAdjusted", fault)
        case _, Outcome.UNTRIED if obstacle is not None and obstacle.kind is not ObstacleKind.NOT_ASKED:
            return FieldWarning("CheckIncomplete", Fault(fault.path, f"could not be tried: {fault.problem}"))
    return None
