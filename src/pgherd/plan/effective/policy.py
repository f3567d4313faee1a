"""Decides about a value whose trial cannot run. The first row that matches applies.

===============================================  =========================================================
Situation                                        Verdict
===============================================  =========================================================
An earlier trial has refused the same value      refused; only a trial that passes ends a refusal
The members are known to be down                 untried, because the change may be the repair
A permission is missing, or the error has lasted untried: the value applies with a warning
The value has waited for less than 3 minutes     pending; the trial is repeated
===============================================  =========================================================

A lower limit and the removal of an extension never go ahead unread, because the data may need them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from pgherd.errors import Fault
from pgherd.facts.observed import Observed
from pgherd.facts.records.stored_refusals import stored_refusals
from pgherd.facts.trials import PATIENCE, Obstacle, ObstacleKind
from pgherd.facts.verdicts import FieldVerdict, Outcome, RunningValues


def without_trial(
    observed: Observed, obstacle: Obstacle, field: str, digest: str, running: RunningValues
) -> Iterator[FieldVerdict]:
    """Yield the verdicts for the value with this ``digest``."""
    stored = stored_refusals(observed.resource)
    refusals = {path: one for path, one in stored.refused.items() if one.digest == digest}
    untried = FieldVerdict(Outcome.UNTRIED, Fault(field, obstacle.reason), running, digest=digest, obstacle=obstacle)
    waited = obstacle.seen_at - stored.failing_since(field, digest, obstacle.seen_at)
    if refusals:
        for path, one in refusals.items():
            fault = Fault(path, one.problem, one.fix)
            yield FieldVerdict(Outcome.REFUSED, fault, running, digest=digest, delays_rollout=one.delays_rollout)
    elif obstacle.kind is ObstacleKind.TRANSIENT and waited < PATIENCE.total_seconds():
        yield replace(untried, outcome=Outcome.PENDING, waits_for=f"{field} cannot be tried yet: {obstacle.reason}")
    else:
        yield untried
