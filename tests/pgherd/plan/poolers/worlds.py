"""Pooler pods, and the Deployment that a plan writes for them."""

from __future__ import annotations

from typing import Any

from pgherd.plan.plan import Plan
from pgherd.plan.steps import Apply

POOLED = {"enableConnectionPooler": True}
OTHERS = {"kubectl.kubernetes.io/restartedAt": "now"}


def pod(**annotations: str) -> dict[str, Any]:
    labels = {"cluster-name": "acid-demo", "connection-pooler": "acid-demo-pooler"}
    metadata = {"name": "acid-demo-pooler-x", "labels": labels, "annotations": {**OTHERS, **annotations}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata}


def written(made: Plan) -> Apply:
    (step,) = [step for step in made.steps if isinstance(step, Apply) and step.manifest["kind"] == "Deployment"]
    return step
