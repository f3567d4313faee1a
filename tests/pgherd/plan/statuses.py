"""Computes a cluster's status for tests."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any
from unittest.mock import ANY

from pgherd.desired.replicas import replica_count
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from tests.pgherd.plan.worlds import (
    One,
    make_cluster,
)

THEN, NOW = "2026-03-02T11:00:00Z", "2026-03-02T12:00:00Z"
CHANGE = {"spec": {"resources": {"requests": {"cpu": "1"}}}, "was": {}}


def account(members: Sequence[One], previous: Any = "Running", **around: Any) -> StatusFacts:
    """``previous``: the stored summary, or the whole status. ``failures``, ``catalogs``: as in a pass.

    ``generation``: of the manifest; the status was written at 1.
    """
    failures, generation = around.pop("failures", ()), around.pop("generation", 1)
    catalogs = around.pop("catalogs", None)
    seen = make_cluster(members, metadata={"generation": generation}, **around)
    if catalogs is not None:
        seen = replace(seen, observed=replace(seen.observed, catalogs=catalogs))
    before = {"PostgresClusterStatus": previous, "observedGeneration": 1} if isinstance(previous, str) else previous
    return StatusFacts(seen.observed, plan_cluster(seen), replica_count(seen.context), failures, previous=before)


def summary(*members: One, **facts: Any) -> str:
    return str(derive_status(account(members, **facts), NOW)["PostgresClusterStatus"])


def conditions(*members: One, **facts: Any) -> dict[str, str]:
    return told(derive_status(account(members, **facts), NOW))


def told(status: Mapping[str, Any]) -> dict[str, str]:
    return {
        one["type"]: f"{one['status']} {one['reason']}" + (f": {one['message']}" if one["message"] else "")
        for one in status["conditions"]
    }


HEALTHY = {
    "RolledOut": "True AsWanted",
    "Ready": "True PrimaryUp: acid-demo-0 accepts writes",
    "Progressing": "False AsWanted",
    "Degraded": "False AsWanted",
    "ConfigurationValid": "True Valid",
    "Paused": "False Automatic",
    "ReplicaService": "True ReplicasServe: Service acid-demo-repl leads to acid-demo-1",
    "Replicating": ANY,  # see test_replicating.py
}
