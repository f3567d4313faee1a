"""Names the parts of a previewed change that no server has tried."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.databases.schemas import desired_schemas
from pgherd.desired.patroni.current_rules import current_rules
from pgherd.desired.patroni.unusable_rules import lockouts
from pgherd.desired.version import raised_version
from pgherd.facts.observed import Observed
from pgherd.plan.comparison.extensions import installable
from pgjobs.access_rules import FIELD

_ANY_ADDRESS = "192.0.2.1"
"""Reserved for documentation, so only rules for all addresses admit it."""


def untried(observed: Observed, ctx: Context) -> Iterator[str]:
    for path, reason in observed.trials.untried.items():
        yield f"{path}: {reason}"
    if observed.is_created and ctx.access_rules != current_rules(observed) and _restricts_the_operator(ctx):
        yield f"{FIELD}: whether it admits the operator's address, which the operator checks itself"
    names = sorted({name for one in desired_schemas(ctx).values() for name, _ in one.extensions})
    if names and not ctx.is_standby and installable(observed, ctx) is None:
        yield f"whether the image has the extensions {', '.join(names)}"
    if versions := raised_version(ctx):
        yield f"this configuration on PostgreSQL {versions[1]}; with pgherd's image, the upgrade's checks try it"


def _restricts_the_operator(ctx: Context) -> bool:
    return bool(lockouts(ctx, ctx.access_rules, {ctx.config.users.super_username: [_ANY_ADDRESS]}))
