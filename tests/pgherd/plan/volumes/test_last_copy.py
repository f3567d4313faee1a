"""No plan releases the last copy of the data, and the ways to save a volume stay open."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from pgherd.forecast.forecast import forecast
from pgherd.plan.cluster import Cluster
from pgherd.plan.deletion.preview import deletion_preview
from pgherd.plan.planner import plan_cluster
from pgherd.planning.passes import plan_tear_down
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.worlds import (
    CRASHING,
    LEADER,
    NOW,
    REPLICA,
    STARTING,
    SYNC,
    One,
    decoded,
    deleted,
    effects,
    lines,
    make_cluster,
)
from tests.support.kube.operation_objects import operation

OUTDATED = LEADER.but(flagged=True)
MARKED = "PersistentVolumeClaim pgdata-acid-demo-0 is marked for deletion"
KEEP_VOLUMES = {"enable_persistent_volume_claim_deletion": False}


def cluster(members: Sequence[One], marked: set[int], *extra: Any, **around: Any) -> Cluster:
    claims = [bound_claim(ordinal, marked=ordinal in marked) for ordinal in range(len(members))]
    for key in {"spec", "was"} & {"spec", *around}:
        around[key] = {"volume": {"size": "5Gi"}, **around.get(key, {})}
    return make_cluster(members, extra=[*claims, *extra], **around)


def seen_with(made: Cluster, **facts: Any) -> Cluster:
    return replace(made, observed=replace(made.observed, **facts))


def foreseen(made: Cluster) -> list[str]:
    """Return the forecast's steps that concern members, and what stays blocked."""
    result = forecast(made.observed, made.config, NOW)
    steps = [item.step.describe() for item in result.changes]
    return [*(step for step in steps if step.startswith(("recreate", "switch"))), *map(str, result.blocked)]


def test_the_only_member_is_not_recreated() -> None:
    made = cluster([OUTDATED], {0})
    expected = [
        f"recreate Pod/acid-demo-0 is held back: {MARKED}, and may hold the last copy of the data. "
        "To fix: pgherd scale acid-demo 2, then pgherd move acid-demo"
    ]
    assert lines(plan_cluster(made), "rolling update") == expected
    assert foreseen(made) == expected


def test_a_crashing_member_is_not_recreated() -> None:
    made = plan_cluster(cluster([CRASHING.but(flagged=True)], {0}))
    assert not effects(made, "rolling update")
    assert MARKED in made.blocked[0].because


def test_a_crashing_member_with_a_safe_volume_is_repaired_first() -> None:
    made = cluster([CRASHING.but(flagged=True)] * 2, {0})
    assert effects(plan_cluster(made), "rolling update") == ["recreate Pod/acid-demo-1"]


@pytest.mark.parametrize(
    ("members", "marked", "spec"),
    [
        ([LEADER], {0}, {"hibernated": True}),
        ([LEADER, REPLICA], {0, 1}, {"hibernated": True}),
        ([LEADER, REPLICA], {0}, {"numberOfInstances": 1}),
        ([LEADER, REPLICA], {0}, {"numberOfInstances": 0}),
        ([REPLICA, LEADER], {0}, {"numberOfInstances": 0}),
    ],
)
def test_members_and_budgets_stay(members: list[One], marked: set[int], spec: dict[str, Any]) -> None:
    made = plan_cluster(cluster(members, marked, spec=spec, was={}))
    assert not effects(made, "pods", "disruption budgets")
    assert any(MARKED in line for line in lines(made, "pods"))


def test_a_blocked_scale_down_lets_other_changes_through() -> None:
    spec = {"numberOfInstances": 1, "patroni": {"ttl": 77}}
    made = plan_cluster(cluster([LEADER, REPLICA], {0}, spec=spec, was={}))
    assert effects(made, "configuration") == ["patch dynamic configuration (ttl)"]


@pytest.mark.parametrize(
    "wish", [operation("Rebuild", member="acid-demo-1"), operation("Restore", at="2026-03-02T10:00:00Z")]
)
def test_an_operation_waits_instead_of_discarding_the_safe_copy(wish: dict[str, Any]) -> None:
    made = plan_cluster(cluster([LEADER, REPLICA], {0}, wish))
    assert effects(made, "operations") == ["set the phase to Pending on PostgresOperation/wish"]
    assert MARKED in lines(made, "operations")[0]


