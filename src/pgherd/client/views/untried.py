"""Names the parts of a previewed change that no server has tried."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from pgdiagnosis.overcommitment import overcommitment
from pgherd.api.quantity import parse
from pgherd.desired.context import Context
from pgherd.desired.databases.schemas import desired_schemas
from pgherd.desired.patroni.current_parameters import current_parameters
from pgherd.desired.patroni.current_rules import current_rules
from pgherd.desired.patroni.server_parameters import amount
from pgherd.desired.patroni.spilo_configuration import bootstrap_parameters
from pgherd.desired.patroni.tuned_parameters import WORKERS, tuned_values, whole_amount
from pgherd.desired.patroni.tuning import image_connections
from pgherd.desired.patroni.unusable_parameters import PARAMETERS
from pgherd.desired.patroni.unusable_rules import lockouts
from pgherd.desired.pods.resources import postgres_resources
from pgherd.desired.version import raised_version
from pgherd.errors import ManifestError
from pgherd.facts.capacities import capacities
from pgherd.facts.observed import Observed
from pgherd.plan.comparison.extensions import installable
from pgherd.plan.comparison.managed_keys import dropped_keys
from pgjobs.access_rules import FIELD
from pgjobs.image_defaults import IMAGE_PARAMETERS

_ANY_ADDRESS = "192.0.2.1"
"""Reserved for documentation, so only rules for all addresses admit it."""


def untried(observed: Observed, ctx: Context) -> Iterator[str]:
    yield from _without_result(observed, ctx)
    if observed.is_created and ctx.access_rules != current_rules(observed) and _restricts_the_operator(ctx):
        yield f"{FIELD}: whether it admits the operator's address, which the operator checks itself"
    if _raises_shared_buffers(observed, ctx):
        yield f"{PARAMETERS}.shared_buffers: whether the node has that much memory"
    yield from _overcommitted(observed, ctx)
    names = sorted({name for one in desired_schemas(ctx).values() for name in one.extension_names})
    if names and not ctx.is_standby and installable(observed, ctx) is None:
        yield f"whether the image has the extensions {', '.join(names)}"
    if versions := raised_version(ctx):
        yield f"this configuration on PostgreSQL {versions[1]}; with pgherd's image, the upgrade's checks try it"


def _without_result(observed: Observed, ctx: Context) -> Iterator[str]:
    """Name the fields that share an obstacle in one sentence. A refused field has its result."""
    refused = {fault.path.partition("[")[0] for fault in ctx.verdicts.refused_settings}
    by_reason: dict[str, list[str]] = {}
    for path, obstacle in observed.trials.untried.items():
        if path not in refused:
            by_reason.setdefault(obstacle.reason, []).append(path)
    for reason, paths in by_reason.items():
        sections = dict.fromkeys(FIELD if path == FIELD else PARAMETERS for path in paths)
        yield f"{' and '.join(sections if len(paths) > 1 else paths)}: {reason}"


def _overcommitted(observed: Observed, ctx: Context) -> Iterator[str]:
    """Name the memory settings that ``pgherd advise`` would report after the change, but not before it."""
    try:
        limit = int(parse(postgres_resources(ctx)[0].get("limits", {}).get("memory", "0")))
    except ManifestError:
        return
    current = current_parameters(observed)
    present = current.values if current else {}
    removed = dropped_keys(observed, ctx).parameters
    kept = {name: value for name, value in present.items() if name not in removed}
    limits = (int(parse(one.get("memory", "0"))) for one in capacities(observed, 0).limits)
    before = set(_excesses(present, min(limits, default=0) or limit))
    after = _excesses(kept | bootstrap_parameters(ctx) | tuned_values(ctx), limit)
    yield from (sentence for sentence in after if sentence not in before)


def _excesses(parameters: Mapping[str, str], limit: int) -> Iterator[str]:
    values = {name.lower(): str(value) for name, value in {**IMAGE_PARAMETERS, **parameters}.items()}
    connections = whole_amount(values, "max_connections") or image_connections(limit)
    for_vacuum = "autovacuum_work_mem" if whole_amount(values, "autovacuum_work_mem") else "maintenance_work_mem"
    for name, count, noun in (
        ("work_mem", connections, "connection"),
        (for_vacuum, whole_amount(values, WORKERS), "autovacuum worker"),
    ):
        if sentence := overcommitment(whole_amount(values, name), count, noun, limit):
            yield f"{PARAMETERS}.{name} under load: {sentence.removesuffix('.')}"


def _restricts_the_operator(ctx: Context) -> bool:
    return bool(lockouts(ctx, ctx.access_rules, {ctx.config.users.super_username: [_ANY_ADDRESS]}))


def _raises_shared_buffers(observed: Observed, ctx: Context) -> bool:
    """No trial allocates them, because that could exhaust the memory of the running server."""
    name, present = "shared_buffers", current_parameters(observed)
    desired = amount(name, (ctx.postgresql.spec.postgresql.parameters or {}).get(name, "")) or 0
    return present is not None and desired > (amount(name, present.values.get(name, "")) or 0)
