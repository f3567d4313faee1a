"""A primary whose node is being drained."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from pgherd.facts.draining_nodes import draining, lost
from pgherd.facts.objects import decoding
from pgherd.facts.objects.shared_objects import Node
from pgherd.observe.instances import seen_on
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.worlds import LEADER, MEMBERS, PREVIOUS, REPLICA, One, lines, make_cluster
from tests.support.platform.company import DISRUPTED

GO_ON = "wait (the primary leaves its node)"


def departure(members: list[One], nodes: list[str], going: list[str], **around: Any) -> list[str]:
    """Plan the drain. ``nodes`` gives each member's node."""
    extra = [*map(bound_claim, range(len(members))), *around.pop("extra", ())]
    made = make_cluster(members, extra=extra, **around)
    placed = tuple(replace(one, node=node) for one, node in zip(made.observed.instances, nodes, strict=True))
    seen = replace(made.observed, instances=placed, leaving=dict.fromkeys(going, "cordoned"))
    return lines(plan_cluster(replace(made, observed=seen)), *MEMBERS)


def test_the_primary_leaves_by_a_switchover() -> None:
    assert departure([LEADER, REPLICA], ["a", "b"], ["a"]) == [
        "switch over from acid-demo-0 to acid-demo-1 (acid-demo-0 is the leader and its node a is cordoned)",
        GO_ON,
    ]


def test_a_replica_is_left_to_the_drain() -> None:
    assert departure([LEADER, REPLICA], ["a", "b"], ["b"]) == []


def test_no_switchover_to_a_member_on_another_draining_node() -> None:
    assert departure([LEADER, REPLICA, REPLICA.but(lag=16)], ["a", "b", "c"], ["a", "b"])[0].startswith(
        "switch over from acid-demo-0 to acid-demo-2 "
    )


def test_when_all_nodes_leave_the_primary_stays() -> None:
    [wait, blocked] = departure([LEADER, REPLICA], ["a", "b"], ["a", "b"])
    assert "switch over from acid-demo-0 (node a is cordoned)" in blocked
    assert "acid-demo-1: is about to go away" in blocked
    assert wait == GO_ON


def test_a_lagging_member_is_not_promoted() -> None:
    [_, blocked] = departure([LEADER, REPLICA.but(lag=None)], ["a", "b"], ["a"])
    assert "no member can take over" in blocked


def test_the_drain_precedes_a_rolling_update() -> None:
    made = departure([LEADER.but(template=PREVIOUS), REPLICA.but(template=PREVIOUS)], ["a", "b"], ["a"])
    assert [line for line in made if "recreate" in line] == []
    assert made[0].startswith("switch over")


def test_the_drain_precedes_a_scale_down() -> None:
    """The scale-down may be blocked permanently. A member that is about to be removed is not promoted."""
    around: dict[str, Any] = {"spec": {"numberOfInstances": 2}, "was": {"numberOfInstances": 3}}
    made = departure([LEADER, REPLICA.but(lag=16), REPLICA], ["a", "b", "c"], ["a"], **around)
    assert made[0].startswith("switch over from acid-demo-0 to acid-demo-1 ")
    assert "removing one member" not in "".join(made)
    around = {"spec": {"numberOfInstances": 0}, "was": {"numberOfInstances": 2}}
    assert departure([LEADER, REPLICA], ["a", "b"], ["a"], **around) == ["wait (the number of members changes first)"]


def test_a_manifest_that_cannot_be_built_does_not_keep_the_primary() -> None:
    made = departure([LEADER, REPLICA], ["a", "b"], ["a"], options={"pod_environment_secret": "absent"}, had={})
    assert made[0].startswith("switch over from acid-demo-0 to acid-demo-1 ")


def test_a_rolling_update_does_not_switch_over_to_a_draining_node() -> None:
    """The primary would leave that node at once, back to the pod that is to be recreated, and so on without end."""
    [wait, blocked] = departure([LEADER.but(template=PREVIOUS), REPLICA], ["a", "b"], ["b"])
    assert wait == "wait (the rolling update continues when all members are healthy)"
    assert blocked.startswith("switch over from acid-demo-0 to recreate it (the pod template changed) is held back")
    assert "acid-demo-1: is about to go away" in blocked
    three = [LEADER.but(template=PREVIOUS), REPLICA, REPLICA]
    assert departure(three, ["a", "b", "c"], ["b"])[0].startswith("switch over from acid-demo-0 to acid-demo-2 ")


