"""The volume with the new data is lost after a switch, and replicas still have the data from before."""

from __future__ import annotations

import json
from dataclasses import asdict, replace
from typing import Any

import pytest

from pgherd.facts.patroni_state import PatroniState
from pgherd.plan.explain.stranded import describe_emptiness, describe_stranded
from pgherd.plan.planner import plan_cluster
from pgjobs.keys import ELECTION_REPORT
from pgjobs.right_to_lead import Report
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, One, lines, make_cluster, observed, seeing
from tests.support.kube.operation_objects import operation

ZERO, ONE = "acid-demo-0", "acid-demo-1"
OLD, NEW = "7", "8"
EMPTY = One(role="", answers=False)
REPORTS_EMPTY = EMPTY.but(annotations={ELECTION_REPORT: json.dumps(asdict(Report("vacancy")))})
BACK = "pgherd restore acid-demo --back"
PREPARE, EXCHANGE = "restore beside the present data", "exchange the data"
CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": f"pgdata-{ZERO}", "uid": "second-claim"},
    "spec": {"volumeName": "empty"},
}


def waiting(backup: str) -> One:
    kept = {"version": "18", "identifier": OLD, "awaits": NEW, "backup": backup}
    return EMPTY.but(annotations={"pgherd.io/former-data": json.dumps(kept)})


def begun(action: str, *names: str, **before: str) -> dict[str, Any]:
    step = {"state": "Running", "startTime": "2026-03-02T11:58:00Z", "before": {"member": ZERO, **before}}
    status = {"phase": "Running", "startTime": step["startTime"], "steps": [{"name": name, **step} for name in names]}
    return operation(action, "first", status=status, created="11:58:00", at="latest")


def told(members: list[One], *extra: dict[str, Any], identifier: str = NEW, **around: Any) -> str:
    cluster = seeing(make_cluster(members, extra=extra, **around), patroni_state=PatroniState(identifier=identifier))
    return "\n".join(lines(plan_cluster(cluster), "operations"))


@pytest.mark.parametrize(("backup", "recommends"), [("missing", True), ("unknown", True), ("exists", False)])
def test_the_rollback_is_recommended_unless_the_archive_has_the_new_data(backup: str, recommends: bool) -> None:
    message = describe_stranded(observed([EMPTY, waiting(backup)]))
    assert f"the data of {ONE} is from before" in message
    assert (BACK in message) is recommends


def test_an_ordinary_switch_and_a_running_member_need_no_cure() -> None:
    assert not describe_stranded(observed([EMPTY, waiting("")]))
    assert not describe_stranded(observed([REPLICA, waiting("missing")]))


@pytest.mark.parametrize(
    ("identifier", "phase", "outcome"), [(NEW, "Running", "after the switch"), (OLD, "Failed", "before the new data")]
)
def test_a_switch_ends_with_its_volume_once_patroni_has_resumed(identifier: str, phase: str, outcome: str) -> None:
    restore = begun("Restore", PREPARE, EXCHANGE, claim="first-claim", replaces=OLD)
    paused = told([EMPTY, REPLICA], restore, CLAIM, identifier=identifier, paused=True)
    assert "patch dynamic configuration (pause)" in paused
    assert outcome not in paused
    resumed = told([EMPTY, REPLICA], restore, CLAIM, identifier=identifier)
    assert f"{phase} on PostgresOperation/first (the volume of {ZERO} was lost {outcome}" in resumed


def test_a_restore_that_has_switched_is_not_repeated() -> None:
    plan = told([LEADER, REPLICA], begun("Restore", PREPARE, EXCHANGE, replaces=OLD))
    assert "Succeeded" in plan
    assert "restore the data" not in plan
    plan = told([LEADER, CRASHING], begun("Restore", PREPARE, EXCHANGE, replaces=OLD))
    assert f"(restored to latest; {ONE} cannot rejoin" in plan


@pytest.mark.parametrize(
    "first",
    [
        begun("Restore", PREPARE, EXCHANGE, replaces=OLD),
        begun("Revert", "the former data lead", version="18", identifier=NEW),
    ],
)
def test_a_rollback_does_not_wait_for_a_switch_without_a_leader(first: dict[str, Any]) -> None:
    members = [EMPTY, waiting("missing")]
    assert "Failed" not in told(members, first)
    plan = told(members, first, operation("Revert", identifier=OLD))
    assert "Failed on PostgresOperation/first (wish has taken over" in plan
    assert f"{ONE} is rolling back" in plan


def test_members_without_any_data_are_told_to_restore_into_a_new_cluster() -> None:
    members, cure = [REPORTS_EMPTY, REPORTS_EMPTY], "pgherd restore acid-demo --at"
    assert cure in describe_emptiness(observed(members))
    assert not describe_emptiness(observed([REPORTS_EMPTY, EMPTY]))
    plan = told(members, operation("Restore", at="latest"))
    assert "Failed" in plan
    assert cure in plan


def test_the_last_copy_is_not_confirmed_away() -> None:
    assert "the previous data may be the last copy" in told([EMPTY, waiting("missing")], operation("Confirm"))


def test_a_rebuild_waits_while_it_would_take_the_only_replica_with_data() -> None:
    copying = REPLICA.but(state="creating replica", tags={"copying": "copying the leader"})
    rebuild = operation("Rebuild", member=ONE)
    assert "until acid-demo-2 has finished its copy" in told([LEADER, REPLICA, copying], rebuild)
    assert f"reinitialize {ONE}" in told([LEADER, REPLICA, replace(copying, answers=False)], rebuild)


@pytest.mark.parametrize(("backup", "phase"), [("missing", "Failed"), ("exists", "Running"), ("unknown", "Running")])
def test_a_restore_waits_for_lost_data_only_if_the_archive_may_have_it(backup: str, phase: str) -> None:
    restore = begun("Restore", PREPARE, EXCHANGE, "members follow", claim="first-claim", replaces=OLD)
    plan = told([EMPTY, waiting(backup)], restore, CLAIM)
    assert f"{phase} on PostgresOperation/first (the volume of {ZERO} was lost after the switch" in plan
