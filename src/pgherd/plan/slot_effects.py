"""Adds to the description of a step which logical slots it copies or loses."""

from __future__ import annotations

from dataclasses import replace

from pgherd.facts.observed import Observed
from pgherd.plan.operations.steps import Failover, ForOperation
from pgherd.plan.slots import describe_copy, describe_loss_by_failover, describe_loss_by_stop
from pgherd.plan.steps import RecreatePod, RestartMember, Step, Switchover


def naming_slots(observed: Observed, step: Step) -> Step:
    """Return the step with a note in its description, if it copies or loses logical slots."""
    if isinstance(step, ForOperation):
        return replace(step, step=naming_slots(observed, step.step))
    if isinstance(step, Failover):
        effect = describe_loss_by_failover(observed, step.member)
    elif isinstance(step, Switchover):
        effect = describe_copy(observed, step.candidate) or describe_loss_by_stop(observed)
    elif isinstance(step, RestartMember | RecreatePod) and step.primary:
        effect = describe_loss_by_stop(observed)
    else:
        return step
    return replace(step, side_effect=effect) if effect else step
