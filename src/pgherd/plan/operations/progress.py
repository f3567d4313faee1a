"""The result of advancing an operation by one pass: its next status and the steps to take.

Invariant: progress is observed, never remembered. The operator records the prior state in the status (``before``), then
acts, and the next pass compares. If nothing has changed it acts again, because it may have crashed in between. Each
step has a precondition that prevents a second effect. An action is therefore a pure function of the cluster and the
operation, and is safe to interrupt at any point.
"""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.api.operation import Phase
from pgherd.facts.objects.operations import OperationStep
from pgherd.fields.operation_stages import StageName
from pgherd.plan.steps import Step

RECHECK = 5.0
"""Seconds between checks of an operation. Changes in Patroni's state trigger no events."""


@dataclass(frozen=True)
class Progress:
    """Next state of an operation.

    ``steps`` start or change in this pass. ``act`` runs after the status is written, or before it if ``harmless`` marks
    it as safe to repeat. ``recheck`` schedules another pass; it is false if an event or another concern triggers one.
    """

    phase: Phase
    message: str
    steps: tuple[OperationStep, ...] = ()
    act: tuple[Step, ...] = ()
    harmless: bool = False
    recheck: bool = True
    stage: StageName | None = None
    """The stage after this pass. None keeps the recorded one."""
    commits: bool = False
    """This pass crosses the point of no return, so a cancellation can still prevent that."""
    evidence: str = ""
    """Any text that changes while the work advances. Empty if nothing is known to work."""
    when_stalled: Progress | None = None
    """What happens instead at the stage's limit. By default, the operation fails."""
    has_lost_member: bool = False
    """The member for which it waits is down or broken, so a cure may end the stage before its limit."""


def pending(message: str, *, recheck: bool = True) -> Progress:
    """The operation cannot start yet. Later operations may overtake it."""
    return Progress(Phase.PENDING, message, recheck=recheck)


def running(message: str, step: OperationStep | None = None, *act: Step) -> Progress:
    """The operation is running. ``step`` starts in this pass."""
    return Progress(Phase.RUNNING, message, (step,) if step else (), act)


def succeeded(message: str, *act: Step) -> Progress:
    """The operation is complete after ``act``, which must be safe to repeat."""
    return Progress(Phase.SUCCEEDED, message, act=act, harmless=True)


def failed(message: str) -> Progress:
    """The operation has failed and is not retried."""
    return Progress(Phase.FAILED, message)
