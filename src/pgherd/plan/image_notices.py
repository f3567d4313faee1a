"""Warns about what the check of a pod template did not try, and about files that the running image lacks."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from pgherd.desired.advice.notice import Notice
from pgherd.desired.context import Context
from pgherd.errors import Fault
from pgherd.facts.observed import Observed
from pgherd.facts.template_check import OVERRIDE, RECORD, REQUIRE, SKIP, Outcome
from pgjobs.image_needs import MISSING_FILES

LACKING = "the image lacks files that the data needs"


def image_notices(observed: Observed, ctx: Context) -> Iterator[Notice]:
    check = ctx.template_check
    if check.record.unchecked:
        fix = (
            f"to wait for a check that cannot run, set the annotation {OVERRIDE}={REQUIRE}; "
            f"to dismiss this, remove the annotation {RECORD}"
        )
        yield Notice("CheckIncomplete", Fault("the last check of the pod template", check.record.unchecked, fix))
    if check.outcome is Outcome.ASLEEP:
        problem = "is checked and applied once the cluster runs again"
        fix = f"to start with it at once, set the annotation {OVERRIDE}={SKIP}-{check.record.digest}"
        yield Notice("CheckPostponed", Fault(" and ".join(check.changes), problem, fix))
    value = ctx.annotations.get(OVERRIDE, SKIP)
    if value not in (SKIP, REQUIRE) and not value.startswith(f"{SKIP}-"):
        fault = Fault(f"metadata.annotations[{OVERRIDE}]", "is ignored", f"use {SKIP} or {REQUIRE}", value)
        yield Notice("UnknownAnnotationValue", fault)
    if missing := _missing_files(observed):
        fix = "use an image that has them, or add them with spec.extensions"
        yield Notice("FilesMissing", Fault(LACKING, missing, fix))


def _missing_files(observed: Observed) -> str:
    """Return what the primary found when it was promoted or had restored its data."""
    text = observed.leader.annotations.get(MISSING_FILES) if observed.leader is not None else None
    try:
        missing = msgspec.json.decode(text or "{}", type=dict[str, list[str]])
    except msgspec.MsgspecError:
        return ""
    return "; ".join(f"database {database} needs {', '.join(files)}" for database, files in missing.items())
