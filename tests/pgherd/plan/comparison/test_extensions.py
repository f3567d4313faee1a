"""Members get other extensions only after a separate pod has tried them."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from pgherd.facts.extensions import have_image_volumes
from pgherd.facts.objects.shared_objects import Node
from pgherd.forecast.effects import take_effect
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from pgherd.plan.check_steps import CheckTemplate
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply
from pgjobs.keys import CHECK_RESULT
from tests.pgherd.plan.template_checks import (
    CHECK,
    CHECKING,
    DELETE,
    HELD,
    NO_IMAGE,
    PASSED,
    UPGRADED,
    check,
    told,
    world,
)
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, One

IVM: dict[str, Any] = {"extensions": [{"name": "pg_ivm", "image": "ivm:1"}]}
NOTE = f"note {CHECK_RESULT} on postgresql/acid-demo"


def delivery(made: World) -> tuple[list[str], list[str]]:
    """Return the images of the template's volumes and of its init containers."""
    spec = made.cluster.statefulset["spec"]["template"]["spec"]
    mounted = [volume["image"]["reference"] for volume in spec["volumes"] if "image" in volume]
    return mounted, [container["image"] for container in spec.get("initContainers", [])]


def test_the_forecast_has_the_check_before_the_rolling_update() -> None:
    ahead = until_settled(world(IVM, LEADER, REPLICA, was={}))
    assert [item.step.describe() for item in ahead.steps] == [
        CHECK,
        "apply StatefulSet/acid-demo",
        DELETE,
        "recreate Pod/acid-demo-1",
        "switch over from acid-demo-0 to acid-demo-1",
        "recreate Pod/acid-demo-0",
    ]


def test_a_failed_check_changes_nothing_until_the_manifest_is_corrected() -> None:
    made = world(IVM, was={})
    assert told(made) == [CHECK, CHECKING]
    assert check(made, {"terminated": {"exitCode": 1, "message": "no files for PostgreSQL 18"}}) == ["copy"]
    noted, held = told(made)
    assert noted == NOTE
    assert held.startswith(f"{HELD}spec.extensions failed the image check: no files for PostgreSQL 18. To fix: correct")
    assert plan_cluster(made.cluster).blocked[0].alarm
    made.manifest = world({"extensions": [{"name": "pg_ivm", "image": "ivm:2"}]}).manifest
    assert told(made) == [DELETE, CHECK, CHECKING]
    made.manifest = world({}).manifest
    assert told(made) == [DELETE]


def test_image_volumes_are_used_if_they_pass_and_are_then_kept() -> None:
    made = world(IVM, was={}, mounts=True)
    assert check(made, PASSED) == ["mount", "copy"]
    assert delivery(made) == (["ivm:1"], [])
    until_settled(made)
    made.observed = replace(made.observed, image_volumes=False)
    assert (told(made), delivery(made)) == ([], (["ivm:1"], []))
    made.remove("StatefulSet", "", "acid-demo")
    assert (told(made), delivery(made)) == (["create StatefulSet/acid-demo"], (["ivm:1"], []))


@pytest.mark.parametrize("hangs", [False, True])
def test_init_containers_are_tried_if_image_volumes_fail(hangs: bool) -> None:
    made = world(IVM, was={}, mounts=True)
    check(made, {"waiting": {"reason": "ContainerCreating" if hangs else "CreateContainerError"}}, "Pending")
    if hangs:
        assert told(made) == ["wait", CHECKING]
        made.now += timedelta(minutes=4)
    assert check(made, PASSED) == ["copy"]
    take_effect(made, next(step for step in plan_cluster(made.cluster).effects if isinstance(step, Apply)))
    assert delivery(made) == ([], ["ivm:1"])


def test_a_missing_image_is_named_once() -> None:
    made = world(IVM, was={}, mounts=True)
    check(made, NO_IMAGE, "Pending")
    check(made, NO_IMAGE, "Pending")
    assert told(made)[-1].count("ErrImagePull: not found") == 1


PRELOADS = {"postgresql": {"version": "18", "parameters": {"shared_preload_libraries": "pg_ivm"}}}


@pytest.mark.parametrize(
    ("was", "spec", "is_checked"),
    [
        (IVM, IVM | {"dockerImage": "other"}, True),
        (IVM | PRELOADS, PRELOADS, True),
        (IVM, {}, False),
        (IVM, IVM | {"env": [{"name": "A", "value": "b"}]}, False),
        ({}, PRELOADS, False),
    ],
    ids=["database image", "removed but preloaded", "removed", "unrelated", "never had any"],
)
def test_which_changes_are_checked(was: dict[str, Any], spec: dict[str, Any], is_checked: bool) -> None:
    assert told(world(spec, was=was))[0] == (CHECK if is_checked else "apply StatefulSet/acid-demo")


