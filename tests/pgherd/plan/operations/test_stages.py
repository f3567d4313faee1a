"""The table of stages: limits, cancellations, and the operations that go first. It is noon (``NOW``)."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import timedelta

import pytest

from pgherd.api.operation import FINALIZER
from pgherd.facts.patroni_state import PatroniState
from pgherd.fields.operation_kinds import KINDS
from pgherd.fields.operation_stages import STAGES
from pgherd.plan.deletion.tear_down import plan_deletion
from pgherd.plan.operations.steps import BeginSwitch, ForOperation, GiveUp, ProtectOperation
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import PatchObject
from pgjobs import Goal
from pgjobs.keys import PREVIOUS_DATA, UPGRADE_FAILED_AT
from tests.pgherd.plan.statuses import conditions
from tests.pgherd.plan.upgrades import ONE, SPEC, WAS, ZERO
from tests.pgherd.plan.worlds import (
    ABSENT,
    CRASHING,
    LEADER,
    NOW,
    REPLICA,
    TERMINATING,
    deleted,
    lines,
    make_cluster,
    seeing,
)
from tests.support.kube.operation_objects import operation

OLD, NEW = "7", "8"
RECENT, LONG_AGO = "2026-03-02T11:59:55Z", "2026-03-02T11:40:00Z"
STEPS = {"Upgrade": "check", "Restore": "restore beside the present data", "Revert": "the former data lead"}
ARGUMENTS = {"Upgrade": {"to": "18"}, "Restore": {"at": "latest"}, "Revert": {}}
KEPT = {PREVIOUS_DATA: json.dumps({"version": "17", "identifier": OLD})}
UPGRADED = LEADER.but(version="18")


def begun(action, stage, since=RECENT, *, is_deleted=False, before=None, **arguments):
    """Return an operation that has had no progress since that time."""
    before = {"member": ZERO, "replaces": OLD, **(before or {})}
    step = {"name": STEPS.get(action, "any"), "startTime": LONG_AGO, "before": before}
    status = {"phase": "Running", "stage": stage, "startTime": LONG_AGO, "progressTime": since, "steps": [step]}
    made = operation(action, "first", status=status, created="11:39:00", **ARGUMENTS.get(action, {}), **arguments)
    made["metadata"] |= {"finalizers": [FINALIZER], **({"deletionTimestamp": RECENT} if is_deleted else {})}
    return made


def job(member, phase, at=RECENT, job_id="first/uid-of-first"):
    report = {"id": job_id, "goal": "prepare", "phase": phase, "message": "it works", "at": at}
    return member.but(annotations={**member.annotations, "pgherd.io/upgrade": json.dumps(report)})


def planned(members, *operations, identifier=OLD, later=timedelta(), **around):
    cluster = make_cluster(members, **{"spec": SPEC, "was": WAS, "extra": operations, **around})
    cluster = seeing(cluster, patroni_state=PatroniState(identifier=identifier))
    return plan_cluster(replace(cluster, now=NOW + later))


def of_operations(plan):
    return next(section.steps for section in plan.sections if section.concern == "operations")


def status_of(plan, name="first"):
    writes = (step for step in of_operations(plan) if isinstance(step, PatchObject) and step.name == name)
    return next((step.patch["status"] for step in writes), None)


def acts(plan):
    steps = (step for section in plan.sections for step in section.steps)
    return [step.step if isinstance(step, ForOperation) else step for step in steps]


def has(plan, kind):
    return any(isinstance(step, kind) for step in acts(plan))


def blocks_retry(plan):
    patches = (step.patch for step in acts(plan) if isinstance(step, PatchObject) and step.kind == "postgresql")
    return any(patch["metadata"].get("annotations", {}).get(UPGRADE_FAILED_AT) for patch in patches)


def test_each_action_has_stages_that_name_only_actions():
    assert STAGES.keys() == KINDS.keys()
    named = {action for stages in STAGES.values() for stage in stages for action in (*stage.first, *stage.ended_by)}
    assert named <= KINDS.keys()


@pytest.mark.parametrize("action", ["Upgrade", "Restore"])
def test_the_stage_is_recorded_before_the_job_may_stop_the_server(action):
    start = planned([LEADER, REPLICA], operation(action, "first", **ARGUMENTS[action]))
    assert status_of(start)["stage"] == "Preparing"
    assert has(start, ProtectOperation)
    assert [step.request.goal for step in acts(start) if hasattr(step, "request")] == [Goal.PREPARE]

    write, switch, _ = of_operations(planned([job(LEADER, "ready"), REPLICA], begun(action, "Preparing")))
    assert write.patch["status"]["stage"] == "Switching"
    assert write.resource_version
    assert isinstance(switch.step, BeginSwitch)

    assert has(planned([job(LEADER, "ready"), REPLICA], begun(action, "Switching")), BeginSwitch), "after a crash"


@pytest.mark.parametrize("phase", ["check", "ready"])
@pytest.mark.parametrize(
    ("action", "arguments"), [("Upgrade", {}), ("Upgrade", {"strategy": "logical"}), ("Restore", {})]
)
def test_a_deletion_stops_the_preparation_and_starts_no_other_strategy(action, arguments, phase):
    plan = planned([job(LEADER, phase)], begun(action, "Preparing", is_deleted=True, **arguments))
    assert status_of(plan)["message"] == "cancelled: the operation was deleted"
    assert has(plan, GiveUp)
    assert not any(isinstance(step, ForOperation) and hasattr(step.step, "request") for step in plan.steps)
    assert blocks_retry(plan) is (action == "Upgrade")


def test_of_the_pending_operations_only_an_upgrade_gets_the_finalizer():
    assert has(planned([LEADER], operation("Upgrade", to="18", approved=False)), ProtectOperation)
    assert not has(planned([LEADER], operation("Revert", approved=False)), ProtectOperation)


def test_a_logical_upgrade_that_never_began_is_not_replaced_by_one_in_place():
    late = operation("Upgrade", "first", created="11:00:00", startingDeadlineSeconds=600, to="18", strategy="logical")
    plan = planned([LEADER, CRASHING], late)
    assert "could not begin" in status_of(plan)["message"]
    assert blocks_retry(plan)


def test_taking_back_the_version_cancels_an_upgrade_in_place():
    plan = planned([job(LEADER, "ready"), REPLICA], begun("Upgrade", "Preparing"), spec=WAS)
    assert status_of(plan)["phase"] == "Failed"
    assert has(plan, GiveUp)
    assert not has(plan, BeginSwitch)
    assert not blocks_retry(plan)


@pytest.mark.parametrize(("is_deleted", "spec"), [(True, SPEC), (False, WAS)])
def test_after_the_point_of_no_return_an_upgrade_completes_and_says_so(is_deleted, spec):
    request = begun("Upgrade", "Switching", is_deleted=is_deleted)
    switching = planned([job(REPLICA, "run"), REPLICA], request, spec=spec, paused=True)
    assert status_of(switching)["phase"] == "Running"
    assert not has(switching, GiveUp)
    done = status_of(planned([job(UPGRADED, "done"), REPLICA.but(version="18")], request, spec=spec, identifier=NEW))
    assert done["phase"] == "Succeeded"
    assert "it was too late to cancel" in done["message"]


def test_a_pod_that_has_not_waited_for_the_stage_is_not_cancelled():
    plan = planned([job(LEADER, "run"), REPLICA], begun("Upgrade", "Preparing", is_deleted=True))
    assert (status_of(plan)["phase"], status_of(plan)["stage"]) == ("Running", "Switching")


def test_a_job_is_stopped_even_if_its_operation_has_vanished():
    other = operation("Reload", status={"phase": "Succeeded"})
    assert has(planned([job(LEADER, "ready")], other, spec=WAS), GiveUp)
    assert not has(planned([job(LEADER, "ready", at=LONG_AGO)], other, spec=WAS), GiveUp), "it has died"
    assert not has(planned([job(LEADER, "ready", job_id="")], other, spec=WAS), GiveUp), "a user has started it"
    assert not has(planned([job(LEADER, "run")], other, spec=WAS), GiveUp), "its server stops"


def test_a_deleted_operation_stays_until_its_job_has_stopped():
    ended = begun("Restore", "Preparing", is_deleted=True)
    ended["status"] |= {"phase": "Failed", "completionTime": "2026-03-02T11:59:50Z"}
    release = "remove the finalizer on PostgresOperation/first (it has ended)"
    assert release not in lines(planned([job(LEADER, "check")], ended, spec=WAS))
    assert release in lines(planned([job(LEADER, "failed")], ended, spec=WAS))


def test_the_deletion_of_the_cluster_does_not_wait_for_an_operation():
    cluster = make_cluster([LEADER], extra=[begun("Restore", "Switching")], metadata=deleted())
    told = lines(plan_deletion(cluster.observed, cluster.config, NOW))
    assert any(line.startswith("remove the finalizer on PostgresOperation/first") for line in told)


def recorded(request, plan):
    return {**request, "status": status_of(plan)}


def test_the_limit_applies_to_the_time_without_progress():
    request = begun("Restore", "Preparing", LONG_AGO)
    request = recorded(request, planned([job(LEADER, "check"), REPLICA], request))
    assert request["status"]["progressTime"] == "2026-03-02T12:00:00Z"
    tomorrow = timedelta(days=1)
    working = planned([job(LEADER, "check", at="2026-03-03T11:59:55Z"), REPLICA], request, later=tomorrow)
    assert status_of(working)["phase"] == "Running"
    stopped = [job(CRASHING, "check"), REPLICA]
    assert status_of(planned(stopped, request, later=timedelta(minutes=9)))["phase"] == "Running"
    assert "no progress for 10 minutes" in status_of(planned(stopped, request, later=tomorrow))["message"]


def test_a_job_that_keeps_dying_is_no_progress():
    request, statuses = begun("Restore", "Preparing"), []
    for minutes in range(1, 6):
        at = (NOW + timedelta(minutes=minutes - 1)).strftime("%Y-%m-%dT%H:%M:%SZ")
        request = recorded(request, planned([job(LEADER, "check", at=at)], request, later=timedelta(minutes=minutes)))
        statuses.append(request["status"])
    assert [status["phase"] for status in statuses] == ["Running"] * 4 + ["Failed"]
    assert "has stopped 5 times" in statuses[-1]["message"]


def test_a_logical_upgrade_does_not_block_ddl_forever_for_a_replica():
    request = begun("Upgrade", "Preparing", LONG_AGO, strategy="logical")
    request["status"]["steps"].append({"name": "replicas get the new version", "startTime": LONG_AGO})
    plan = planned([job(LEADER, "ready"), CRASHING], request)
    assert status_of(plan)["phase"] == "Failed"
    assert f"{ONE} is not healthy" in status_of(plan)["message"]
    assert has(plan, GiveUp)
    assert blocks_retry(plan)


@pytest.mark.parametrize("action", ["Upgrade", "Restore"])
def test_a_replica_that_stays_away_does_not_keep_an_operation_running(action):
    primary, request = job(UPGRADED, "done"), begun(action, "Rejoining", LONG_AGO)
    ended = status_of(planned([primary, CRASHING], request, identifier=NEW))
    assert ended["phase"] == "Succeeded"
    assert f"pgherd rebuild acid-demo {ONE}" in ended["message"]
    copying = REPLICA.but(state="creating replica", ended="last week", tags={"copying": "3 of 900 GiB"})
    assert status_of(planned([primary, copying], request, identifier=NEW))["phase"] == "Running"


@pytest.mark.parametrize(
    ("action", "arguments"),
    [("Rebuild", {"member": "acid-demo-2"}), ("Revert", {}), ("Switchover", {}), ("Pause", {})],
)
def test_a_cure_starts_while_a_replica_is_missing(action, arguments):
    replica = REPLICA.but(version="18", annotations=KEPT)
    members = [job(UPGRADED, "done"), replica, REPLICA.but(state="stopped")]
    plan = planned(members, begun("Upgrade", "Rejoining"), operation(action, **arguments), identifier=NEW)
    assert status_of(plan, "wish")["phase"] == "Running"
    assert status_of(plan)["phase"] == ("Failed" if action == "Revert" else "Running")


@pytest.mark.parametrize(("replica", "phase"), [(CRASHING, "Succeeded"), (REPLICA.but(state="stopped"), "Running")])
def test_a_confirmation_does_not_wait_for_a_replica_that_cannot_start(replica, phase):
    members = [job(UPGRADED.but(annotations=KEPT), "done"), replica]
    plan = planned(members, begun("Restore", "Rejoining"), operation("Confirm"), identifier=NEW)
    assert status_of(plan)["phase"] == phase


def test_no_rebuild_is_recommended_for_a_pod_that_is_being_deleted():
    members = [job(UPGRADED, "done"), TERMINATING.but(tags={"start_failed": "killed"})]
    message = status_of(planned(members, begun("Restore", "Rejoining"), identifier=NEW))["message"]
    assert message.endswith(f"{ONE} rejoins when its pod has been replaced")


def test_the_status_names_no_member_that_only_has_the_report_of_an_earlier_switch():
    members = [ABSENT, job(REPLICA, "run", job_id="earlier/uid")]
    found = conditions(*members, extra=[begun("Upgrade", "Switching")], paused=True)
    assert "switches its data" not in found["Ready"] + found["Paused"]
    assert "PostgresOperation first" in found["Ready"]
    assert "That ends the interrupted upgrade" in found["Paused"]


def test_the_switch_waits_for_a_rebuild_that_went_first():
    rebuild = operation("Rebuild", member=ONE, status={"phase": "Running", "startTime": RECENT})
    rebuild["status"]["steps"] = [{"name": "copy", "startTime": RECENT}]
    members = [job(LEADER, "ready"), REPLICA.but(state="creating replica")]
    plan = planned(members, begun("Restore", "Preparing"), rebuild)
    assert (status_of(plan)["stage"], status_of(plan)["message"]) == ("Preparing", "waits for wish")
    assert not has(plan, BeginSwitch)


@pytest.mark.parametrize("action", ["Upgrade", "Restore"])
def test_a_failover_ends_a_switch_that_has_lost_its_member_and_then_goes_ahead(action):
    request, failover = begun(action, "Switching"), operation("Failover", to=ONE)
    lost = [ABSENT, REPLICA]
    assert f"pgherd failover acid-demo --to {ONE}" in status_of(planned(lost, request, paused=True))["message"]

    resuming = planned(lost, request, failover, paused=True)
    assert status_of(resuming, "wish")["message"] == "waits for first"
    assert any(line.startswith("patch dynamic configuration (pause)") for line in lines(resuming, "operations"))

    resumed = planned(lost, request, failover)
    assert status_of(resumed)["phase"] == "Failed"
    assert f"fail over to {ONE} (requested by PostgresOperation wish)" in lines(resumed, "operations")
    assert blocks_retry(resumed) is (action == "Upgrade")


@pytest.mark.parametrize("cure", [operation("Failover", to=ONE), operation("Resume")])
def test_no_cure_overtakes_a_live_switch(cure):
    plan = planned(
        [job(REPLICA.but(state="stopped", ended="last week"), "run"), REPLICA],
        begun("Upgrade", "Switching"),
        cure,
        paused=True,
    )
    assert status_of(plan, "wish")["message"] == "waits for first"
    assert not any(isinstance(step, ForOperation) for step in plan.steps)


def test_a_rollback_ends_if_its_member_is_lost_before_the_identifier_is_written():
    request = begun("Revert", "Switching", LONG_AGO, before={"member": ONE, "version": "17", "identifier": OLD})
    plan = planned([UPGRADED, ABSENT], request, identifier=NEW)
    assert status_of(plan)["message"] == f"{ONE} went away before the new data took over, so the cluster keeps its data"
    assert not any(isinstance(step, ForOperation) for step in plan.steps)


def test_a_rollback_goes_before_another_operation_only_without_a_primary():
    restart = begun("Restart", "Working")
    keeper = REPLICA.but(annotations=KEPT)
    assert status_of(planned([LEADER, keeper], restart, operation("Revert")), "wish")["phase"] == "Pending"
    assert status_of(planned([REPLICA, keeper], restart, operation("Revert")), "wish")["phase"] == "Running"


@pytest.mark.parametrize(("action", "members"), [("Restart", [LEADER, CRASHING]), ("Pause", [LEADER])])
def test_each_other_wait_ends_too(action, members):
    ended = status_of(planned(members, begun(action, "Working", LONG_AGO, member=ZERO), spec=WAS))
    assert ended["phase"] == "Failed"
    assert ended["message"].startswith("there was no progress for 10 minutes")


def test_taking_back_the_size_cancels_a_move():
    request = begun("Move", "Copying", before={"volumes": "pgdata: any, 1"})
    assert status_of(planned([LEADER, CRASHING], request, spec=WAS))["message"].startswith("cancelled: the class or")
