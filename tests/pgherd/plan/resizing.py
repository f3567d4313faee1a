"""A simulated cluster whose pods are resized in place."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec

from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.view import fields
from pgherd.forecast.effects import take_effect
from pgherd.forecast.pods import controllers_observe
from pgherd.forecast.world import World
from pgherd.observe.instances import instances
from pgherd.plan.members.resize import ResizePod
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply
from tests.pgherd.plan.worlds import (
    LEADER,
    REPLICA,
    One,
    checked,
    decoded,
    lines,
    make_cluster,
    pod,
    written_manifest,
)

ZERO, ONE = "acid-demo-0", "acid-demo-1"
NO_DEFAULTS = {f"default_{name}_{half}": "" for name in ("cpu", "memory") for half in ("request", "limit")}
WAITS = [f"wait (waiting for the node to resize {name})" for name in (ZERO, ONE)]


def sized(cpu: str = "1", memory: str = "1Gi", **requests: str) -> dict[str, Any]:
    return {"resources": {"requests": {"cpu": "100m", **requests}, "limits": {"cpu": cpu, "memory": memory}}}


class Resizing:
    """A cluster whose pods were created from ``was``, on nodes that report resources."""

    def __init__(self, was: dict[str, Any], members: tuple[One, ...] = (LEADER, REPLICA), **around: Any) -> None:
        around["options"] = NO_DEFAULTS | around.get("options", {})
        cluster = make_cluster(members, spec=was, **around)
        self.members, self.around = members, around
        self.world = World(cluster.observed, cluster.postgresql, cluster.config, cluster.now)
        self.bodies: dict[str, dict[str, Any]] = {}
        for ordinal, member in enumerate(members):
            body = pod(ordinal, member, cluster.observed.instances[ordinal].template, {})
            self.bodies[body["metadata"]["name"]] = body
            self.specify(body["metadata"]["name"])
            self.report(body["metadata"]["name"])

    def want(self, spec: dict[str, Any]) -> Resizing:
        """Change the manifest, and let the operator write the StatefulSet."""
        self.world.manifest = written_manifest(make_cluster(self.members, spec=spec, **self.around))
        self.world.observed = replace(self.world.observed, manifest=self.world.manifest)
        for step in plan_cluster(checked(self.world.cluster)).effects:
            if isinstance(step, Apply):
                take_effect(self.world, step)
        controllers_observe(self.world)
        return self

    def specify(self, name: str) -> None:
        """Give the pod's spec the containers of the StatefulSet, with Kubernetes' default requests."""
        assert self.world.observed.statefulset is not None
        containers = fields(self.world.observed.statefulset.spec.template)["spec"]["containers"]
        for resources in (one.setdefault("resources", {}) for one in containers):
            resources["requests"] = resources.get("limits", {}) | resources.get("requests", {})
        self.bodies[name]["spec"]["containers"] = containers
        self.observe()

    def report(self, name: str) -> None:
        body = self.bodies[name]
        body["status"]["containerStatuses"][0]["resources"] = body["spec"]["containers"][0]["resources"]
        self.observe()

    def request(self, refused: str = "") -> None:
        for step in plan_cluster(self.world.cluster).effects:
            if isinstance(step, ResizePod):
                request = msgspec.structs.replace(step.request, refused=refused)
                self.bodies[step.name]["metadata"]["annotations"] |= request.annotation
                self.observe() if refused else self.specify(step.name)

    def answer(self, name: str, reason: str) -> None:
        condition = {"type": "PodResizePending", "status": "True", "reason": reason, "message": "no cpu"}
        self.bodies[name]["status"]["conditions"].append(condition)
        self.observe()

    def observe(self) -> None:
        pods = [view for view in map(decoded, self.bodies.values()) if isinstance(view, Pod)]
        for view in pods:
            self.world.put("Pod", view)
        before = self.world.observed
        seen = zip(instances(pods, before.patroni, "spilo-role"), before.instances, strict=False)
        known = [replace(new, status=old.status) for new, old in seen]
        self.world.observed = replace(before, instances=(*known, *before.instances[len(known) :]))

    def lines(self, after: float = 0) -> list[str]:
        self.world.now += timedelta(seconds=after)
        told = lines(plan_cluster(self.world.cluster), "resize", "restarts", "rolling update")
        return [line for line in told if "rolling update continues" not in line]
