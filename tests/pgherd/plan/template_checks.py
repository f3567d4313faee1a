"""Clusters whose new pod template is checked in a separate pod."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pgherd.forecast.world import World
from pgherd.plan.check_steps import CheckTemplate
from pgherd.plan.planner import plan_cluster
from tests.pgherd.plan.worlds import LEADER, NOW, One, decoded, lines, make_cluster, written_manifest

CHECK = "check the new pod template in a separate pod"
DELETE = "delete the pod that checked the pod template"
HELD = "the new pod template is held back: "
CHECKING = f"{HELD}it is being checked in a separate pod"
PASSED = {"terminated": {"exitCode": 0}}
NO_IMAGE = {"waiting": {"reason": "ErrImagePull", "message": "not found"}}


def world(spec: dict[str, Any], *members: One, mounts: bool = False, **around: Any) -> World:
    cluster = make_cluster(members or [LEADER], spec=spec, **around)
    return World(
        replace(cluster.observed, image_volumes=mounts), written_manifest(cluster), cluster.config, cluster.now
    )


def told(made: World) -> list[str]:
    found = lines(plan_cluster(made.cluster), "template check", "pods", "rolling update")
    return [line if line.startswith(HELD) else line.partition(" (")[0] for line in found]


def check(made: World, state: dict[str, Any], phase: str = "Running") -> list[str]:
    """Create the planned check pod with a container state. Return the deliveries that the step offered."""
    (step,) = (step for step in plan_cluster(made.cluster).effects if isinstance(step, CheckTemplate))
    pod = step.pods[0]
    metadata = {**pod["metadata"], "uid": made.uid(), "creationTimestamp": NOW.isoformat()}
    status = {"phase": phase, "containerStatuses": [{"name": "check", "state": state}]}
    made.put("Pod", decoded({**pod, "metadata": metadata, "status": status}))
    return [pod["metadata"]["name"].rpartition("-")[2] for pod in step.pods]


UPGRADED = LEADER.but(annotations={"pgherd.io/former-data": '{"version": "17", "identifier": "7"}'})
