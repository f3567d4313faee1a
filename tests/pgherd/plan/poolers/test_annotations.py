"""Annotations reach running pooler pods: their clients keep their connections."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.forecast.effects import take_effect
from pgherd.forecast.world import World
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import PatchObject
from tests.pgherd.plan.poolers.worlds import OTHERS, POOLED, pod, written
from tests.pgherd.plan.worlds import LEADER, make_cluster, plan


def patches(made: Plan) -> list[dict[str, str | None]]:
    return [
        step.patch["metadata"]["annotations"]
        for step in made.steps
        if isinstance(step, PatchObject) and step.name == "acid-demo-pooler-x"
    ]


@pytest.mark.parametrize(
    ("spec", "options", "metadata"),
    [
        ({"podAnnotations": {"stage": "test"}}, {}, {}),
        ({}, {"custom_pod_annotations": {"stage": "test"}}, {}),
        ({}, {"inherited_annotations": ["stage"]}, {"annotations": {"stage": "test"}}),
    ],
    ids=["manifest", "configuration", "inherited"],
)
def test_an_annotation_replaces_no_pod(spec: dict[str, Any], options: dict[str, Any], metadata: dict[str, Any]) -> None:
    made = plan(
        [LEADER], spec={**POOLED, **spec}, was=POOLED, options=options, had={}, metadata=metadata, extra=[pod()]
    )
    assert patches(made) == [{"stage": "test"}]
    step = written(made)
    assert not step.replaces_poolers
    assert "annotations" not in step.manifest["spec"]["template"]["metadata"]


def test_another_change_takes_the_annotations_along() -> None:
    spec = {**POOLED, "podAnnotations": {"stage": "test"}, "connectionPooler": {"mode": "transaction"}}
    step = written(plan([LEADER], spec=spec, was=POOLED))
    assert step.replaces_poolers
    assert step.manifest["spec"]["template"]["metadata"]["annotations"] == {"stage": "test"}


def test_an_obsolete_annotation_is_removed() -> None:
    """It is removed from the pods too, and foreign annotations stay."""
    first = make_cluster([LEADER], spec={**POOLED, "podAnnotations": {"stage": "test"}}, was=POOLED, extra=[pod()])
    world = World(first.observed, first.postgresql, first.config, first.now)
    for step in plan_cluster(first).effects:
        take_effect(world, step)
    assert not patches(plan_cluster(world.cluster))
    later = make_cluster([LEADER], spec=POOLED)
    world.manifest = later.postgresql
    assert patches(plan_cluster(world.cluster)) == [{"stage": None}]
    for _ in range(2):
        for step in plan_cluster(world.cluster).effects:
            take_effect(world, step)
    assert not plan_cluster(world.cluster).effects
    found = world.observed.child("Pod", "acid-demo-pooler-x")
    assert found is not None
    assert found.metadata.annotations == OTHERS
