"""Holds back an image and extensions until their check clears them (:mod:`pgherd.plan.comparison.template_check`)."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.errors import Fault
from pgherd.facts.observed import Observed
from pgherd.facts.records import template_check
from pgherd.facts.records.template_check import REQUIRE
from pgherd.facts.verdicts import FieldVerdict, Outcome, RunningValues, Scope
from pgherd.plan.comparison.extensions import in_effect
from pgjobs.keys import CHECK_OVERRIDE, CHECK_RESULT

_DISMISS = (
    f"to dismiss this, remove the annotation {CHECK_RESULT}; "
    f"to make later changes wait for the image check, set the annotation {CHECK_OVERRIDE}={REQUIRE}"
)


def check_image(observed: Observed, ctx: Context) -> Iterator[FieldVerdict]:
    check = ctx.template_check
    changes = " and ".join(check.changes)
    if check.record.unchecked:
        fault = Fault("the last check of the pod template", check.record.unchecked, _DISMISS)
        yield FieldVerdict(Outcome.UNTRIED, fault, scope=Scope.TEMPLATE)
    if check.outcome is template_check.Outcome.REFUSED:
        problem = (
            "may sort text differently, and cannot be checked" if check.record.is_untried else "failed the image check"
        )
        fault = Fault(changes, f"{problem}: {check.record.refused.rstrip('.')}")
        yield FieldVerdict(Outcome.REFUSED, fault, _running_software(observed, ctx), Scope.TEMPLATE)
    elif check.outcome is not template_check.Outcome.CLEAR:
        fault = Fault(changes, "waits for the image check")
        yield FieldVerdict(Outcome.PENDING, fault, _running_software(observed, ctx), Scope.TEMPLATE)


def _running_software(observed: Observed, ctx: Context) -> RunningValues:
    present = in_effect(observed, ctx)
    if present is None:
        return {}
    return {("docker_image",): present.image, ("extensions",): list(present.entries) or None}
