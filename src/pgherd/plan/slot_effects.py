"""Adds to the description of a step which logical slots it copies or loses."""

from __future__ import annotations

from dataclasses import replace

from pgherd.facts.observed import Observed
from pgherd.plan.operations.steps import Failover, ForOperation
from pgherd.plan.slots import describe_copy, describe_loss_by_failover, describe_loss_by_stop
from pgherd.plan.steps import RecreatePod, RestartMember, Step, Switchover


def naming_slots(observed: Observed, step: Step) -> Step:
    """Return the step with a note in its description, if it copies or loses logical slots."""
    match step:
        case ForOperation():
            return replace(step, step=naming_slots(observed, step.step))
        case Failover():
            effect = describe_loss_by_failover(observed, step.member)
        case Switchover():
            effect = describe_copy(observed, step.candidate) or describe_loss_by_stop(observed)
        case RestartMember(primary=True) | RecreatePod(primary=True):
            effect = describe_loss_by_stop(observed)
        case _:
            return step
    return replace(step, side_effect=effect) if effect else step
