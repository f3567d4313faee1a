"""Keeps the lookup schema of poolers in the members' pods if the new one is unusable.

With it, the pods would become ready and then refuse every pooled login.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.databases.pooler_lookup import desired_lookup
from pgherd.desired.poolers.settings import runs_beside_postgresql
from pgherd.errors import Fault
from pgherd.facts.observed import Observed
from pgherd.facts.verdicts import FieldVerdict, Outcome


def check_pooler_schema(observed: Observed, ctx: Context) -> Iterator[FieldVerdict]:
    spec, live = ctx.postgresql.spec, observed.statefulset
    if live is None or spec.connection_pooler is None or not runs_beside_postgresql(ctx):
        return
    fault = desired_lookup(ctx)
    if not isinstance(fault, Fault):
        return
    containers = live.requested_template["spec"]["containers"]
    variables = (one for container in containers for one in container.get("env") or ())
    present = next((one.get("value") for one in variables if one["name"] == "PGSCHEMA"), None)
    if present not in (None, fault.value):
        yield FieldVerdict(Outcome.REFUSED, fault, {("connection_pooler", "schema_"): present})
