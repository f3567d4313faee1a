"""Operations: one-time requests that take several passes. It is noon (``NOW``)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, get_args

import pytest

from pgherd.api.operation_spec import Action
from pgherd.plan.operations.backup import NO_ARCHIVE
from pgherd.plan.operations.operations import PLANNERS
from pgherd.plan.operations.run_once import KEPT
from pgherd.plan.operations.steps import ForOperation
from pgherd.plan.steps import PatchObject, Switchover
from pgjobs.keys import CLONE_UNTIL, WALG_BACKUP
from tests.pgherd.plan.operation_lines import running, told, write
from tests.pgherd.plan.upgrades import WAS
from tests.pgherd.plan.worlds import CRASHING, LEADER, PREVIOUS, REPLICA, lines, plan
from tests.support.kube.operation_objects import operation

ZERO, ONE = "acid-demo-0", "acid-demo-1"


def waits(members: list[Any], request: Mapping[str, Any]) -> bool:
    """True if the operation is checked again without an event."""
    return any(line.startswith("wait") for line in lines(plan(members, extra=[request]), "operations"))


def test_every_action_of_the_api_can_be_carried_out() -> None:
    assert set(PLANNERS) == set(get_args(Action))


def test_a_switchover_records_the_leader_before_it_calls_patroni() -> None:
    made = plan([LEADER, REPLICA], extra=[operation("Switchover")])
    assert lines(made, "operations") == [
        write("Running", f"switching over from {ZERO} to {ONE}"),
        f"switch over from {ZERO} to {ONE} (requested by PostgresOperation wish)",
        f"wait (PostgresOperation wish: switching over from {ZERO} to {ONE})",
    ]
    status, switchover = made.effects
    assert isinstance(status, PatchObject)
    assert status.patch["status"]["steps"][0]["before"] == {"leader": ZERO, "candidate": ONE}
    assert isinstance(switchover, ForOperation)
    assert isinstance(switchover.step, Switchover)


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ([LEADER, REPLICA], f"promoting {ONE}"),
        ([REPLICA, LEADER], f"{ONE} is the leader"),
        ([REPLICA, REPLICA, LEADER], "acid-demo-2 is now the leader, not acid-demo-1"),
    ],
    ids=["not yet", "done", "another member"],
)
def test_the_result_of_a_switchover_is_observed_and_not_remembered(members: list[Any], expected: str) -> None:
    request = operation("Switchover", status=running("hand over", leader=ZERO, candidate=ONE))
    phase = {f"promoting {ONE}": "Running", f"{ONE} is the leader": "Succeeded"}.get(expected, "Failed")
    again = [f"switch over from {ZERO} to {ONE} (requested by PostgresOperation wish)"] if phase == "Running" else []
    assert told(members, request) == [write(phase, expected), *again]


def test_a_switchover_that_patroni_never_carried_out_fails() -> None:
    request = operation("Switchover", status=running("hand over", "11:50:00", leader=ZERO, candidate=ONE))
    assert told([LEADER, REPLICA], request) == [write("Failed", f"{ZERO} is still the leader")]


def test_a_switchover_waits_for_a_candidate_until_its_deadline() -> None:
    lagging = REPLICA.but(state="starting")
    why = f"no member can take over; {ONE}: its state is starting"
    assert told([LEADER, lagging], operation("Switchover")) == [write("Pending", why)]
    assert waits([LEADER, lagging], operation("Switchover")), "Patroni's answers cause no events"
    assert not waits([LEADER, REPLICA], operation("Switchover", approved=False))
    late = operation("Switchover", startingDeadlineSeconds=20)
    assert told([LEADER, lagging], late) == [write("Failed", f"it could not begin within 20 s: {why}")]


@pytest.mark.parametrize(
    ("why", "said"),
    [("waits for early", "waits for early"), ("", "no operator processed it")],
    ids=["another operation took hours", "the operator was away"],
)
def test_a_stale_request_never_starts(why: str, said: str) -> None:
    waiting = {"phase": "Pending", "message": why} if why else None
    old = operation("Switchover", created="06:00:00", startingDeadlineSeconds=600, status=waiting)
    assert told([LEADER, REPLICA], old) == [write("Failed", f"it could not begin within 600 s: {said}")]
    begun = running("hand over", leader=ZERO, candidate=ONE)
    under_way = operation("Switchover", created="06:00:00", startingDeadlineSeconds=600, status=begun)
    assert told([REPLICA, LEADER], under_way) == [write("Succeeded", f"{ONE} is the leader")]


def test_an_unknown_member_name_fails_at_once() -> None:
    assert told([LEADER, REPLICA], operation("Switchover", to="x")) == [write("Failed", "there is no member x")]
    assert told([LEADER, REPLICA], operation("Rebuild", member="x")) == [write("Failed", "there is no member x")]


def test_a_failover_is_refused_while_a_leader_is_healthy() -> None:
    refusal = f"{ZERO} is a healthy leader; request a Switchover, which loses no data"
    assert told([LEADER, REPLICA], operation("Failover", to=ONE)) == [write("Failed", refusal)]


def test_a_failover_promotes_the_named_member_of_a_leaderless_cluster() -> None:
    assert told([REPLICA, REPLICA], operation("Failover", to=ONE)) == [
        write("Running", f"promoting {ONE}"),
        f"fail over to {ONE} (requested by PostgresOperation wish)",
    ]


@pytest.mark.parametrize("state", ["start failed", "starting"])
def test_a_failover_to_a_member_that_does_not_start_fails_with_the_reason(state: str) -> None:
    """Patroni refuses it, and the forecast must not promise it."""
    down = REPLICA.but(state=state, tags={"start_failed": "no such library"})
    refusal = f"{ONE} cannot be promoted, because its server is not running. PostgreSQL does not start: no such library"
    assert told([down, down], operation("Failover", to=ONE)) == [write("Failed", refusal)]


def test_a_failover_is_not_retried_once_the_leader_is_healthy_again() -> None:
    """The first request was lost, and the leader has returned with rows that the other member lacks."""
    request = operation("Failover", to=ONE, status=running("hand over", leader=ZERO, candidate=ONE))
    again = f"fail over to {ONE} (requested by PostgresOperation wish)"
    assert again in told([LEADER.but(state="starting"), REPLICA], request)
    assert again not in told([LEADER, REPLICA], request)


def test_a_restart_takes_replicas_first_and_one_at_a_time() -> None:
    assert told([LEADER, REPLICA], operation("Restart")) == [
        write("Running", f"{ONE} restarts"),
        f"restart PostgreSQL in {ONE} (requested by PostgresOperation wish)",
    ]
    begun = running(f"restart {ONE}", started=REPLICA.postmaster)
    restarting = REPLICA.but(state="restarting")
    assert told([LEADER, restarting], operation("Restart", status={**begun, "message": f"{ONE} restarts"})) == []
    back = REPLICA.but(postmaster="2026-03-02 11:59:55+00:00")
    assert told([LEADER, back], operation("Restart", status=begun)) == [
        write("Running", f"{ZERO} restarts"),
        f"restart PostgreSQL in {ZERO} (requested by PostgresOperation wish)",
    ]


def test_a_restart_waits_for_the_others_to_be_healthy() -> None:
    assert told([LEADER, REPLICA, CRASHING], operation("Restart", member=ONE)) == [
        write("Pending", f"{ONE} restarts when acid-demo-2 is healthy")
    ]


def test_a_restart_does_not_wait_for_the_start_time_of_a_member_that_fails_to_start() -> None:
    (result,) = told([LEADER, CRASHING], operation("Restart", member=ONE))
    assert "Failed" in result
    assert f"To fix: remove that cause, or run pgherd rebuild acid-demo {ONE}" in result


def test_unhealthy_replicas_do_not_hold_back_each_other_s_restart() -> None:
    stuck = REPLICA.but(tags={"waits_for_copy": "there is no space"})
    assert told([LEADER, stuck, stuck], operation("Restart", member=ONE))[-1].startswith("restart PostgreSQL")


def test_a_reload_runs_before_it_is_recorded() -> None:
    assert told([LEADER, REPLICA], operation("Reload", member=ZERO)) == [
        f"reload {ZERO} (requested by PostgresOperation wish)",
        write("Succeeded", f"reloaded: {ZERO}"),
    ]


def test_pause_and_resume() -> None:
    assert told([LEADER, REPLICA], operation("Pause")) == [
        write("Running", "Patroni applies the change in its next loop"),
        "patch dynamic configuration (pause) (requested by PostgresOperation wish)",
    ]
    assert told([LEADER, REPLICA], operation("Pause"), paused=True) == [
        write("Succeeded", "Patroni is paused: automatic failover is off")
    ]
    assert told([LEADER, REPLICA], operation("Resume")) == [
        write("Succeeded", "Patroni has resumed: automatic failover is on")
    ]


def test_a_recorded_but_unfinished_step_is_repeated() -> None:
    """The operator died between the two. The steps name the leader, or the postmaster, that they are for."""
    restart = operation("Restart", status=running(f"restart {ONE}", started=REPLICA.postmaster))
    assert told([LEADER, REPLICA], restart)[1:] == [
        f"restart PostgreSQL in {ONE} (requested by PostgresOperation wish)"
    ]


def test_one_operation_at_a_time_the_oldest_first() -> None:
    requests = [operation("Restart", "late", created="11:59:40"), operation("Switchover", "early")]
    assert told([LEADER, REPLICA], *requests) == [
        write("Running", f"switching over from {ZERO} to {ONE}", "early"),
        write("Pending", "waits for early", "late"),
        f"switch over from {ZERO} to {ONE} (requested by PostgresOperation early)",
    ]


@pytest.mark.parametrize(
    "first",
    [
        operation("Rebuild", "early", member="acid-demo-2", status=running("copy", leader=ZERO)),
        operation("Upgrade", "early", to="18", status=running("check", member=ZERO)),
    ],
)
def test_a_failover_does_not_wait_for_an_operation_that_needs_a_leader(first: Mapping[str, Any]) -> None:
    """Each would wait for the other, and no client could write."""
    copying = REPLICA.but(state="creating replica")
    assert told([REPLICA, REPLICA, copying], first, operation("Failover", "late", to=ONE), was=WAS) == [
        write("Running", "waits for late", "early"),
        write("Running", f"promoting {ONE}", "late"),
        f"fail over to {ONE} (requested by PostgresOperation late)",
    ]


@pytest.mark.parametrize("action", ["Upgrade", "Revert", "Restore"])
def test_a_failover_waits_while_the_data_is_swapped(action: str) -> None:
    """Patroni is paused then, and an interim leader would accept writes that are later discarded."""
    before = {"member": ZERO, "version": "18", "identifier": "7"}
    names = {"Upgrade": "check", "Revert": "the former data lead", "Restore": "restore beside the present data"}
    status = running(names[action], **before) | {"stage": "Switching"}
    first = operation(action, "early", status=status, at="2026-03-02T10:00:00Z", to="18")
    made = told([REPLICA, REPLICA], first, operation("Failover", "late", to=ONE), paused=action != "Revert", was=WAS)
    assert write("Pending", "waits for early", "late") in made
    assert not any("fail over" in line for line in made)


def test_an_operation_that_waits_for_approval_blocks_nothing() -> None:
    requests = [operation("Restart", "late", created="11:59:40"), operation("Switchover", "early", approved=False)]
    assert told([LEADER, REPLICA], *requests) == [
        write("Pending", "waits for approval: set spec.approved to true", "early"),
        write("Running", f"{ONE} restarts", "late"),
        f"restart PostgreSQL in {ONE} (requested by PostgresOperation late)",
    ]


def test_the_planner_restarts_nothing_during_a_switchover() -> None:
    pending = REPLICA.but(pending=(("max_connections", "100", "200"),))
    assert "restart PostgreSQL" in "".join(lines(plan([LEADER, pending]), "restarts"))
    made = plan([LEADER, pending, REPLICA], extra=[operation("Switchover")])
    assert lines(made, "restarts", "rolling update") == []


def test_no_other_copy_is_removed_in_a_pass_that_recreates_one() -> None:
    """All members appear healthy then."""
    old = REPLICA.but(template=PREVIOUS)
    assert "recreate" in "".join(lines(plan([LEADER, REPLICA, old]), "rolling update"))
    assert lines(plan([LEADER, REPLICA, old], extra=[operation("Rebuild", member=ONE)]), "rolling update") == []


@pytest.mark.parametrize(
    "requested", [operation("Switchover", to="acid-demo-2"), operation("Rebuild", member=ONE), operation("Restart")]
)
def test_no_member_is_removed_in_the_pass_of_an_operation(requested: Mapping[str, Any]) -> None:
    """That member may be the next leader."""
    spec, was = {"numberOfInstances": 2}, {"numberOfInstances": 3}
    assert "apply StatefulSet" in "".join(lines(plan([LEADER, REPLICA, REPLICA], spec=spec, was=was), "pods"))
    made = plan([LEADER, REPLICA, REPLICA], spec=spec, was=was, extra=[requested])
    assert lines(made, "pods") == ["wait (PostgresOperation wish goes first)"]


def test_finished_operations_are_kept_by_number_and_age() -> None:
    def ended(day: int) -> dict[str, str]:
        return {"phase": "Succeeded", "completionTime": f"2026-02-{day:02}T00:00:00Z"}

    many = [operation("Reload", f"done-{day:02}", status=ended(day)) for day in range(5, 7 + KEPT)]
    assert told([LEADER, REPLICA], *many) == [
        f"delete PostgresOperation/done-{day:02} (the newest {KEPT} are kept)" for day in (6, 5)
    ]
    old = operation("Reload", status={"phase": "Failed", "completionTime": "2026-01-02T00:00:00Z"})
    assert told([LEADER, REPLICA], old) == ["delete PostgresOperation/wish (its retention period is over)"]


def test_an_unknown_action_fails_with_the_known_ones() -> None:
    (line,) = told([LEADER, REPLICA], operation("Teleport"))
    assert "this release of pgherd knows no action Teleport; it knows Switchover" in line


PREVIOUS_BACKUP = {"backup": "2026-03-02T01:00:09Z", "since": "2026-02-25T01:00:07Z"}


def archiving(**facts: Any) -> list[Any]:
    """Return a leader that reports this archive status, and a replica."""
    return [LEADER.but(tags={"archive": {**PREVIOUS_BACKUP, **facts}}), REPLICA]


def test_a_backup_is_requested_from_a_replica() -> None:
    assert told(archiving(), operation("Backup")) == [
        write("Running", f"{ONE} is taking a full base backup"),
        f"take a full base backup in {ONE} (requested by PostgresOperation wish)",
    ]
    assert told(archiving()[:1], operation("Backup"))[0] == write("Running", f"{ZERO} is taking a full base backup")


def test_a_backup_without_an_archive_is_refused() -> None:
    assert told([LEADER, REPLICA], operation("Backup")) == [write("Failed", NO_ARCHIVE)]


@pytest.mark.parametrize(
    ("stop", "refusal"),
    [
        ({"hibernated": True, "numberOfInstances": 1}, "the cluster is hibernated. To fix: pgherd wake acid-demo"),
        ({"numberOfInstances": 0}, "the cluster is scaled to zero. To fix: pgherd scale acid-demo 1"),
    ],
)
def test_operations_of_a_stopped_cluster_are_refused(stop: dict[str, Any], refusal: str) -> None:
    asleep: dict[str, Any] = {"spec": stop, "patroni": "no pod runs"}
    for action in ("Backup", "Switchover", "Pause", "Restart", "Reload"):
        assert told([], operation(action), **asleep) == [write("Failed", refusal)]
    begun = operation("Backup", status=running("base backup", "11:59:00", member=ONE))
    assert told([], begun, **asleep) == [write("Failed", "the cluster was stopped before the backup ended")]


def test_a_backup_on_spilo_is_polled_until_the_pod_names_this_request() -> None:
    begun = operation("Backup", status=running("base backup", "11:59:00", walg=ZERO))
    earlier, this = (LEADER.but(annotations={WALG_BACKUP: uid}) for uid in ("other", begun["metadata"]["uid"]))
    assert told([earlier, REPLICA], begun)[-1].startswith(f"read the state of the base backup in {ZERO}")
    assert told([this, REPLICA], begun) == [write("Succeeded", f"the base backup of {ZERO} is complete")]


def test_a_backup_names_its_corrupt_pages() -> None:
    begun = running("base backup", "11:59:00", backup=PREVIOUS_BACKUP["backup"], tried="", member=ONE)
    members = archiving(backup="2026-03-02T11:59:58Z", corrupt=f"block 3 of base/5/1 on {ONE}")
    (line,) = told(members, operation("Backup", status=begun))
    assert f"is complete, but has corrupt pages: block 3 of base/5/1 on {ONE}" in line


def test_a_backup_reports_its_progress() -> None:
    begun = running("base backup", "11:59:00", backup=PREVIOUS_BACKUP["backup"], tried="", member=ONE)
    (line,) = told(archiving(wanted=True, progress="storing base_1: 20 %"), operation("Backup", status=begun))
    assert line == write("Running", f"{ONE} is taking a full base backup: storing base_1: 20 %")


@pytest.mark.parametrize(
    ("facts", "since", "expected"),
    [
        ({}, "11:59:50", []),
        ({}, "11:59:00", [f"take a full base backup in {ONE} (requested by PostgresOperation wish)"]),
        ({"wanted": True}, "11:59:00", []),
        ({"backup": "2026-03-02T11:59:58Z", "wanted": True, "requested": "uid-of-wish"}, "11:59:00", []),
        (
            {"backup": "2026-03-02T11:59:58Z"},
            "11:59:00",
            [write("Succeeded", "the base backup of 2026-03-02T11:59:58Z is complete")],
        ),
        ({"unsaved": "no room", "tried": "2026-03-02T11:59:58Z"}, "11:59:00", [write("Failed", "no room")]),
        ({"backup": "2026-03-02T11:59:45Z"}, "11:59:50", []),
        (
            {"backup": "2026-03-02T11:59:45Z", "answered": "uid-of-wish"},
            "11:59:50",
            [write("Succeeded", "the base backup of 2026-03-02T11:59:45Z is complete")],
        ),
    ],
    ids=[
        *("just requested", "the member does not know", "it is being made", "another one was made", "done", "failed"),
        *("an earlier one is reported late", "the pod's clock is behind"),
    ],
)
def test_a_backup_runs_until_the_members_report_a_new_one(
    facts: dict[str, Any], since: str, expected: list[str]
) -> None:
    begun = running("base backup", since, backup=PREVIOUS_BACKUP["backup"], tried="", member=ONE)
    message = f"{ONE} is taking a full base backup"
    made = told(archiving(**facts), operation("Backup", status={**begun, "message": message}))
    assert [line for line in made if line != write("Running", message)] == expected


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ({}, "Running"),
        ({"answered": "uid-of-wish", "permanent": "base_1"}, "Running"),
        ({"answered": "uid-of-wish", "permanent": "base_2"}, "Succeeded"),
    ],
    ids=["a scheduled one", "an earlier kept one", "done"],
)
def test_only_a_new_kept_backup_fulfills_a_request_to_keep_one(facts: dict[str, str], expected: str) -> None:
    begun = running("base backup", "11:59:50", backup="", tried="", member=ONE, permanent="base_1")
    members = archiving(backup="2026-03-02T11:59:58Z", **facts)
    assert expected in told(members, operation("Backup", keep="true", status=begun))[0]


def test_an_image_that_would_let_the_backup_expire_takes_none() -> None:
    earlier = [member.but(tags={**member.tags, "settings": True}) for member in archiving()]
    (line,) = told(earlier, operation("Backup", keep="true"))
    assert f"the image of {ZERO}, {ONE} cannot keep a backup" in line
    (line,) = told(archiving(), operation("Backup", keep="yes"))
    assert 'write "true" or "false"' in line


def test_a_temporary_clone_is_not_told_to_configure_an_archive() -> None:
    made = plan([LEADER], extra=[operation("Backup")], metadata={"annotations": {CLONE_UNTIL: "2999-01-01T00:00:00Z"}})
    (written,) = lines(made, "operations")
    assert "Failed" in written
    assert "a temporary clone has no archive" in written
