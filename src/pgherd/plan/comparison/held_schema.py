"""Keeps the lookup schema of poolers in the members' pods if the new one is unusable.

With it, the pods would become ready and then refuse every pooled login.
"""

from __future__ import annotations

from dataclasses import replace

from pgherd.desired.context import Context
from pgherd.desired.databases.pooler_lookup import desired_lookup
from pgherd.desired.poolers.settings import runs_beside_postgresql
from pgherd.errors import Fault
from pgherd.facts.observed import Observed


def with_held_schema(observed: Observed, ctx: Context) -> Context:
    spec, live = ctx.postgresql.spec, observed.statefulset
    if live is None or spec.connection_pooler is None or not runs_beside_postgresql(ctx):
        return ctx
    fault = desired_lookup(ctx)
    if not isinstance(fault, Fault):
        return ctx
    containers = live.requested_template["spec"]["containers"]
    variables = (one for container in containers for one in container.get("env") or ())
    present = next((one.get("value") for one in variables if one["name"] == "PGSCHEMA"), None)
    if present in (None, fault.value):
        return ctx
    pooler = spec.connection_pooler.model_copy(update={"schema_": present})
    postgresql = ctx.postgresql.model_copy(update={"spec": spec.model_copy(update={"connection_pooler": pooler})})
    return replace(ctx, postgresql=postgresql, held_parameters=(*ctx.held_parameters, fault))
