"""Names the parts of a previewed change that no server has tried."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.databases.schemas import desired_schemas
from pgherd.desired.patroni.current_parameters import current_parameters
from pgherd.desired.patroni.current_rules import current_rules
from pgherd.desired.patroni.server_parameters import amount
from pgherd.desired.patroni.unusable_parameters import PARAMETERS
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
    if _raises_shared_buffers(observed, ctx):
        yield f"{PARAMETERS}.shared_buffers: whether the node has that much memory"
    names = sorted({name for one in desired_schemas(ctx).values() for name, _ in one.extensions})
    if names and not ctx.is_standby and installable(observed, ctx) is None:
        yield f"whether the image has the extensions {', '.join(names)}"
    if versions := raised_version(ctx):
        yield f"this configuration on PostgreSQL {versions[1]}; with pgherd's image, the upgrade's checks try it"


def _restricts_the_operator(ctx: Context) -> bool:
    return bool(lockouts(ctx, ctx.access_rules, {ctx.config.users.super_username: [_ANY_ADDRESS]}))


def _raises_shared_buffers(observed: Observed, ctx: Context) -> bool:
    """No trial allocates them, because that could exhaust the memory of the running server."""
    name, present = "shared_buffers", current_parameters(observed)
    desired = amount(name, (ctx.postgresql.spec.postgresql.parameters or {}).get(name, "")) or 0
    return present is not None and desired > (amount(name, present.values.get(name, "")) or 0)
