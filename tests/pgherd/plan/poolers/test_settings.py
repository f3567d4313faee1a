"""Pool sizes reach running pooler pods, and pods that must be replaced go one at a time."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.poolers import GATE, GATE_BESIDE_PATRONI, Gate
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from pgherd.plan.cluster import Cluster
from pgherd.plan.planner import plan_cluster
from pgherd.plan.poolers.settings import DRAIN, RELOADED, WRITABLE, ConfigurePooler
from pgherd.plan.steps import Impact
from pgherd_pooler.pgbouncer import CHANGEABLE
from pgjobs.keys import RELOADED_SETTINGS, ROLLING_UPDATE_FLAG
from tests.pgherd.plan.poolers.worlds import POOLED, pod, written
from tests.pgherd.plan.worlds import LEADER, STANDBY_LEADER, One, effects, make_cluster, plan

SMALLER = {**POOLED, "connectionPooler": {"maxDBConnections": 24}}
STARTED = dict(zip(RELOADED, ("44", "22", "0", "10000", "44", ""), strict=True)) | {WRITABLE: "", DRAIN: ""}
"""The report of a new pod with the default sizes."""
CONFIGURED = STARTED | {WRITABLE: "true", DRAIN: "30"}


def reporting(settings: dict[str, str], leader: One = LEADER, port: int = GATE, **around: Any) -> Cluster:
    cluster = make_cluster([leader], **{"spec": POOLED, "extra": [pod()], **around})
    gate = Gate("acid-demo-pooler", "acid-demo-pooler-x", "10.0.0.9", port, settings=settings)
    return replace(cluster, observed=replace(cluster.observed, gates=(gate,)))


def changes(cluster: Cluster) -> list[Any]:
    steps = (step for section in plan_cluster(cluster).sections for step in section.steps)
    return [step.settings for step in steps if isinstance(step, ConfigurePooler)]


def test_operator_and_image_know_the_same_variables() -> None:
    assert set(CHANGEABLE) == STARTED.keys()


def test_a_new_pod_is_configured_without_a_visible_change() -> None:
    assert changes(reporting(STARTED)) == [{WRITABLE: "true", DRAIN: "30"}]
    assert list(plan_cluster(reporting(STARTED)).steps) == []
    assert changes(reporting(CONFIGURED)) == []
    assert changes(reporting(STARTED, patroni="no pod runs")) == [{WRITABLE: "true", DRAIN: "30"}]


def test_session_pools_follow_the_connections_that_the_image_chose() -> None:
    cluster = reporting(CONFIGURED, dynamic={"postgresql": {"parameters": {"max_connections": 500}}})
    (sizes,) = changes(cluster)
    assert sizes["CONNECTION_POOLER_DEFAULT_SIZE"] == sizes["CONNECTION_POOLER_MAX_DB_CONN"] == "224"
    assert not [step for step in plan_cluster(cluster).steps if "pooler" in step.describe()]
    assert changes(reporting(CONFIGURED | sizes, patroni="no answer")) == []


def test_hibernation_does_not_wait_for_clients() -> None:
    assert changes(reporting(CONFIGURED, spec={**POOLED, "hibernated": True}, was=POOLED)) == [{DRAIN: "0"}]


def test_a_sidecar_does_not_drain() -> None:
    sidecar = {**POOLED, "connectionPooler": {"sidecar": True, "maxDBConnections": 24}}
    assert changes(reporting(STARTED, port=GATE_BESIDE_PATRONI, spec=sidecar)) == [{WRITABLE: "true"}]


def test_clients_of_a_standby_cluster_do_not_wait_for_writes() -> None:
    standby = {**POOLED, "standby": {"standby_host": "source"}}
    assert changes(reporting(CONFIGURED, spec=standby, was=POOLED)) == [{WRITABLE: "false"}], "before the demotion"
    not_promoted = {"was": standby, "dynamic": {"standby_cluster": {"host": "source"}}}
    assert changes(reporting(CONFIGURED | {WRITABLE: "false"}, STANDBY_LEADER, **not_promoted)) == []
    assert changes(reporting(CONFIGURED | {WRITABLE: "false"}, patroni="no answer")) == []


def test_a_pool_size_replaces_no_pod() -> None:
    cluster = reporting(CONFIGURED, spec=SMALLER, was=POOLED)
    world = World(cluster.observed, cluster.postgresql, cluster.config, cluster.now)
    forecast = until_settled(world)
    assert {item.step.impact for item in forecast.steps} == {Impact.NONE}
    assert [item.step.describe() for item in forecast.steps if isinstance(item.step, ConfigurePooler)] == [
        "reload PgBouncer in Pod/acid-demo-pooler-x (default_size=12 min_size=6 max_db_conn=12)"
    ]
    assert (
        "max_db_conn=12"
        in world.observed.child("Deployment", "acid-demo-pooler").metadata.annotations[RELOADED_SETTINGS]
    )
    world.observed = replace(world.observed, gates=())
    assert plan_cluster(world.cluster).effects == (), "also for a caller that cannot reach the gates"


def test_an_image_without_a_gate_gets_new_pods() -> None:
    assert written(plan([LEADER], spec=SMALLER, was=POOLED, extra=[pod()])).replaces_poolers


def test_another_change_takes_the_sizes_along() -> None:
    spec = {**POOLED, "connectionPooler": {"maxDBConnections": 24, "mode": "transaction"}}
    step = written(plan_cluster(reporting(CONFIGURED, spec=spec, was=POOLED)))
    (container,) = step.manifest["spec"]["template"]["spec"]["containers"]
    assert step.replaces_poolers
    assert {"name": "CONNECTION_POOLER_MAX_DB_CONN", "value": "12"} in container["env"]
    assert RELOADED_SETTINGS not in step.manifest["metadata"].get("annotations", {})


def flagged(name: str, ready: str = "True", **metadata: str) -> dict[str, Any]:
    made = pod(**{ROLLING_UPDATE_FLAG: "true"})
    status = {"conditions": [{"type": "Ready", "status": ready}]}
    return {**made, "metadata": {**made["metadata"], "name": name, **metadata}, "status": status}


@pytest.mark.parametrize(
    ("pods", "deleted"),
    [
        ([flagged("a"), flagged("b")], ["delete Pod/a"]),
        ([flagged("a"), flagged("b", ready="False")], ["delete Pod/b"]),
        ([flagged("a", deletionTimestamp="2026-03-02T12:05:00Z"), flagged("b"), flagged("c")], []),
        ([flagged("b")], []),
    ],
    ids=["the first", "an unready one first", "one drains", "its replacement is missing"],
)
def test_flagged_pods_go_one_at_a_time(pods: list[dict[str, Any]], deleted: list[str]) -> None:
    assert effects(plan([LEADER], spec=POOLED, extra=pods)) == deleted


def test_many_pods_are_replaced_one_at_a_time() -> None:
    step = written(plan([LEADER], spec={**POOLED, "connectionPooler": {"numberOfInstances": 8}}, was=POOLED))
    assert step.manifest["spec"]["strategy"]["rollingUpdate"] == {"maxSurge": 0, "maxUnavailable": 1}
