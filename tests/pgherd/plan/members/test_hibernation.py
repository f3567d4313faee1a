"""Hibernation: the member that wakes first has every row, and all other objects return unchanged."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from pgherd.facts.unknown import Unknown
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply
from pgjobs.keys import STARTING
from tests.pgherd.plan.claims import bound_claim, claim
from tests.pgherd.plan.life import Life
from tests.pgherd.plan.worlds import CRASHING, KEY, LEADER, REPLICA, SYNC, One, lines, make_cluster, plan, seeing

MARK = "pgherd.io/asleep"
ASLEEP = {"hibernated": True}


def pods(*members: One, **around: Any) -> list[str]:
    """The steps for the pods, with the number of members that is written."""
    made = plan(members, spec=ASLEEP, was={"numberOfInstances": len(members)}, **around)
    numbers = [
        step.manifest["spec"]["replicas"]
        for step in made.steps
        if isinstance(step, Apply) and step.manifest["kind"] == "StatefulSet"
    ]
    told = [line for line in lines(made, "pods") if "StatefulSet/acid-demo (" not in line]
    return [*(f"{number} members" for number in numbers), *told]


def test_members_are_removed_from_the_top_after_member_0_leads() -> None:
    assert pods(LEADER, REPLICA, REPLICA) == ["2 members", "wait (removing one member)"]
    assert pods(REPLICA, LEADER) == [
        "switch over from acid-demo-1 to acid-demo-0 (acid-demo-1 is the leader and is about to be removed)",
        "wait (switching over to a member that stays)",
    ]
    assert pods(LEADER) == ["0 members"]


def test_hibernation_waits_until_the_leader_is_known() -> None:
    assert pods(REPLICA, CRASHING) == [
        "wait (the leader is not known)",
        "scale from 2 to 1 is held back: Patroni reports no leader. "
        "If that lasts: pgherd wake acid-demo, then pgherd status acid-demo",
    ]
    assert "acid-demo-0: it lags by more than" in pods(REPLICA.but(lag=99999999), LEADER)[-1]


def test_members_without_any_server_stop_together_and_start_together() -> None:
    """Member 0 gets no mark of its own, and a start with one member would lose the rows that only member 1 has."""
    claims = [bound_claim(0), bound_claim(1)]
    stopped = stop_without_servers({"synchronous_mode": True}, claims)
    marks = [line for line in lines(stopped, "pods") if "StatefulSet/acid-demo (" not in line]
    assert [line.split(" (")[0] for line in marks] == [
        f"mark the start on PersistentVolumeClaim/pgdata-acid-demo-{ordinal}" for ordinal in (0, 1)
    ]
    assert [step.manifest["spec"]["replicas"] for step in stopped.steps if _is_statefulset(step)] == [0]
    for one in claims:
        one["metadata"]["annotations"] = {STARTING: "true"}
    made = plan([], spec={"numberOfInstances": 1}, was={"numberOfInstances": 0}, extra=claims)
    assert [step.manifest["spec"]["replicas"] for step in made.steps if _is_statefulset(step)] == [2]


@pytest.mark.parametrize("dynamic", [{"synchronous_mode": False}, Unknown("not read")])
def test_members_that_may_lack_commits_do_not_stop_together(dynamic: object) -> None:
    held = stop_without_servers(dynamic, [bound_claim(0), bound_claim(1)])
    assert "scale from 2 to 1 is held back" in lines(held, "pods")[-1]
    assert not [step for step in held.steps if _is_statefulset(step) and step.manifest["spec"]["replicas"] != 2]


def stop_without_servers(dynamic: object, claims: list) -> Plan:
    cluster = make_cluster([CRASHING, CRASHING], spec=ASLEEP, was={"numberOfInstances": 2}, extra=claims)
    return plan_cluster(seeing(cluster, patroni_state=replace(cluster.observed.known_state, configuration=dynamic)))


def _is_statefulset(step: object) -> bool:
    return isinstance(step, Apply) and step.manifest["kind"] == "StatefulSet"


def test_a_hibernation_that_waits_for_member_0_names_the_cure() -> None:
    assert pods(CRASHING, LEADER)[-1].endswith("If acid-demo-0 does not recover: pgherd rebuild acid-demo 0")
    assert "rebuild" not in pods(REPLICA.but(state="creating replica"), LEADER)[-1]


def test_a_strictly_synchronous_cluster_may_hibernate() -> None:
    strict = {"synchronous_mode": True, "synchronous_mode_strict": True}
    assert pods(LEADER, SYNC, dynamic=strict) == ["1 members", "wait (removing one member)"]


def specs(life: Life) -> dict[tuple[str, str], Any]:
    """The desired state of every object but the pods."""
    return {
        (kind, name): msgspec.json.decode(msgspec.json.encode(getattr(view, "spec", None)))
        for kind, views in life.world.observed.children.items()
        for name, view in views.items()
        if kind != "Pod"
    }


@pytest.mark.parametrize("parallel", [False, True])
def test_waking_restores_the_same_objects(parallel: bool) -> None:
    """The same objects, with the same content, and switching over to member 0 first."""
    policy = {"pod_management_policy": "parallel" if parallel else "ordered_ready"}
    life = Life.begin(policy, numberOfInstances=3, enableConnectionPooler=True, enableLogicalBackup=True)
    life.settle()
    before = specs(life)
    life.change(hibernated=True)
    life.settle()
    asleep = specs(life)
    assert not life.world.observed.instances
    assert asleep.keys() == before.keys(), "Secrets, services and claims stay"
    assert asleep["Deployment", f"{KEY.name}-pooler"]["replicas"] == 0
    assert asleep["CronJob", f"logical-backup-{KEY.name}"]["suspend"] is True
    ready = next(one for one in life.status["conditions"] if one["type"] == "Ready")
    assert (ready["status"], ready["reason"]) == ("False", "Hibernated")
    life.change(hibernated=None)
    life.settle()
    assert [instance.ordinal for instance in life.world.observed.instances] == [0, 1, 2]
    assert specs(life) == before
    assert not any(MARK in claim.metadata.annotations for claim in life.world.observed.claims.values())


def test_members_that_run_already_stay_without_a_leader() -> None:
    """The hibernation mark is removed, and the operator has not seen that yet."""
    asleep = claim("pgdata-acid-demo-0", "5Gi")
    asleep["metadata"] = {**asleep["metadata"], "annotations": {MARK: "true"}}
    assert plan([LEADER.but(state="starting"), REPLICA, REPLICA], extra=[asleep]).effects == ()


def test_the_mark_outlives_the_statefulset() -> None:
    life = Life.begin({"pod_management_policy": "parallel"}, numberOfInstances=2)
    life.settle()
    life.change(hibernated=True)
    life.settle()
    life.world.remove("StatefulSet", "", KEY.name)
    life.change(hibernated=False)
    life.settle()
    assert [instance.ordinal for instance in life.world.observed.instances] == [0, 1]