def test_an_unread_claim_is_not_safe() -> None:
    made = seen_with(cluster([OUTDATED], set()), unread={"PersistentVolumeClaim": "forbidden"})
    assert "pgdata-acid-demo-0 cannot be read (forbidden)" in lines(plan_cluster(made), "rolling update")[0]


@pytest.mark.parametrize(
    ("claims", "expected"),
    [
        ([], "pgdata-acid-demo-0 no longer exists"),
        ([bound_claim(0, marked=True)], MARKED),
        ([bound_claim(0)], "recreate Pod/acid-demo-0 (it carries"),
    ],
)
def test_a_claim_without_labels_counts_too(claims: list[dict[str, Any]], expected: str) -> None:
    made = make_cluster([OUTDATED])
    scheduled = tuple(replace(instance, node="node-1") for instance in made.observed.instances)
    unlabeled = {claim["metadata"]["name"]: decoded(claim) for claim in claims}
    made = seen_with(made, instances=scheduled, uncached_claims=unlabeled)
    assert expected in lines(plan_cluster(made), "rolling update")[0]


# --- what stays possible


def test_a_second_member_lets_the_rolling_update_finish() -> None:
    made = cluster([OUTDATED], {0}, spec={"numberOfInstances": 2}, was={})
    assert foreseen(made) == ["switch over from acid-demo-0 to acid-demo-1", "recreate Pod/acid-demo-0"]


@pytest.mark.parametrize("replica", [REPLICA, SYNC])
def test_a_move_replaces_all_marked_volumes(replica: One) -> None:
    spec = {"patroni": {"synchronous_mode": replica is SYNC}}
    assert foreseen(cluster([LEADER, replica], {0, 1}, operation("Move"), spec=spec)) == [
        "recreate Pod/acid-demo-1",
        "switch over from acid-demo-0 to acid-demo-1",
        "recreate Pod/acid-demo-0",
    ]


def test_a_move_to_smaller_volumes_begins_with_the_marked_one() -> None:
    made = cluster([LEADER, REPLICA], {0}, operation("Move"), spec={"volume": {"size": "2Gi"}})
    assert foreseen(made) == [
        "switch over from acid-demo-0 to acid-demo-1",
        "recreate Pod/acid-demo-0",
        "switch over from acid-demo-1 to acid-demo-0",
        "recreate Pod/acid-demo-1",
    ]


def test_a_broken_replica_can_be_reinitialized() -> None:
    made = cluster([LEADER, REPLICA.but(state="start failed")], {0}, operation("Rebuild", member="acid-demo-1"))
    assert "reinitialize acid-demo-1" in effects(plan_cluster(made))


def test_a_claim_that_was_never_bound_holds_nothing() -> None:
    claim = bound_claim(0, marked=True)
    del claim["spec"]["volumeName"]
    made = make_cluster([STARTING.but(flagged=True)], extra=[claim])
    assert effects(plan_cluster(made), "rolling update") == ["recreate Pod/acid-demo-0"]


def test_the_user_can_give_the_volume_up() -> None:
    claim = bound_claim(0, marked=True, annotations={"pgherd.io/release-volume": "true"})
    made = make_cluster([OUTDATED], extra=[claim])
    assert effects(plan_cluster(made), "rolling update") == ["recreate Pod/acid-demo-0"]


def test_a_deletion_does_not_switch_over_to_a_marked_volume() -> None:
    made = cluster([REPLICA, LEADER], {0}, metadata=deleted(), options=KEEP_VOLUMES)
    plan = plan_tear_down(made.observed, made.config, NOW).plan
    assert plan.effects
    assert not plan.blocked
    assert not [step for step in effects(plan) if step.startswith("switch over")]


def test_a_deletion_first_moves_the_leader_to_a_volume_that_stays() -> None:
    made = cluster([LEADER, REPLICA, REPLICA], {0, 1}, metadata=deleted(), options=KEEP_VOLUMES)
    (step,) = plan_tear_down(made.observed, made.config, NOW).plan.effects
    assert (step.leader, step.candidate) == ("acid-demo-0", "acid-demo-2")


def test_a_deletion_does_not_promise_to_keep_a_marked_volume() -> None:
    made = cluster([LEADER], {0}, options=KEEP_VOLUMES)
    assert deletion_preview(made.observed, made.config, NOW).data == "The data on 1 volume will be lost."
