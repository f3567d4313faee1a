"""The record on a claim guards previous data while its pod cannot report it."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.patroni_state import PatroniState
from pgherd.plan.operations.steps import DeletePreviousData, ForOperation
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.previous_data.marks import RecordCopies
from pgherd.plan.steps import Apply, PatchObject
from pgjobs.keys import KEPT_COPIES, PREVIOUS_DATA, UPGRADE_SUCCEEDED_AT
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.upgrades import ANY, ONE, ZERO
from tests.pgherd.plan.worlds import ABSENT, CRASHING, LEADER, NOW, REPLICA, STARTING, One, lines, make_cluster, seeing
from tests.support.kube.operation_objects import operation

OLD, CURRENT = "7", str(int(NOW.timestamp() - 30 * 86400) << 32)
"""The current data was created on 2026-01-31."""
UNIQUE = {"identifier": OLD, "version": "18", "rows": "unique", "since": "2026-02-01T00:00:00Z"}
CARRIED = UNIQUE | {"rows": "carried", "expires": "2026-02-08T00:00:00Z"}
GIVEN_UP = CARRIED | {"rows": "given up"}
MARK = {"identifier": OLD, "operation": "uid-of-wish", "rows": "unknown"}
RUNNING = {"phase": "Running", "startTime": "2026-03-02T11:59:40Z"}
GIVE_UP = "To fix: pgherd restore acid-demo --confirm gives it up. Or start that member"
SMALLER = {"volume": {"size": "2Gi"}}


def all_steps(made):
    return [step for section in made.sections for step in section.steps]


def keeps(member: One, identifier: str = OLD, **more: str) -> One:
    return member.but(annotations={PREVIOUS_DATA: json.dumps({"version": "18", "identifier": identifier, **more})})


def planned(
    members: Sequence[One],
    record: Mapping[str, Any] | str | None,
    *operations: Any,
    current: str = CURRENT,
    **around: Any,
) -> Plan:
    """Plan for two claims, of which the second has this record."""
    text = record if isinstance(record, str) else json.dumps([record], separators=(",", ":"))
    claims = [bound_claim(0), bound_claim(1, annotations={KEPT_COPIES: text} if record else {})]
    cluster = make_cluster(members, extra=[ANY, *claims, *operations], **around)
    return plan_cluster(seeing(cluster, patroni_state=PatroniState(identifier=current)))


def written(made: Plan) -> dict[str, list[dict[str, Any]]]:
    """Return the records that the plan writes, by member."""
    steps = (step.step if isinstance(step, ForOperation) else step for step in all_steps(made))
    patches = {step.name: step.patch for step in steps if isinstance(step, PatchObject) and "pgdata" in step.name}
    texts = {name: patch["metadata"]["annotations"][KEPT_COPIES] for name, patch in patches.items()}
    return {name.removeprefix("pgdata-"): json.loads(text or "[]") for name, text in texts.items()}


def deletions(made: Plan) -> list[Mapping[str, Any]]:
    steps = (step.step for step in made.effects if isinstance(step, ForOperation))
    return [step.request.arguments for step in steps if isinstance(step, DeletePreviousData)]


def outcome(made: Plan, name: str = "wish") -> str:
    return next(line for line in lines(made, "operations") if f"on PostgresOperation/{name} " in line)


def success(time: str) -> dict[str, Any]:
    return {"annotations": {UPGRADE_SUCCEEDED_AT: time}}


# --- A pod that has not started hides nothing


@pytest.mark.parametrize("record", [UNIQUE, "damaged"], ids=["recorded", "unreadable"])
def test_a_move_spares_the_claim_of_a_new_pod(record: Any) -> None:
    made = planned([LEADER, STARTING], record, operation("Move"), spec=SMALLER)
    assert "Failed" in outcome(made)
    assert not any("delete PersistentVolumeClaim" in line for line in lines(made))


@pytest.mark.parametrize("when_scaled", ["retain", "delete"])
@pytest.mark.parametrize("keeper", [STARTING, ABSENT], ids=["starting", "absent"])
def test_a_scale_down_waits_for_the_user(keeper: One, when_scaled: str) -> None:
    options = {"persistent_volume_claim_retention_policy": {"when_scaled": when_scaled}}
    around = {"spec": {"numberOfInstances": 1}, "live": 2, "options": options}
    (blocked,) = lines(planned([LEADER, keeper], UNIQUE, **around), "pods")
    assert f"{ONE} keeps previous data. {GIVE_UP}" in blocked
    assert any(isinstance(step, Apply) for step in planned([LEADER, keeper], GIVEN_UP, **around).effects)


def test_a_hibernation_keeps_the_volume_and_goes_ahead() -> None:
    made = planned([LEADER, STARTING], UNIQUE, spec={"hibernated": True}, was={})
    assert not any("previous data" in str(blocked) for blocked in made.blocked)
    assert any("StatefulSet/acid-demo" in line for line in lines(made, "pods"))


def test_a_replica_that_crashes_since_the_switch_gets_a_new_volume() -> None:
    mark, rebuild = MARK | {"since": "2026-03-02T11:00:00Z"}, operation("Rebuild", member=ONE)
    deletion = f"delete PersistentVolumeClaim/pgdata-{ONE} (requested by PostgresOperation wish)"
    assert deletion in lines(planned([LEADER, CRASHING], mark | {"of_replica": True}, rebuild))
    assert outcome(planned([LEADER, CRASHING], mark, rebuild)).endswith("restore acid-demo --confirm gives it up)")


def test_a_switch_names_no_rebuild_that_would_wait_for_the_crashing_member() -> None:
    before = {"member": ZERO, "version": "18", "identifier": CURRENT, "replaces": OLD}
    status = RUNNING | {"stage": "Rejoining", "steps": [{"name": "the former data lead", "before": before}]}
    mark, rollback = MARK | {"since": "2026-03-02T11:59:45Z"}, operation("Revert", status=status)
    fix = f"To fix: give up its volume with kubectl delete pvc/pgdata-{ONE} pod/{ONE}"
    assert fix in outcome(planned([LEADER, CRASHING], mark, rollback))
    assert f"pgherd rebuild acid-demo {ONE}" in outcome(
        planned([LEADER, CRASHING], mark | {"of_replica": True}, rollback)
    )


@pytest.mark.parametrize("keeper", [CRASHING, keeps(CRASHING)], ids=["silent", "reported"])
def test_a_rollback_does_not_wait_for_a_member_that_fails_to_start(keeper: One) -> None:
    result = outcome(planned([LEADER, keeper.but(ended="its data is damaged")], UNIQUE, operation("Revert")))
    assert f"Failed on PostgresOperation/wish ({ONE} keeps the previous data, but does not start" in result
    assert "its data is damaged" in result
    assert "pgherd restore acid-demo --at TIME" in result


def test_a_rollback_waits_for_the_pod() -> None:
    waits = outcome(planned([LEADER, STARTING], UNIQUE, operation("Revert")))
    assert f"Pending on PostgresOperation/wish ({ONE} keeps the previous data, but has not started" in waits


@pytest.mark.parametrize("live", [1, 2], ids=["retained claim", "pending pod"])
def test_the_user_gives_up_a_copy_whose_pod_does_not_run(live: int) -> None:
    made = planned([LEADER, STARTING][:live], UNIQUE, operation("Confirm"))
    assert f"Succeeded on PostgresOperation/wish (any previous data of {ONE} is given up" in outcome(made)
    assert [one["rows"] for one in written(made)[ONE]] == ["given up"]


def test_a_copy_that_was_given_up_is_deleted_when_its_pod_returns() -> None:
    members = [LEADER, keeps(REPLICA)]
    (created,) = lines(planned(members, GIVEN_UP), "version")
    assert "previous data was given up while its member did not run" in created
    (arguments,) = deletions(planned(members, GIVEN_UP, operation("Confirm", expired="true")))
    assert (tuple(arguments["identifiers"]), arguments["only_carried"]) == ((OLD,), False)
    assert lines(planned([LEADER, keeps(REPLICA, "8")], GIVEN_UP), "version") == []


def test_the_operation_stands_in_for_a_record_that_was_never_written() -> None:
    """An operator of an earlier version has restored the cluster, or this one may not patch claims."""
    step = {"name": "restore beside the present data", "before": {"member": ONE, "replaces": OLD}}
    status = RUNNING | {"phase": "Succeeded", "completionTime": "2026-03-02T11:59:45Z", "steps": [step]}
    restored, move = operation("Restore", "restored", status=status, at="latest"), operation("Move")
    assert "has not reported whether it keeps" in outcome(
        planned([LEADER, STARTING], None, restored, move, spec=SMALLER)
    )
    confirmed = operation("Confirm", "confirmed", status={**status, "startTime": "2026-03-02T11:59:50Z", "steps": []})
    assert written(planned([LEADER, STARTING], None, restored, confirmed)) == {}


# --- The life of a record


def test_the_claims_are_marked_before_the_switch_begins() -> None:
    made = planned([LEADER, REPLICA], None, operation("Restore", at="latest"), current=OLD)
    mark = MARK | {"version": "18"}
    assert written(made) == {ZERO: [mark], ONE: [mark | {"of_replica": True}]}
    kinds = [type(step) for step in all_steps(made) if isinstance(step, ForOperation) or "pgdata" in step.subject]
    assert kinds == [RecordCopies, RecordCopies, ForOperation]
    assert written(planned([LEADER, REPLICA], None, operation("Restore", at="latest", check="true"))) == {}


def test_a_mark_guards_only_after_the_switch() -> None:
    restoring, around = operation("Restore", status=RUNNING, at="latest"), {"spec": {"numberOfInstances": 1}, "live": 2}
    assert written(planned([LEADER, STARTING], MARK, current=OLD)) == {ONE: []}
    switched = planned([LEADER, STARTING], MARK, restoring, current=CURRENT)
    assert written(switched) == {ONE: [MARK | {"since": "2026-03-02T12:00:00Z"}]}
    assert "has not reported whether it keeps" in lines(planned([LEADER, STARTING], MARK, **around), "pods")[0]


@pytest.mark.parametrize(
    "member",
    [STARTING, One(role=""), REPLICA.but(answers=False), REPLICA.but(label=""), REPLICA.but(state="creating replica")],
    ids=["pending", "before Patroni", "silent", "without a role", "copying"],
)
def test_a_pod_that_has_not_reported_changes_nothing(member: One) -> None:
    assert written(planned([LEADER, member], UNIQUE)) == {}


def test_a_member_that_serves_without_a_report_keeps_nothing() -> None:
    """So it is with Spilo, and with a claim that was created from the manifest of another."""
    assert written(planned([LEADER, REPLICA], UNIQUE)) == {ONE: []}


def test_a_replica_that_still_runs_on_the_old_data_keeps_its_mark() -> None:
    claims = [bound_claim(0), bound_claim(1, annotations={KEPT_COPIES: json.dumps([UNIQUE], separators=(",", ":"))})]
    cluster = make_cluster([LEADER, REPLICA], extra=claims)
    instances = tuple(
        replace(one, status=one.status and replace(one.status, system_identifier=identifier))
        for one, identifier in zip(cluster.observed.instances, (CURRENT, OLD), strict=True)
    )
    assert written(plan_cluster(seeing(cluster, instances=instances))) == {}


def test_the_report_of_a_released_upgrade_is_copied_with_its_expiry() -> None:
    made = planned([LEADER, keeps(REPLICA, superseded="true")], None, metadata=success("2026-02-01T00:00:00Z"))
    ((record,),) = written(made).values()
    assert (record["rows"], record["expires"]) == ("carried", "2026-02-08T00:00:00Z")
    assert "the upgrade was 7 days ago" in lines(made, "version")[0]


# --- A success counts only for its own upgrade


@pytest.mark.parametrize("noted", ["2025-03-02T12:00:00Z", "2026-01-01", "yesterday", "9999-12-31T23:59:59Z"])
@pytest.mark.parametrize("record", [None, UNIQUE], ids=["earlier operator", "recorded"])
def test_an_earlier_success_lets_nothing_expire(record: Any, noted: str) -> None:
    made = planned([LEADER, keeps(REPLICA, superseded="true")], record, metadata=success(noted))
    assert lines(made, "version") == []
    assert all(one["rows"] == "unique" for one in written(made).get(ONE, ()))


def test_a_success_without_a_time_is_read_as_midnight() -> None:
    made = planned([LEADER, keeps(REPLICA, superseded="true")], None, metadata=success("2026-02-01"))
    assert written(made)[ONE][0]["expires"] == "2026-02-08T00:00:00Z"


# --- A confirmation deletes only what it means


@pytest.mark.parametrize("arguments", [{}, {"identifier": OLD}], ids=["without identifier", "with identifier"])
def test_a_confirmation_behind_a_rollback_spares_the_newer_data(arguments: dict[str, str]) -> None:
    newer = UNIQUE | {"identifier": "8", "since": "2026-03-02T11:59:45Z"}
    made = planned([LEADER, keeps(REPLICA, "8")], newer, operation("Confirm", **arguments))
    assert f"Failed on PostgresOperation/wish ({ONE} keeps previous data that the request did not mean" in outcome(made)
    assert deletions(made) == []


def test_nothing_expires_while_a_rollback_waits() -> None:
    members, waiting = [LEADER, keeps(REPLICA, superseded="true")], operation("Revert", "back", approved=False)
    assert lines(planned(members, CARRIED, waiting), "version") == []
    made = planned(members, CARRIED, waiting, operation("Confirm", expired="true"))
    assert f"back may need the previous data in {ONE}. To fix: kubectl delete postgresoperation back" in outcome(made)
    assert deletions(made) == []
    (arguments,) = deletions(planned(members, CARRIED, operation("Confirm", expired="true")))
    assert arguments["only_carried"]
