"""Holds back a change with which a member did not start (:mod:`pgherd.plan.comparison.last_working`)."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.errors import Fault
from pgherd.facts.observed import Observed
from pgherd.facts.verdicts import FieldVerdict, Outcome, Scope
from pgherd.plan.effective.manifest import parameter_place


def check_failed_change(_: Observed, ctx: Context) -> Iterator[FieldVerdict]:
    failed, record = ctx.failed_change, ctx.last_working
    if failed is not None and record is not None:
        fault = Fault(", ".join(failed.parts) or "the pod template", failed.cause)
        running = {parameter_place(name): record.parameters.get(name) for name in failed.parameters}
        yield FieldVerdict(Outcome.REFUSED, fault, running, Scope.TEMPLATE)