RUM = {"name": "rum", "image": "rum:1", "preload": ["rum"]}
BOTH = {"extensions": [RUM, *IVM["extensions"]]}
REMOVAL = "the removal of rum from spec.extensions is held back: "


def removing(spec: dict[str, Any], *members: One, used: str = "it is used") -> World:
    made = world(spec, *members, was=BOTH)
    made.manifest = world(spec).manifest  # as written, without the held entry
    made.observed = replace(made.observed, used_extensions={"rum": used} if used else {})
    return made


def test_a_used_extension_stays_while_the_rest_of_the_manifest_applies() -> None:
    assert told(removing(IVM)) == [f"{REMOVAL}it is used"]
    made = removing(IVM | {"env": [{"name": "A", "value": "b"}]})
    assert told(made)[:2] == [f"{REMOVAL}it is used", "apply StatefulSet/acid-demo"]
    assert delivery(made) == ([], ["rum:1", "ivm:1"])


def test_an_extension_stays_while_a_rollback_may_need_it() -> None:
    reason = "the data kept for a rollback may use it. To fix: pgherd upgrade acid-demo --confirm"
    assert told(removing(IVM, UPGRADED, used="")) == [REMOVAL + reason]


@pytest.mark.parametrize(
    ("spec", "member", "used", "is_held"),
    [
        (IVM, LEADER, "", False),
        ({"extensions": [RUM | {"name": "renamed"}]}, LEADER, "it is used", False),
        (IVM, CRASHING.but(message='pulling image "rum:1" failed'), "no leader", False),
        (IVM, CRASHING, "no leader", True),
    ],
    ids=["unused", "renamed", "its image stops the pods", "down for another reason"],
)
def test_which_removals_are_held(spec: dict[str, Any], member: One, used: str, is_held: bool) -> None:
    assert told(removing(spec, member, used=used))[0] == (REMOVAL + used if is_held else CHECK)


@pytest.mark.parametrize(("image", "majors"), [("rum:2", ["18", "17"]), ("rum:1", ["18"])])
def test_a_replaced_image_must_allow_the_rollback_of_an_upgrade(image: str, majors: list[str]) -> None:
    made = world({"extensions": [RUM | {"image": image}, *IVM["extensions"]]}, UPGRADED, was={"extensions": [RUM]})
    (step,) = (step for step in plan_cluster(made.cluster).effects if isinstance(step, CheckTemplate))
    assert step.pods[0]["spec"]["containers"][0]["args"] == majors


def test_the_image_need_not_allow_a_return_to_a_version_that_was_rolled_back() -> None:
    rolled_back = LEADER.but(annotations={"pgherd.io/former-data": '{"version": "19", "identifier": "7"}'})
    made = world({"extensions": [RUM | {"image": "rum:2"}]}, rolled_back, was={"extensions": [RUM]})
    (step,) = (step for step in plan_cluster(made.cluster).effects if isinstance(step, CheckTemplate))
    assert step.pods[0]["spec"]["containers"][0]["args"] == ["18"]


def test_an_upgrade_waits_for_the_extensions_and_both_versions_are_checked() -> None:
    made = world(IVM | {"postgresql": {"version": "18"}}, was={"postgresql": {"version": "17"}})
    made.observed = replace(made.observed, children={**made.observed.children, "PostgresOperation": {}})
    steps = [item.step for item in until_settled(made).changes]
    (step,) = (step for step in steps if isinstance(step, CheckTemplate))
    assert step.pods[0]["spec"]["containers"][0]["args"] == ["17", "18"]
    names = [type(getattr(step, "step", step)).__name__ for step in steps]
    assert names.index("RecreatePod") < names.index("StartUpgrade")


@pytest.mark.parametrize(
    ("nodes", "supported"),
    [
        ([("v1.35.1-eks-1", "containerd://2.1.4"), ("v1.33.0", "cri-o://1.33.2")], True),
        ([("v1.35.1", "containerd://2.1.4"), ("v1.35.1", "containerd://1.7.27")], False),
        ([("v1.32.9", "containerd://2.1.4")], False),
        ([("v1.35.1", "docker://28.1")], False),
        ([], False),
    ],
)
def test_all_nodes_must_support_image_volumes(nodes: list[tuple[str, str]], supported: bool) -> None:
    infos = [{"kubeletVersion": kubelet, "containerRuntimeVersion": runtime} for kubelet, runtime in nodes]
    assert have_image_volumes(msgspec.convert({"status": {"nodeInfo": info}}, Node) for info in infos) is supported
