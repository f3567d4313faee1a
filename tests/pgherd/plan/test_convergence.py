"""From any start and any order of events, the plans reach the desired state and then stay empty."""

from __future__ import annotations

from random import Random
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from pgherd.facts.instances import WRITTEN_BY_OTHERS
from pgherd.facts.objects.view import fields
from pgherd.forecast.simulation import TRANSITIONS
from pgherd.plan.comparison.template import template_of
from pgherd.plan.deletion.tear_down import FINALIZER
from tests.pgherd.plan.life import MISSING_IMAGE, Life
from tests.pgherd.plan.worlds import lines
from tests.support.suite.tiers import is_exhaustive

IMAGE = "registry.example/spilo:1"
CHANGES = st.fixed_dictionaries(
    {},
    optional={
        "numberOfInstances": st.integers(0, 4),
        "hibernated": st.booleans(),
        "dockerImage": st.sampled_from([IMAGE, MISSING_IMAGE]),
        "resources": st.sampled_from(["1", "2"]).map(lambda cpu: {"requests": {"cpu": cpu}}),
        "podAnnotations": st.sampled_from([{}, {"a": "1"}, {"a": "2", "b": "1"}]),
        "volume": st.sampled_from([{"size": "5Gi"}, {"size": "7Gi"}]),
        "postgresql": st.sampled_from(["100", "200", "50"]).map(
            lambda number: {"version": "18", "parameters": {"max_connections": number}}
        ),
    },
)
FAST = settings(
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    # A history is hard to shrink: that takes minutes and rarely makes it clearer.
    phases=[Phase.explicit, Phase.reuse, Phase.generate],
)
LAST: dict[str, Any] = {"resources": {"requests": {"cpu": "3"}}, "volume": {"size": "9Gi"}, "dockerImage": IMAGE}


def assert_desired_state(life: Life) -> None:
    """Assert that the cluster has the desired state and reports this."""
    observed, desired = life.world.observed, life.desired
    assert [instance.ordinal for instance in observed.instances] == list(range(desired)), str(life)
    assert observed.statefulset is not None
    template = template_of({"spec": {"template": fields(observed.statefulset.spec.template)}})
    for instance in observed.instances:
        assert instance.template == template
        assert instance.member is not None
        assert not instance.member.pending_restart
        assert not instance.flagged
        annotations = {key: text for key, text in instance.annotations.items() if key not in WRITTEN_BY_OTHERS}
        assert annotations == life.spec.get("podAnnotations", {})
        assert observed.claims[f"pgdata-{instance.name}"].spec.storage == "9Gi"
    assert (observed.leader is None) == (desired == 0)
    # Nothing more is planned, and the status stays as it is.
    plan = life.plan()
    assert lines(plan) == []
    status = life.status
    assert status["PostgresClusterStatus"] == "Running"
    assert life.derive(plan) == status
    states = {condition["type"]: condition["status"] for condition in status["conditions"]}
    assert states["Ready"] == str(desired > 0)
    assert (states["Progressing"], states["Degraded"]) == ("False", "False")


@pytest.mark.sampled
@settings(FAST, max_examples=60 if is_exhaustive() else 20)
@given(
    rng=st.randoms(use_true_random=False),
    changes=st.lists(CHANGES, max_size=4),
    parallel=st.booleans(),
    last=st.integers(0, 3),
    asleep=st.booleans(),
)
def test_any_history_ends_in_the_desired_state(
    rng: Random, changes: list[dict[str, Any]], parallel: bool, last: int, asleep: bool
) -> None:
    life = Life.begin({"pod_management_policy": "parallel" if parallel else "ordered_ready"}, volume={"size": "5Gi"})
    for change in changes:
        for _ in range(rng.randint(0, 8)):
            life.reconcile()
            for happening in rng.sample(TRANSITIONS, rng.randint(0, len(TRANSITIONS))):
                life.transition(happening)
            life.trouble(rng)
        life.change(**change)
    life.change(**LAST, numberOfInstances=last, hibernated=asleep)
    life.settle()
    assert_desired_state(life)


@pytest.mark.parametrize("parallel", [False, True])
def test_a_clean_life(parallel: bool) -> None:
    life = Life.begin({"pod_management_policy": "parallel" if parallel else "ordered_ready"}, volume={"size": "5Gi"})
    life.settle()
    assert len(life.world.observed.instances) == 2
    for change in (
        {"numberOfInstances": 4},
        {"resources": {"requests": {"cpu": "2"}}},
        {"postgresql": {"version": "18", "parameters": {"max_connections": "200"}}},
        {"numberOfInstances": 1},
        {"podAnnotations": {"a": "1"}},
        {"podAnnotations": {}},
        {**LAST, "numberOfInstances": 3},
    ):
        life.change(**change)
        life.settle()
    assert_desired_state(life)


def test_a_broken_template_costs_one_replica_and_its_correction_repairs_it() -> None:
    life = Life.begin(volume={"size": "9Gi"}, numberOfInstances=3)
    life.settle()
    life.change(dockerImage=MISSING_IMAGE)
    with pytest.raises(AssertionError, match="no end in sight"):
        life.settle(30)
    instances = life.world.observed.instances
    assert [instance.trouble for instance in instances] == ["", "ErrImagePull", ""]
    assert sum(instance.is_healthy for instance in instances) == 2
    assert life.world.observed.leader is not None
    assert life.status["PostgresClusterStatus"] == "UpdateFailed"
    life.change(**LAST)
    life.settle()
    assert_desired_state(life)


def test_a_rolling_update_recreates_each_pod_once_and_switches_over_once() -> None:
    life = Life.begin(volume={"size": "9Gi"}, numberOfInstances=3)
    life.settle()
    life.change(resources={"requests": {"cpu": "2"}})
    steps: list[str] = []
    for _ in range(60):
        steps += [step.describe() for step in life.reconcile().effects if step.subject.startswith("Pod/")]
        if not life.everything_happens() and not list(life.plan().steps):
            break
    assert steps == [
        "recreate Pod/acid-demo-1",
        "recreate Pod/acid-demo-2",
        "switch over from acid-demo-0 to acid-demo-1",
        "recreate Pod/acid-demo-0",
    ]


@settings(FAST, max_examples=25)
@given(rng=st.randoms(use_true_random=False), before=st.integers(0, 12))
def test_deletion_at_any_time_leaves_nothing(rng: Random, before: int) -> None:
    life = Life.begin({"enable_finalizers": True, "enable_last_copy_deletion": True}, volume={"size": "5Gi"})
    for _ in range(before):
        life.reconcile()
        for happening in rng.sample(TRANSITIONS, rng.randint(0, len(TRANSITIONS))):
            life.transition(happening)
    if not life.resource.metadata.finalizers:
        life.reconcile()
    assert life.resource.metadata.finalizers == (FINALIZER,)
    life.delete()
    for number in range(60):
        plan = life.reconcile()
        # First in any order, then fairly: chance alone may never let the pods end.
        happenings = TRANSITIONS if number > 30 else rng.sample(TRANSITIONS, rng.randint(0, len(TRANSITIONS)))
        for happening in happenings:
            life.transition(happening)
        if not life.resource.metadata.finalizers:
            break
        assert list(plan.steps)
    assert not life.resource.metadata.finalizers
    assert not any(life.world.observed.children.values())
    assert not life.world.observed.instances
