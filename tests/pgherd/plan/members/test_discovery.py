"""Discovery settings cannot change in a cluster of several pods."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.plan.configuration_change import Disruption, consequence
from pgherd.plan.planner import plan_cluster
from tests.pgherd.desired.contexts import context, manifest
from tests.pgherd.plan.worlds import LEADER, PREVIOUS, REPLICA, checked, effects, lines, make_cluster, plan

MOVES: list[tuple[dict[str, Any], str]] = [
    ({"kubernetes_use_configmaps": False}, "kubernetes_use_configmaps"),
    ({"cluster_labels": {"application": "other"}}, "kubernetes.cluster_labels"),
    ({"cluster_name_label": "cluster"}, "kubernetes.cluster_name_label"),
    ({"pod_role_label": "role"}, "kubernetes.pod_role_label"),
]
CHANGE: dict[str, Any] = {"spec": {"postgresql": {"version": "18", "parameters": {"shared_buffers": "1GB"}}}, "was": {}}


@pytest.mark.parametrize(("options", "option"), MOVES, ids=[option for _, option in MOVES])
def test_nothing_that_depends_on_discovery_is_changed(options: dict[str, Any], option: str) -> None:
    """Otherwise the members would split into two clusters, or Services would select no pod."""
    made = plan([LEADER, REPLICA.but(template=PREVIOUS)], options=options, had={}, **CHANGE)
    assert [line for line in lines(made) if line.startswith("fault: ")] == [
        f"fault: postgresql pg-demo/acid-demo: configuration.{option}: differs from the value in this "
        "cluster's running pods, so old and new pods would not find each other; "
        "revert it; it can only be changed while every cluster has at most one pod"
    ]
    assert [line for line in effects(made) if "Secret/" not in line] == []


@pytest.mark.parametrize(("options", "option"), MOVES, ids=[option for _, option in MOVES])
@pytest.mark.parametrize(("desired", "held"), [(1, False), (2, True)])
def test_one_pod_may_move(options: dict[str, Any], option: str, desired: int, held: bool) -> None:
    """The pod ends before its successor starts. A second member waits until it has moved."""
    spec, was = {"numberOfInstances": desired}, {"numberOfInstances": 1}
    made = plan_cluster(checked(make_cluster([LEADER], options=options, had={}, spec=spec, was=was)))
    assert any(option in line for line in lines(made, "discovery")) is held
    assert bool(effects(made, "pods")) is not held


@pytest.mark.parametrize(("options", "option"), MOVES, ids=[option for _, option in MOVES])
def test_the_new_settings_apply_when_all_pods_are_gone(options: dict[str, Any], option: str) -> None:
    zero = {"numberOfInstances": 0}
    assert effects(plan([], options=options, had={}, spec=zero, was=zero), "pods")


@pytest.mark.parametrize(("options", "option"), MOVES, ids=[option for _, option in MOVES])
def test_the_blocked_change_is_forecast(options: dict[str, Any], option: str) -> None:
    resource = manifest(numberOfInstances=2)
    found = consequence(context(resource, {}), context(resource, options))
    assert found.undergoes is Disruption.REFUSED
    assert [fault.partition(": ")[0] for fault in found.faults] == [f"configuration.{option}"]
