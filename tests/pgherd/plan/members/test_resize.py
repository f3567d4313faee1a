"""Which changes of CPU and memory reach running pods, and when they become a rolling update."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from pgherd.forecast.forecast import until_settled
from pgherd.plan.members.resize import FALLBACK, KEPT_BUFFERS, FinishResize
from pgherd.plan.planner import plan_cluster
from pgjobs.keys import RESIZE, TEMPLATE_DIGEST
from tests.pgherd.plan.resizing import ONE, WAITS, ZERO, Resizing, sized
from tests.pgherd.plan.worlds import (
    CRASHING,
    LEADER,
    REPLICA,
    make_cluster,
)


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
