"""Warns about helper objects and extensions that the primary could not create or update."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.facts.observed import Observed
from pgherd.plan.explain.upkeep import failed_work
from pgjobs.keys import INCOMPLETE_HELPERS


def helper_warnings(observed: Observed, ctx: Context) -> Iterator[FieldWarning]:
    script = shlex.join(("/scripts/post_init.sh", ctx.config.teams_api.pam_role_name, "postgres"))
    if fault := failed_work(observed, INCOMPLETE_HELPERS, "the image's helper objects are incomplete", script):
        yield FieldWarning("HelpersIncomplete", fault)
