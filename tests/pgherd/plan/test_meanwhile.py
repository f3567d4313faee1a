"""What the operator tells operations during a slow step, and when it gives that step up."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from pgherd.plan.cluster import Cluster
from pgherd.plan.meanwhile import SlowStep, answers, why_give_up
from pgherd.plan.operations.steps import ExchangeData, ForOperation, NameData
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import RecreatePod, Step, Switchover
from pgjobs import UPGRADE, Goal, Request
from tests.pgherd.plan.upgrades import NAME, ONE, SPEC, WAS, ZERO, begun, says
from tests.pgherd.plan.worlds import (
    ABSENT,
    CRASHING,
    KEY,
    LEADER,
    REPLICA,
    TERMINATING,
    One,
    make_cluster,
    observed,
    seeing,
)
from tests.support.kube.operation_objects import operation

PLACE: dict[str, Any] = {"reason": "", "namespace": KEY.namespace}
EXCHANGE = ForOperation(
    operation=NAME,
    step=ExchangeData(
        member=ZERO, uid="", address="", target="18", request=Request(kind=UPGRADE, goal=Goal.SWITCH), **PLACE
    ),
    **PLACE,
)
SWITCHOVER = Switchover(reason="", leader=ZERO, candidate=ONE, address="")
ROLL_BACK = NameData(
    kind="ConfigMap", name="", patch={"metadata": {"annotations": {"initialize": "7"}}}, what="", version="17", **PLACE
)
SILENT = One(role="", answers=False)
KEEPER = REPLICA.but(annotations={"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7"})})
THREE = (LEADER, REPLICA, KEEPER)


def upgrading(primary: One, *others: dict[str, Any]) -> Cluster:
    status = {**begun("check", "upgrade the primary"), "message": "ready"}
    upgrade = operation("Upgrade", NAME, status=status, **{"from": "17", "to": "18"})
    return make_cluster([primary, REPLICA], spec=SPEC, was=WAS, extra=[upgrade, *others])


def told(step: Step, now: Cluster, running: Plan | None = None) -> dict[str, Any]:
    slow = SlowStep(step, running or Plan(KEY), now.observed)
    return {write.name: write.patch["status"] for write in answers(slow, now.observed, plan_cluster(now))}


def reason(step: Step, now: Cluster) -> str:
    return why_give_up(SlowStep(step, Plan(KEY), observed(THREE)), now.observed, plan_cluster(now))


def test_a_running_operation_gets_its_message_and_a_new_one_waits_for_it() -> None:
    assert told(EXCHANGE, upgrading(says(LEADER, "run", "linking"), operation("Reload"))) == {
        NAME: {"phase": "Running", "message": "linking"},
        "wish": {"phase": "Pending", "message": f"waits for {NAME}"},
    }


@pytest.mark.parametrize("action", ["Reload", "Switchover", "Pause", "NoSuchAction"])
def test_no_operation_starts_or_ends(action: str) -> None:
    status = {"phase": "Pending", "message": f"waits for the running step: switch over from {ZERO} to {ONE}"}
    assert told(SWITCHOVER, make_cluster(THREE, extra=[operation(action)])) == {"wish": status}
    assert told(SWITCHOVER, make_cluster(THREE, extra=[operation(action, status=status)])) == {}


def test_an_operation_keeps_its_own_reason_to_wait_and_learns_which_preconditions_are_checked() -> None:
    (status,) = told(SWITCHOVER, make_cluster(THREE, extra=[operation("Reload", approved=False)])).values()
    assert status["message"].startswith("waits for approval")
    (status,) = told(SWITCHOVER, make_cluster(THREE, extra=[operation("Revert", identifier="7")])).values()
    assert status["preconditions"] == ["identifier"]


def test_an_operation_that_the_running_plan_will_end_is_left_alone() -> None:
    now = make_cluster(THREE, extra=[operation("Reload")])
    assert told(SWITCHOVER, now, plan_cluster(now)) == {}


@pytest.mark.parametrize(
    ("step", "members", "expected"),
    [
        (EXCHANGE, [SILENT, REPLICA, KEEPER], ""),
        (EXCHANGE, [TERMINATING, REPLICA, KEEPER], ""),
        (EXCHANGE, [SILENT, ABSENT, KEEPER], ""),
        (EXCHANGE, [ABSENT, REPLICA, KEEPER], f"the pod {ZERO} is gone"),
        (EXCHANGE, [CRASHING, REPLICA, KEEPER], f"{ZERO} does not run"),
        (SWITCHOVER, [LEADER, ABSENT, KEEPER], f"the pod {ONE} is gone"),
        (ROLL_BACK, [SILENT, ABSENT, KEEPER], ""),
        (ROLL_BACK, [LEADER, REPLICA, ABSENT], ""),
        (ROLL_BACK, [SILENT, SILENT, ABSENT], "the pod acid-demo-2 is gone"),
    ],
)
def test_a_step_is_given_up_only_without_the_member_that_it_needs(
    step: Step, members: list[One], expected: str
) -> None:
    assert reason(step, make_cluster(members)) == expected


def test_another_pod_of_the_same_name_is_not_the_member() -> None:
    now = make_cluster(THREE)
    first, *others = now.observed.instances
    assert reason(EXCHANGE, seeing(now, instances=(replace(first, uid="new"), *others))) == f"the pod {ZERO} is gone"


def test_a_step_ends_with_its_operation() -> None:
    assert reason(EXCHANGE, upgrading(says(LEADER, "failed", "pg_upgrade failed"))) == f"{NAME} has failed"


@pytest.mark.parametrize(("uid", "expected"), [("first", ""), ("second", f"{ZERO} has lost its volume")])
def test_a_pod_that_is_recreated_needs_only_its_volume(uid: str, expected: str) -> None:
    def claim(uid: str) -> dict[str, Any]:
        return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": f"pgdata-{ZERO}", "uid": uid}}

    slow = SlowStep(RecreatePod(name=ZERO, uid="", **PLACE), Plan(KEY), observed([LEADER], extra=[claim("first")]))
    assert why_give_up(slow, observed([ABSENT], extra=[claim(uid)]), Plan(KEY)) == expected
