"""A wait succeeds only with evidence for the change that it awaits."""

from __future__ import annotations

import pytest

from pgherd.client.views.rollouts import RolloutState, rollout_of
from pgjobs.keys import MAINTENANCE_UNTIL

DONE = {"type": "RolledOut", "status": "True", "reason": "AsWanted"}
WINDOW = {"type": "RolledOut", "status": "False", "reason": "Blocked", "details": {"awaitsWindow": True}}
SPEC = {"volume": {"size": "2Gi"}, "sidecars": [{"name": "a", "ports": [{"containerPort": 1, "protocol": "TCP"}]}]}


def resource(condition, generation=1, **annotations):
    metadata = {"namespace": "default", "name": "acid-a", "generation": generation, "annotations": annotations}
    return {"metadata": metadata, "spec": SPEC, "status": {"observedGeneration": 1, "conditions": [condition]}}


@pytest.mark.parametrize("condition", [DONE, WINDOW])
def test_the_status_of_an_earlier_generation_proves_nothing(condition):
    assert rollout_of(resource(condition, generation=2)).state is RolloutState.IN_PROGRESS


@pytest.mark.parametrize(
    ("sent", "state"),
    [
        ({"volume": {"size": "2Gi", "iops": None}, "tls": {"secretName": None}}, RolloutState.DONE),
        ({"sidecars": [{"name": "a", "ports": [{"containerPort": 1}]}]}, RolloutState.DONE),
        ({"volume": {"size": "3Gi"}}, RolloutState.FAILED),
        ({"sidecars": None}, RolloutState.FAILED),
        ({"sidecars": []}, RolloutState.FAILED),
    ],
)
def test_an_edit_that_was_taken_back_has_failed(sent, state):
    assert rollout_of(resource(DONE), {"spec": sent}).state is state


@pytest.mark.parametrize(("year", "state"), [(2000, RolloutState.HELD_BACK), (2999, RolloutState.IN_PROGRESS)])
def test_a_window_holds_nothing_back_after_pgherd_now(year, state):
    assert rollout_of(resource(WINDOW, **{MAINTENANCE_UNTIL: f"{year}-01-01T00:00:00Z"})).state is state


@pytest.mark.parametrize(
    ("present", "rejected", "patch", "state"),
    [
        ("one", False, None, RolloutState.DONE),
        ("two", False, None, RolloutState.IN_PROGRESS),
        ("two", True, None, RolloutState.IN_PROGRESS),
        ("one", True, None, RolloutState.HELD_BACK),
        ("one", True, {"spec": SPEC}, RolloutState.DONE),
        (None, True, None, RolloutState.DONE),
    ],
)
def test_a_status_counts_only_for_the_configuration_that_it_has_seen(present, rejected, patch, state):
    cluster = resource(DONE)
    seen = {"kind": "ConfigMap", "namespace": "ops", "name": "settings", "version": "one", "rejected": rejected}
    cluster["status"]["observedConfiguration"] = seen
    assert rollout_of(cluster, patch, {"ConfigMap ops/settings": present} if present else {}).state is state
