"""Scaling: the leader survives any desired number of members."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.unknown import Unknown
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply
from tests.pgherd.plan.worlds import (
    ABSENT,
    CRASHING,
    LEADER,
    MEMBERS,
    PREVIOUS,
    REPLICA,
    STANDBY_LEADER,
    STARTING,
    SYNC,
    TERMINATING,
    One,
    lines,
    make_cluster,
    plan,
)

LESS = "wait (removing one member)"
MOVES = "wait (switching over to a member that stays)"
FIRST = "wait (the number of members changes first)"


def scaling(*members: One, to: int, **around: Any) -> tuple[int | None, list[str]]:
    """Return the replicas written in this pass, or None, and the other steps about pods and members."""
    was = {"numberOfInstances": around.pop("at", len(members))}
    made = plan(members, spec={"numberOfInstances": to, **around.pop("spec", {})}, was=was, **around)
    writes = [
        step.manifest["spec"]["replicas"]
        for step in made.steps
        if isinstance(step, Apply) and step.manifest["kind"] == "StatefulSet"
    ]
    told = [line for line in lines(made, "pods", *MEMBERS) if "StatefulSet/acid-demo (" not in line]
    return (writes[0] if writes else None), told


def test_scaling_up_is_immediate() -> None:
    assert scaling(LEADER, to=5) == (5, [])


def test_scaling_up_needs_no_member_status() -> None:
    assert scaling(LEADER, to=5, patroni="no answer") == (5, [])


def test_scaling_down_removes_one_member_at_a_time() -> None:
    assert scaling(LEADER, REPLICA, REPLICA, REPLICA, to=2) == (3, [LESS, FIRST])
    assert scaling(LEADER, REPLICA, REPLICA, to=2) == (2, [LESS, FIRST])
    assert scaling(LEADER, REPLICA, to=2) == (None, [])


def test_the_member_removed_last_is_awaited() -> None:
    waits = ["wait (the last removed member is still terminating)"]
    assert scaling(LEADER, REPLICA, REPLICA, TERMINATING, to=2, at=3) == (None, waits)
    assert scaling(LEADER, REPLICA, REPLICA, REPLICA, to=2, at=3) == (None, waits)


def test_a_healthy_copy_stays_until_enough_others_are_healthy() -> None:
    """After losing a node, a user scales down by one, and Kubernetes would remove the only healthy replica."""
    held = (
        "scale from 3 to 2 is held back: scaling down would remove healthy member acid-demo-2 while acid-demo-1 "
        "is unhealthy"
    )
    assert scaling(LEADER, CRASHING, REPLICA, to=2) == (None, ["wait (healthy copies are kept)", held])
    assert held in scaling(LEADER, REPLICA.but(state="running"), REPLICA, to=2)[1], "it receives no WAL"
    assert scaling(LEADER, REPLICA, CRASHING, to=2)[0] == 2
    assert scaling(LEADER, CRASHING, REPLICA, to=1)[0] == 2, "the leader is the one that is wanted"
    assert scaling(LEADER, CRASHING, REPLICA, REPLICA, to=2)[0] == 3, "two are left"


def test_leadership_moves_to_a_member_that_stays() -> None:
    assert scaling(REPLICA.but(lag=5), REPLICA.but(lag=9), LEADER, to=2) == (
        None,
        [
            "switch over from acid-demo-2 to acid-demo-0 (acid-demo-2 is the leader and is about to be removed)",
            MOVES,
            FIRST,
        ],
    )
    # A member that is also being removed is never a candidate.
    told = scaling(REPLICA.but(lag=5), REPLICA, LEADER, to=1)[1]
    assert told[0].startswith("switch over from acid-demo-2 to acid-demo-0 ")


def test_standby_leader_counts_as_leader() -> None:
    spec = {"standby": {"standby_host": "10.9.9.9"}}
    told = scaling(REPLICA, STANDBY_LEADER, to=1, spec=spec)[1]
    assert told[0].startswith("switch over from acid-demo-1 to acid-demo-0 ")


def test_synchronous_standby_that_stays() -> None:
    spec = {"patroni": {"synchronous_mode": True}}
    told = scaling(REPLICA, SYNC, LEADER, to=2, spec=spec, dynamic={"synchronous_mode": True})[1]
    assert told[0].startswith("switch over from acid-demo-2 to acid-demo-1 ")


def test_a_synchronous_standby_that_is_removed_too_does_not_block_the_scale_down() -> None:
    mode = {"synchronous_mode": True}
    around: dict[str, Any] = {"to": 1, "spec": {"patroni": mode}, "dynamic": mode}
    assert scaling(REPLICA, LEADER, SYNC, **around) == (2, [LESS, FIRST])
    assert scaling(REPLICA, SYNC, LEADER, **around)[1][0].startswith("switch over from acid-demo-2 to acid-demo-1 ")
    assert scaling(CRASHING, LEADER, SYNC, **around)[0] != 2


def test_the_last_standby_of_a_strictly_synchronous_cluster_stays() -> None:
    """All writes would wait forever."""
    strict = {"patroni": {"synchronous_mode": True, "synchronous_mode_strict": True}}
    running = {**strict["patroni"], "postgresql": {"pgherd": {"synchronous_timeout": 4}}}
    assert scaling(LEADER, SYNC, to=1, spec=strict, dynamic=running) == (
        2,
        [
            "scale from 2 to 1 is held back: all writes would wait for a standby forever; switch "
            "synchronous_mode_strict off first"
        ],
    )
    assert scaling(LEADER, SYNC, REPLICA, to=1, spec=strict, dynamic=strict["patroni"])[0] == 2


def test_no_member_is_removed_while_the_mode_of_replication_is_not_known() -> None:
    """Patroni reported its members but not its configuration. All writes may depend on the member to be removed."""
    cluster = make_cluster([LEADER, SYNC], spec={"numberOfInstances": 1}, was={"numberOfInstances": 2})
    patroni = replace(cluster.observed.patroni, dynamic=Unknown("no answer"))  # type: ignore[type-var]
    made = plan_cluster(replace(cluster, observed=replace(cluster.observed, patroni=patroni)))
    (held,) = lines(made, "pods")
    assert held == "scale from 2 to 1 is held back: cannot read from Patroni whether synchronous_mode_strict is on"


def test_a_patroni_that_reports_all_members_as_running_is_trusted() -> None:
    old = REPLICA.but(state="running", annotations={"status": '{"state":"running","version":"2.1.7"}'})
    assert "switch over from acid-demo-1 to acid-demo-0" in scaling(old, LEADER, to=1)[1][0]


@pytest.mark.parametrize(
    ("stays", "why"),
    [
        (REPLICA.but(lag=99999999), "it lags by more than maximum_lag_on_failover (1048576 bytes)"),
        (REPLICA.but(state="stopped"), "its state is stopped"),
        (REPLICA.but(tags={"nofailover": True}), "its tags forbid it"),
        # A new member has no slot yet, and its lag is based on the leader's position some seconds ago.
        (REPLICA.but(state="running"), "it runs, but does not stream from the leader"),
        (
            REPLICA.but(state="running", annotations={"status": '{"state":"running","version":"4.1.5"}'}),
            "it runs, but does not stream from the leader",
        ),
    ],
    ids=str,
)
def test_no_remaining_member_can_lead(stays: One, why: str) -> None:
    cure = "" if stays.state == "streaming" else ". If acid-demo-0 does not recover: pgherd rebuild acid-demo 0"
    assert scaling(stays, LEADER, to=1) == (
        None,
        [
            MOVES,
            "switch over from acid-demo-1 to a member that stays is held back: "
            f"no member can take over; acid-demo-0: {why}{cure}",
        ],
    )


@pytest.mark.parametrize(
    ("members", "patroni", "why", "wait"),
    [
        ([LEADER, REPLICA], "no answer", "Patroni reports no leader", "the leader is not known"),
        ([CRASHING, CRASHING], "", "Patroni reports no leader", "the leader is not known"),
        ([REPLICA, REPLICA], "", "Patroni reports no leader", "the leader is not known"),
        (
            [LEADER.but(state="starting"), REPLICA],
            "",
            "the leader acid-demo-0 is not healthy",
            "the leader is not healthy",
        ),
    ],
    ids=["no answer", "all down", "no leader", "unhealthy leader"],
)
def test_no_member_is_removed_in_doubt(members: list[One], patroni: str, why: str, wait: str) -> None:
    assert scaling(*members, to=1, patroni=patroni) == (
        None,
        [f"wait ({wait})", f"scale from 2 to 1 is held back: {why}"],
    )


@pytest.mark.parametrize(
    ("to", "options", "claims"),
    [
        (1, {}, "Delete"),
        (0, {}, "Retain"),
        (2, {"max_instances": 0}, "Retain"),
    ],
)
def test_the_last_copy_outlives_its_members(to: int, options: dict[str, Any], claims: str) -> None:
    """If configured, Kubernetes deletes the claims of removed members. It must never delete all of them."""
    had = {"persistent_volume_claim_retention_policy": {"when_scaled": "delete"}}
    around: dict[str, Any] = {"was": {"numberOfInstances": 2}, "had": had, "options": {**had, **options}}
    made = plan([LEADER, REPLICA], spec={"numberOfInstances": to}, **around)
    [spec] = [
        step.manifest["spec"]
        for step in made.steps
        if isinstance(step, Apply) and step.manifest["kind"] == "StatefulSet"
    ]
    assert spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == claims


@pytest.mark.parametrize(("members", "replicas"), [([LEADER, REPLICA], 1), ([REPLICA, LEADER], None), ([LEADER], 0)])
def test_scaling_to_zero_stops_as_a_hibernation_does(members: list[One], replicas: int | None) -> None:
    assert scaling(*members, to=0) == scaling(*members, to=len(members), spec={"hibernated": True})
    assert scaling(*members, to=0)[0] == replicas


def test_scaling_to_zero_waits_for_a_leader() -> None:
    replicas, told = scaling(CRASHING, REPLICA, to=0)
    assert replicas is None
    assert any(line.endswith("If that lasts: pgherd scale acid-demo 2, then pgherd status acid-demo") for line in told)


def test_a_missing_statefulset_adopts_all_pods_first() -> None:
    """Creating it with the desired number would immediately remove the leader."""
    made = {"without": ["StatefulSet/acid-demo"]}
    waits = ["wait (the StatefulSet is recreated before members are removed)"]
    assert scaling(REPLICA, REPLICA, LEADER, to=1, **made) == (3, waits)
    assert scaling(ABSENT, LEADER, to=1, **made) == (2, waits)
    assert scaling(LEADER, REPLICA, to=3, **made) == (3, [])


def test_bounds_of_the_configuration() -> None:
    assert scaling(LEADER, to=7, options={"max_instances": 3}) == (3, [])
    assert scaling(LEADER, REPLICA, to=1, options={"min_instances": 2}) == (None, [])


def test_a_user_scaled_the_statefulset() -> None:
    """kubectl scale takes over the field. The operator reverts it, and scales down with the usual checks."""
    made = {"edited": ["StatefulSet/acid-demo"], "at": 1}
    assert scaling(LEADER, REPLICA, STARTING, to=1, live=3, **made) == (2, [LESS, FIRST])
    assert scaling(REPLICA, REPLICA, LEADER, to=1, live=3, **made)[0] == 3
    assert scaling(LEADER, to=2, live=1, **made) == (2, [])


def test_no_other_copy_is_removed_in_the_meantime() -> None:
    """While the cluster shrinks, only unhealthy pods are recreated."""
    old = REPLICA.but(template=PREVIOUS)
    assert scaling(LEADER, old, REPLICA, to=2) == (2, [LESS, FIRST])
    told = scaling(old, LEADER.but(state="starting"), old, to=2)[1]
    assert told[-1] == (
        "recreate Pod/acid-demo-0 (the pod template changed) is held back: the cluster is being scaled from 3 to 2"
    )
    told = scaling(CRASHING.but(template=PREVIOUS), LEADER, to=1)[1]
    assert "recreate Pod/acid-demo-0 (the pod template changed)" in told


@pytest.mark.parametrize(
    ("kept", "superseded", "replicas"), [("17", "true", 1), ("17", "", None), ("18", "", None), ("19", "", None)]
)
def test_a_member_with_rows_that_no_other_has_is_not_removed(kept: str, superseded: str, replicas: int | None) -> None:
    """PostgreSQL 18 runs. After two rollbacks, even data of a lower version has rows of its own."""
    report = f'{{"version": "{kept}", "identifier": "7", "superseded": "{superseded}"}}'
    keeper = REPLICA.but(annotations={"pgherd.io/former-data": report})
    assert scaling(LEADER, keeper, to=1)[0] is None, "no upgrade has succeeded"
    upgraded = {"annotations": {"last-major-upgrade-success": "2026-03-01T12:00:00Z"}}
    written, told = scaling(LEADER, keeper, to=1, metadata=upgraded)
    assert written == replicas
    assert ("acid-demo-1 keeps previous data. To fix: pgherd restore acid-demo --confirm" in told[0]) == (not replicas)
