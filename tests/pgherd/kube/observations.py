"""The observation of a cluster whose resource comes from an API server."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.plan.planner import plan_cluster
from pgherd.planning.passes import PlannedPass
from tests.pgherd.plan.worlds import One, make_cluster


def looked(resource: PostgresqlResource, members: list[One], **around: Any) -> PlannedPass:
    seen = make_cluster(members, **around)
    seen = replace(seen, observed=replace(seen.observed, resource=resource))
    return PlannedPass(seen.observed, plan_cluster(seen), seen.context)
