"""Applies the rules of :mod:`pgherd.desired.patroni.tuning` to a cluster.

Invariant: all members share the values, so they fit the smallest. They grow only after every member has grown.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace

from pgherd.api.quantity import parse
from pgherd.desired.context import Context
from pgherd.desired.patroni.server_parameters import amount
from pgherd.desired.patroni.tuning import COMPRESSION, MB, MemberSize, Tuned, tune
from pgherd.desired.patroni.unusable_parameters import segment_megabytes
from pgherd.desired.per_context import per_context
from pgherd.desired.pods.resources import postgres_resources
from pgherd.errors import ManifestError
from pgherd.facts.capacities import capacities
from pgherd.facts.observed import Observed
from pgherd.facts.verdicts import Outcome, Scope
from pgjobs.image_defaults import IMAGE_PARAMETERS
from pgjobs.wal_volume import Stage

WORKERS = "autovacuum_max_workers"


def with_capacities(observed: Observed, ctx: Context) -> Context:
    """Return the context with the facts that tuning needs."""
    spec = ctx.postgresql.spec
    if spec.postgresql.tuning != "auto":
        return ctx
    present = capacities(observed, spec.number_of_instances)
    return replace(ctx, capacities=present)


@per_context
def tuned_parameters(ctx: Context) -> tuple[Tuned, ...]:
    """Return the derived parameters that the manifest does not set. Raises ManifestError for invalid resources."""
    server = ctx.postgresql.spec.postgresql
    if server.tuning != "auto":
        return ()
    written = {name.lower(): value for name, value in (server.parameters or {}).items()}
    held = [
        fault.path.rpartition(".")[2] for fault in ctx.verdicts.faults(Scope.TUNING, Outcome.PENDING, Outcome.REFUSED)
    ]
    return tuple(one for one in tune(_smallest_member(ctx, written)) if one.name not in (*written, *held))


def tuned_values(ctx: Context) -> dict[str, str]:
    return {one.name: one.value for one in tuned_parameters(ctx)}


def tuned_for_trial(observed: Observed, ctx: Context) -> dict[str, str]:
    """Return the values that a server may refuse. A build without lz4 would not start with that compression."""
    if ctx.postgresql.spec.postgresql.tuning != "auto":
        return {}
    try:
        values = tuned_values(replace(ctx, pod_version=observed.pod_version, server_version=observed.server_version))
    except ManifestError:
        return {}  # the concern of the StatefulSet reports it
    return {name: value for name, value in values.items() if name == COMPRESSION}


def _smallest_member(ctx: Context, written: Mapping[str, str]) -> MemberSize:
    spec = ctx.postgresql.spec
    # The pods keep the version from before an upgrade, to which a rollback returns.
    versions = (spec.postgresql.version, ctx.pod_version, ctx.server_version)
    # While the WAL moves, it must fit both volumes.
    wal, present = ctx.wal.volume, ctx.capacities
    is_separate = ctx.wal.stage is Stage.USE and not present.has_wal_with_data
    return MemberSize(
        major=min(int(version) for version in versions if version.isdecimal()),
        memory=_least_limit(ctx, "memory"),
        cores=_least_limit(ctx, "cpu"),
        volume=0 if is_separate else _least_size(present.volumes, spec.volume.size),
        wal_volume=_least_size(present.wal_volumes, wal.size) if wal else 0,
        segment=segment_megabytes(ctx) * MB,
        connections=whole_amount(written, "max_connections"),
        buffers=whole_amount(written, "shared_buffers"),
        vacuum_workers=whole_amount(written, WORKERS) or IMAGE_PARAMETERS[WORKERS],
    )


def _least_size(present: Sequence[int], requested: str) -> int:
    try:
        return min(present) if present else int(parse(requested))
    except ValueError:
        return 0  # the builder of the claim reports it


def _least_limit(ctx: Context, resource: str) -> int:
    desired = postgres_resources(ctx)[0].get("limits", {})
    amounts = (math.ceil(parse(limits.get(resource, "0"))) for limits in (desired, *ctx.capacities.limits))
    return min(filter(None, amounts), default=0)


def whole_amount(parameters: Mapping[str, str], name: str) -> int:
    """Return a number, or a size in bytes. It is 0 if the parameter is absent, negative or malformed."""
    value = amount(name, parameters.get(name, "")) or 0
    return int(value) if 0 < value < math.inf else 0
