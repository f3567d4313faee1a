"""Events, conditions and the forecast use the same text for the same fact."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.controllers.events import event_of
from pgherd.desired.replicas import replica_count
from pgherd.forecast.forecast import forecast
from pgherd.plan.comparison.template import template_of
from pgherd.plan.operations.steps import ForOperation
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgherd.plan.steps import Delete, Impact, Switchover
from pgherd.planning.passes import plan_tear_down
from tests.pgherd.controllers.told import events_of
from tests.pgherd.plan.worlds import CRASHING, LEADER, NOW, REPLICA, deleted, make_cluster

SMALL, LARGE = ({"resources": {"limits": {"memory": memory}}} for memory in ("500Mi", "1Gi"))


@pytest.mark.parametrize(
    "around",
    [
        {"spec": LARGE, "was": SMALL},
        {"spec": {"numberOfInstances": 2}, "was": {"numberOfInstances": 3}},
        {"spec": {"postgresql": {"version": "18", "parameters": {"max_connections": "200"}}}, "was": {}},
    ],
    ids=["pods recreated", "fewer replicas", "restart"],
)
def test_client_impact_is_an_event_with_the_text_of_the_forecast(around: dict[str, Any]) -> None:
    cluster = make_cluster([LEADER, REPLICA, REPLICA], **around)
    steps = [item.step for item in forecast(cluster.observed, cluster.config, NOW).steps]
    noticed = [step for step in steps if step.impact is not Impact.NONE]
    assert noticed
    for step in noticed:
        event = event_of(step)
        assert event is not None
        assert event.message == f"{step.describe()}: {step.reason}"


def test_requested_operations_cause_the_same_events() -> None:
    step = Switchover(reason="a user asked for it", leader="a-0", candidate="a-1", address="10.0.0.1")
    asked = ForOperation(reason=step.reason, namespace="herd", operation="wish", step=step)
    event = event_of(asked)
    assert event is not None
    assert (event.reason, event.message) == ("Switchover", "switch over from a-0 to a-1: a user asked for it")


def test_a_deletion_is_reported_when_it_begins_and_when_data_is_removed() -> None:
    seen = make_cluster([LEADER, REPLICA], metadata=deleted())
    assert events_of(plan_tear_down(seen.observed, seen.config, NOW).plan) == [
        "Normal Delete delete StatefulSet/acid-demo: the cluster was deleted"
    ]
    step = Delete(
        reason="the cluster was deleted",
        kind="PersistentVolumeClaim",
        namespace="herd",
        name="pgdata-a-0",
        uid="1",
        destroys_data=True,
    )
    event = event_of(step)
    assert event is not None
    assert event.reason == "Delete"


def test_an_unhealthy_member_is_reported_with_the_same_text() -> None:
    current = template_of(make_cluster([LEADER], spec=LARGE).statefulset)
    seen = make_cluster([LEADER, CRASHING.but(template=current), REPLICA], spec=LARGE, was=SMALL)
    (sentence,) = {reason for item in forecast(seen.observed, seen.config, NOW).steps for reason in item.waits_for}
    facts = StatusFacts(
        seen.observed, plan_cluster(seen), replica_count(seen.context), previous={"PostgresClusterStatus": "Running"}
    )
    degraded = next(
        one for one in derive_status(facts, "2026-03-02T12:00:00Z")["conditions"] if one["type"] == "Degraded"
    )
    assert sentence == degraded["message"]
