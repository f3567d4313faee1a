"""A change of a pooler is complete when all its pods run the new template."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from pgherd.desired.names import ServiceRole
from pgherd.desired.poolers.deployment import desired_pooler_deployment
from pgherd.facts.objects.view import Condition
from pgherd.facts.objects.workloads import DeploymentStatus
from pgherd.forecast.forecast import forecast
from pgherd.plan.cluster import Cluster
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgherd.plan.steps import Apply
from tests.pgherd.plan import statuses
from tests.pgherd.plan.worlds import LEADER, NOW, applied, lines, make_cluster

POOLER = "acid-demo-pooler"
APART = {"enable_pod_antiaffinity": True}
NO_NODE = "0/2 nodes are available: 2 node(s) didn't match pod anti-affinity rules."


def pending(message: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"{POOLER}-new", "labels": {"connection-pooler": POOLER}},
        "status": {"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "message": message}]},
    }


def pooled(pods: int = 2) -> dict[str, Any]:
    return {"enableConnectionPooler": True, "connectionPooler": {"numberOfInstances": pods}}


def surging(pods: int = 2, reason: str = "ReplicaSetUpdated", **around: Any) -> Cluster:
    """A cluster whose old pooler pods are all ready, beside one new pod that is not."""
    cluster = make_cluster([LEADER], spec=pooled(pods), **around)
    status = DeploymentStatus(
        replicas=pods + 1,
        ready_replicas=pods,
        updated_replicas=1,
        observed_generation=1,
        conditions=(Condition(type="Progressing", reason=reason),),
    )
    children = cluster.observed.children
    deployments = {POOLER: msgspec.structs.replace(children["Deployment"][POOLER], status=status)}
    return replace(cluster, observed=replace(cluster.observed, children={**children, "Deployment": deployments}))


def status_of(cluster: Cluster) -> dict[str, Any]:
    previous = {"PostgresClusterStatus": "Updating", "observedGeneration": 1}
    return derive_status(StatusFacts(cluster.observed, plan_cluster(cluster), 1, previous=previous), statuses.NOW)


def strategy(cluster: Cluster) -> Any:
    steps = [step for step in plan_cluster(cluster).steps if isinstance(step, Apply)]
    return next(
        (step.manifest["spec"].get("strategy") for step in steps if step.manifest["kind"] == "Deployment"), None
    )


def test_an_update_lasts_until_the_old_pods_are_gone() -> None:
    status = status_of(surging())
    assert status["PostgresClusterStatus"] == "Updating"
    found = statuses.told(status)
    assert found["Progressing"] == f"True Updating: connection pooler {POOLER} is rolling out"
    assert found["Degraded"] == "False AsWanted"
    assert status_of(make_cluster([LEADER], spec=pooled()))["PostgresClusterStatus"] == "Running"


def test_a_new_pod_that_cannot_start_is_reported_although_the_old_ones_are_ready() -> None:
    stuck = surging(extra=[pending("2 Insufficient cpu")])
    problem = f"connection pooler {POOLER}: its new pods do not become ready (not scheduled: 2 Insufficient cpu)"
    assert statuses.told(status_of(stuck))["Degraded"] == f"True PoolersUnhealthy: {problem}"
    assert [blocked.because for blocked in forecast(stuck.observed, stuck.config, NOW).blocked] == [problem]


def test_a_rollout_past_its_deadline_is_reported_and_no_longer_awaited() -> None:
    """A wait would keep the cluster's rollout slot."""
    assert lines(plan_cluster(surging(reason="ProgressDeadlineExceeded"))) == [
        f"the rollout of Deployment/{POOLER} is held back: connection pooler {POOLER}: its new pods do not become ready"
    ]


@pytest.mark.parametrize("pods", [2, 3])
def test_pods_that_must_not_share_a_node_are_replaced_without_a_surge(pods: int) -> None:
    new = {"spec": pooled(pods), "without": [f"Deployment/{POOLER}"]}
    assert strategy(make_cluster([LEADER], options=APART, **new))["rollingUpdate"] == {
        "maxSurge": 0,
        "maxUnavailable": 1,
    }
    preferred = {**APART, "pod_antiaffinity_preferred_during_scheduling": True}
    assert strategy(make_cluster([LEADER], options=preferred, **new)) is None


def test_the_only_pod_makes_room_only_if_the_scheduler_has_no_other_node() -> None:
    assert strategy(surging(1, options=APART)) is None
    assert strategy(surging(1, options=APART, extra=[pending(NO_NODE)]))["rollingUpdate"]["maxUnavailable"] == 1


def test_an_operator_update_does_not_write_a_deployment_only_for_its_strategy() -> None:
    """The write would replace the pods of a Deployment that was adopted with the Zalando operator's template."""
    cluster = make_cluster([LEADER], spec=pooled(), options=APART)
    released = desired_pooler_deployment(cluster.context, ServiceRole.MASTER)
    del released["spec"]["strategy"]
    children = {**cluster.observed.children, "Deployment": {POOLER: applied(released)}}
    assert plan_cluster(replace(cluster, observed=replace(cluster.observed, children=children))).effects == ()
