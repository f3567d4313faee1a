"""Which changes of CPU and memory reach running pods, and when they become a rolling update."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from pgherd.facts.instances import TEMPLATE_DIGEST
from pgherd.facts.pods import Pod
from pgherd.facts.resizes import RESIZE
from pgherd.facts.view import fields
from pgherd.forecast.effects import take_effect
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.pods import controllers_observe
from pgherd.forecast.world import World
from pgherd.observe.instances import instances
from pgherd.plan.members.resize import FALLBACK, KEPT_BUFFERS, FinishResize, ResizePod
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply
from tests.pgherd.plan.worlds import (
    CRASHING,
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


def test_pods_get_the_new_digest_only_after_their_node_reports_the_amounts() -> None:
    cluster = Resizing(sized()).want(sized(cpu="2"))
    reason = "(the resources changed: postgres limits.cpu 1 → 2)"
    assert cluster.lines() == [
        *(f"resize Pod/{ZERO} in place {reason}", WAITS[0]),
        *(f"resize Pod/{ONE} in place {reason}", WAITS[1]),
    ]
    cluster.request()
    assert cluster.lines() == WAITS
    cluster.report(ONE)
    assert cluster.lines() == [WAITS[0], f"record the resize on Pod/{ONE} (its node has applied the resize)"]
    steps = (step for section in plan_cluster(cluster.world.cluster).sections for step in section.steps)
    digest = cluster.world.cluster.statefulset["spec"]["template"]["metadata"]["annotations"][TEMPLATE_DIGEST]
    assert [step.patch["metadata"]["annotations"] for step in steps if isinstance(step, FinishResize)] == [
        {TEMPLATE_DIGEST: digest, RESIZE: None}
    ]


def test_a_resize_is_not_rolled_out_before_kubernetes_has_observed_the_statefulset():
    cluster = Resizing(sized()).want(sized(cpu="2"))
    seen = cluster.world.observed.statefulset
    earlier = msgspec.structs.replace(seen.status, observed_generation=seen.metadata.generation - 1)
    cluster.world.put("StatefulSet", msgspec.structs.replace(seen, status=earlier))
    assert cluster.lines() == ["wait (pods are resized once the StatefulSet has the new template)"]


def test_the_forecast_has_no_restart_and_waits_for_no_window() -> None:
    closed = {"maintenanceWindows": ["Sun:02:00-04:00"]}
    options = {"maintenance_window_operations": ["rolling_update", "restart"]}
    cluster = Resizing(sized() | closed, options=options)
    cluster.world.manifest = make_cluster([LEADER, REPLICA], spec=sized(memory="2Gi") | closed).postgresql
    ahead = until_settled(cluster.world)
    assert [(item.step.describe(), item.step.impact, item.begins) for item in ahead.steps] == [
        ("apply StatefulSet/acid-demo", "none", None),
        (f"resize Pod/{ZERO} in place", "none", None),
        (f"resize Pod/{ONE} in place", "none", None),
    ]
    assert ahead.notes == (FALLBACK, KEPT_BUFFERS)


LIMIT = {"env": [{"name": "HEAP", "valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}}]}
UNLIMITED = {"resources": {"requests": {"cpu": "100m", "memory": "1Gi"}}}


@pytest.mark.parametrize(
    ("was", "spec", "reason"),
    [
        ({}, sized(), "its QoS class changes from BestEffort to Burstable"),
        (sized(), sized(cpu="100m"), "its QoS class changes from Burstable to Guaranteed"),
        (sized(), UNLIMITED, "limits.cpu of container postgres is removed"),
        (sized(), sized(memory="1023Mi"), "the memory limit of container postgres is lowered"),
        (UNLIMITED, sized(), "the memory limit of container postgres is lowered"),
        (
            sized() | LIMIT,
            sized(memory="2Gi") | LIMIT,
            "the variable HEAP of container postgres is set from its resources",
        ),
    ],
)
def test_changes_that_need_a_new_pod(was: dict[str, Any], spec: dict[str, Any], reason: str) -> None:
    assert Resizing(was).want(spec).lines() == [f"recreate Pod/{ONE} (it cannot be resized in place: {reason})"]


@pytest.mark.parametrize(
    ("was", "spec"),
    [
        (sized(), sized(cpu="500m")),
        (sized(), {"resources": {**sized()["resources"], "requests": {"cpu": "100m", "memory": "200Mi"}}}),
        (sized() | LIMIT, sized(cpu="2") | LIMIT),
        (sized(cpu="100m"), sized(cpu="100m", memory="1.1Gi")),
    ],
)
def test_changes_that_need_none(was: dict[str, Any], spec: dict[str, Any]) -> None:
    assert Resizing(was).want(spec).lines()[0].startswith(f"resize Pod/{ZERO} in place")


@pytest.mark.parametrize(
    "more", [{"env": [{"name": "A", "value": "b"}]}, {"dockerImage": "other"}], ids=["variable", "image"]
)
def test_another_change_at_the_same_time_recreates_without_a_resize(more: dict[str, Any]) -> None:
    (line,) = Resizing(sized()).want(sized(cpu="2") | more).lines()
    assert line.startswith(f"recreate Pod/{ONE}")


def test_a_resize_after_an_unfinished_rolling_update_does_not_hide_it() -> None:
    variable = {"env": [{"name": "A", "value": "b"}]}
    (line,) = Resizing(sized()).want(sized() | variable).want(sized(cpu="2") | variable).lines()
    assert line.startswith(f"recreate Pod/{ONE} (the pod template changed")


def test_a_pod_without_a_running_container_is_recreated_after_the_others_are_resized() -> None:
    cluster = Resizing(sized(), (LEADER, CRASHING)).want(sized(cpu="2"))
    cluster.request()
    assert cluster.lines() == WAITS[:1]
    cluster.report(ZERO)
    assert cluster.lines()[1].startswith(f"recreate Pod/{ONE} (the pod template changed")


def test_a_refusal_starts_the_rolling_update() -> None:
    cluster = Resizing(sized()).want(sized(cpu="2"))
    cluster.request(refused="forbidden (403)")
    assert cluster.lines() == [f"recreate Pod/{ONE} (it cannot be resized in place: forbidden (403))"]


@pytest.mark.parametrize(
    ("answer", "seconds", "reason"),
    [
        ("Infeasible", 15, "its node reports Infeasible: no cpu"),
        ("Deferred", 120, "its node reports Deferred: no cpu"),
        ("", 120, "its node did not apply the resize"),
    ],
)
def test_only_the_pod_whose_node_has_no_room_is_recreated(answer: str, seconds: int, reason: str) -> None:
    cluster = Resizing(sized()).want(sized(cpu="2"))
    cluster.request()
    cluster.report(ZERO)
    cluster.answer(ONE, answer)
    assert cluster.lines(after=seconds - 1)[1:] == WAITS[1:]
    assert cluster.lines(after=1)[1:] == [f"recreate Pod/{ONE} (it cannot be resized in place: {reason})"]
    cluster.report(ONE)
    assert [line.split(" on ")[0] for line in cluster.lines()] == ["record the resize"] * 2, "late is good enough"


@pytest.mark.parametrize("memory", ["1Gi", "2Gi"], ids=["reverted", "corrected"])
def test_an_infeasible_request_is_replaced_in_place(memory: str) -> None:
    cluster = Resizing(sized()).want(sized(memory="1000Gi"))
    cluster.request()
    cluster.answer(ONE, "Infeasible")
    cluster.want(sized(memory=memory))
    assert f"limits.memory 1000Gi → {memory}" in cluster.lines(after=600)[2]


def test_a_refused_resize_that_is_taken_back_keeps_pods_with_the_defaults_of_a_limit_range() -> None:
    cluster = Resizing({})
    for name, body in cluster.bodies.items():
        body["spec"]["containers"][0]["resources"] = {"requests": {"memory": "100Mi"}}
        cluster.report(name)
    for memory in ("512Ti", "511Ti"):
        cluster.want({"resources": {"requests": {"memory": memory}}}).request(refused="exceeded quota")
    recorded = [f"record the resize on Pod/{name} (its node has applied the resize)" for name in (ZERO, ONE)]
    assert cluster.want({}).lines() == recorded