@pytest.mark.parametrize("around", [{}, {"spec": {"numberOfInstances": 2}, "was": {"numberOfInstances": 3}}])
def test_no_switchover_to_an_unreachable_member_that_patroni_still_lists(around: dict[str, Any]) -> None:
    """It is named as streaming, without lag, for as long as its pod object exists."""
    made = make_cluster([REPLICA, REPLICA.but(lag=16), LEADER], **around)
    placed = tuple(replace(one, node="abc"[one.ordinal]) for one in made.observed.instances)
    gone = {"a": "node a is not ready: gone"}
    seen = replace(made.observed, instances=tuple(seen_on(gone, one) for one in placed), leaving={"c": "cordoned"})
    told = lines(plan_cluster(replace(made, observed=seen)), "pods", *MEMBERS)
    assert [line for line in told if line.startswith("switch over from acid-demo-2 to acid-demo-1 ")]


@pytest.mark.parametrize(
    ("spec", "labels", "readiness", "why"),
    [
        ({"unschedulable": True}, {}, {}, {"a": "cordoned"}),
        ({}, {}, {}, {}),
        ({}, {}, {"ready": "yes"}, {}),
        ({"unschedulable": True}, {"ready": "yes"}, {}, {"a": "cordoned"}),
        ({"unschedulable": True}, {"ready": "yes"}, {"ready": "yes"}, {}),
        ({"unschedulable": True}, {"ready": "yes"}, {"ready": "yes", "set": "blue"}, {"a": "cordoned"}),
        ({"unschedulable": True}, {"master": "true"}, {}, {}),
        ({"taints": [DISRUPTED]}, {"ready": "yes"}, {"ready": "yes"}, {"a": "tainted with karpenter.sh/disrupted"}),
        ({"taints": [{**DISRUPTED, "effect": "PreferNoSchedule"}]}, {}, {}, {}),
        ({"taints": [{**DISRUPTED, "key": "dedicated"}]}, {}, {}, {}),
    ],
)
def test_which_nodes_are_draining(
    spec: dict[str, Any], labels: dict[str, str], readiness: dict[str, str], why: dict[str, str]
) -> None:
    """Spec lifecycle 8.5."""
    body = {"metadata": {"name": "a", "labels": labels}, "spec": spec}
    taints = configuration().kubernetes.node_drain_taints
    assert draining([decoding.decode(Node, msgspec.json.encode(body))], readiness, taints) == why


def test_a_node_without_heartbeats_is_lost() -> None:
    ready = {"type": "Ready", "status": "True"}
    silent = {"type": "Ready", "status": "Unknown", "message": "Kubelet stopped posting node status."}
    bodies = [
        {"metadata": {"name": name}, "status": {"conditions": [one]}} for name, one in (("a", ready), ("b", silent))
    ]
    nodes = [decoding.decode(Node, msgspec.json.encode(body)) for body in bodies]
    assert lost(nodes) == {"b": "node b is not ready: Kubelet stopped posting node status."}


@pytest.mark.parametrize(("unhealthy", "healthy"), [(1, [True, False]), (0, [True, True])])
def test_a_replica_on_a_lost_node_is_distrusted_but_a_leader_is_trusted(unhealthy: int, healthy: list[bool]) -> None:
    """Patroni still lists the replica, and the leader renews its lock. The status names either one."""
    made = make_cluster([LEADER, REPLICA], extra=[bound_claim(0), bound_claim(1)])
    placed = tuple(replace(one, node="ab"[one.ordinal]) for one in made.observed.instances)
    gone = {"ab"[unhealthy]: f"node {'ab'[unhealthy]} is not ready: gone"}
    seen = replace(made.observed, instances=tuple(seen_on(gone, one) for one in placed))
    account = StatusFacts(
        seen, plan_cluster(replace(made, observed=seen)), 2, previous={"PostgresClusterStatus": "Running"}
    )
    conditions = {one["type"]: one for one in derive_status(account, "2026-03-02T12:00:00Z")["conditions"]}
    assert [one.is_healthy for one in seen.instances] == healthy
    state = "" if healthy[unhealthy] else " is not healthy"
    assert (
        conditions["Degraded"]["message"] == f"acid-demo-{unhealthy}{state} (node {'ab'[unhealthy]} is not ready: gone)"
    )
    assert conditions["Ready"]["message"] == "acid-demo-0 accepts writes"


def test_outside_of_the_windows_the_primary_stays_until_one_opens() -> None:
    """Spec lifecycle 3.9 (c). It is noon."""
    spec = {"maintenanceWindows": ["23:00-23:30"]}
    assert departure([LEADER, REPLICA], ["a", "b"], ["a"], spec=spec) == [
        "switch over from acid-demo-0 (node a is cordoned) is held back: the next maintenance window opens on "
        "Mon 2026-03-02 at 23:00 UTC"
    ]
    spec = {"maintenanceWindows": ["12:00-12:30"]}
    assert departure([LEADER, REPLICA], ["a", "b"], ["a"], spec=spec)[0].startswith("switch over from acid-demo-0 ")
