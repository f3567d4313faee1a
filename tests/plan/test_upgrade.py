"""An upgrade: its start, its preconditions and the reporting of its steps. It is noon (``NOW``)."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import pytest

from operation_objects import operation
from pgherd.plan.planner import plan_cluster
from plan.worlds import CRASHING, LEADER, REPLICA, STANDBY_LEADER, One, lines, make_cluster, plan

ZERO, ONE = "acid-demo-0", "acid-demo-1"
NAME = "acid-demo-upgrade-18-1"
SPEC, WAS = ({"postgresql": {"version": version}} for version in ("18", "17"))
ANY = operation("Reload", status={"phase": "Succeeded", "completionTime": "2026-03-01T00:00:00Z"})
"""Any object of the kind shows that its CRD is installed."""
ASKED = f"create PostgresOperation/{NAME} (spec.postgresql.version is 18, and 17 runs)"
CHECKING = "running preflight checks"
START = f"upgrade {ZERO} to PostgreSQL 18, once every check has passed (requested by PostgresOperation {NAME})"


def version(members: Sequence[One] = (LEADER, REPLICA), **around: Any) -> list[str]:
    return lines(plan(members, **{"spec": SPEC, "was": WAS, "extra": [ANY], **around}), "version")


def steps(members: list[One], status: Mapping[str, Any] | None = None, **around: Any) -> list[str]:
    """The lines of the operation, without the waits."""
    request = operation("Upgrade", NAME, status=status, **{"from": "17", "to": "18"})
    made = lines(plan(members, **{"spec": SPEC, "was": WAS, "extra": [request], **around}), "operations")
    return [line for line in made if not line.startswith("wait")]


def begun(*names: str, since: str = "11:59:50") -> dict[str, Any]:
    made = [
        {"name": name, "state": "Running", "startTime": f"2026-03-02T{since}Z", "before": {"member": ZERO}}
        for name in names
    ]
    return {"phase": "Running", "startTime": f"2026-03-02T{since}Z", "steps": made}


def says(member: One, phase: str, message: str, asked: str = NAME, **changes: Any) -> One:
    report = {"operation": asked, "phase": phase, "message": message}
    return member.but(annotations={"pgherd.io/upgrade": json.dumps(report)}, **changes)


def write(phase: str, message: str) -> str:
    return f"set the phase to {phase} on PostgresOperation/{NAME} ({message})"


def test_a_raised_version_requests_an_operation() -> None:
    assert version() == [ASKED]


def test_the_missing_right_is_named_and_not_the_kind() -> None:
    cluster = make_cluster([LEADER, REPLICA], spec=SPEC, was=WAS)
    (held,) = lines(plan_cluster(cluster), "version")
    assert "an upgrade needs the kind PostgresOperation. To fix: pgherd crd" in held
    refused = replace(cluster.observed, unread={"PostgresOperation": "list postgresoperations: 403"})
    (held,) = lines(plan_cluster(replace(cluster, observed=refused)), "version")
    assert "the operator may not list these: list postgresoperations: 403. To fix: grant" in held


def test_after_a_failure_the_user_must_allow_a_retry() -> None:
    failed = operation("Upgrade", NAME, status={"phase": "Failed", "completionTime": "2026-03-02T10:00:00Z"}, to="18")
    annotations = {"annotations": {"last-major-upgrade-failure": "2026-03-02T10:00:00Z"}}
    (held,) = version(extra=[failed], metadata=annotations)
    assert "an upgrade failed or was reverted at 2026-03-02T10:00:00Z" in held
    assert version(extra=[failed]) == [ASKED.replace("18-1", "18-2")]
    back = version(spec=WAS, metadata=annotations)
    assert back == ["note last-major-upgrade-failure on postgresql/acid-demo (no upgrade is pending)"]


def test_the_mode_and_the_list_of_teams_decide_who_is_upgraded() -> None:
    off = {"major_version_upgrade_mode": "off"}
    (held,) = version(options=off)
    assert "the option major_version_upgrade_mode is off" in held
    assert version(options={**off, "major_version_upgrade_team_allow_list": ["acid"]}) == [ASKED]
    full = {"major_version_upgrade_mode": "full", "minimal_major_version": "18", "target_major_version": "18"}
    assert version(options=full, had={}, spec=WAS) == [ASKED]


def test_the_upgrade_starts_when_all_replicas_stream_and_the_window_is_open() -> None:
    assert steps([LEADER, REPLICA]) == [write("Running", CHECKING), START]
    lagging = REPLICA.but(lag=17 * 1024 * 1024)
    assert steps([LEADER, lagging]) == [write("Pending", f"not caught up with the primary: {ONE}")]
    (waits,) = steps([LEADER, REPLICA], spec={**SPEC, "maintenanceWindows": ["13:00-14:00"]})
    assert "the next maintenance window opens on Mon 2026-03-02 at 13:00 UTC" in waits
    standby = {"standby": {"standby_host": "acid-source"}}
    (refused,) = steps([STANDBY_LEADER], spec={**SPEC, **standby})
    assert "Failed" in refused
    assert "a standby cluster cannot be upgraded" in refused


def test_a_standby_that_is_not_promoted_yet_is_waited_for() -> None:
    """A failure would start the next operation at once, for as long as the source runs."""
    assert steps([STANDBY_LEADER]) == [write("Pending", "the cluster is a standby until it is promoted")]


def test_nothing_is_checked_if_this_or_a_newer_version_already_runs() -> None:
    (done,) = operation_lines("17")
    assert done == write("Succeeded", "PostgreSQL 17 is already running")
    (refused,) = operation_lines("16")
    assert "PostgreSQL 17 is running and cannot be downgraded" in refused


def operation_lines(target: str) -> list[str]:
    """The result of a check without an upgrade."""
    request = operation("Upgrade", NAME, to=target, check="true")
    return lines(plan([LEADER, REPLICA], spec=WAS, was=WAS, extra=[request]), "operations")


def test_a_member_that_has_not_started_the_upgrade_is_asked_again() -> None:
    previous = says(LEADER, "failed", "of an earlier one", "acid-demo-upgrade-18-0")
    late = begun("check", since="11:59:20")
    assert steps([previous, REPLICA], late) == [write("Running", CHECKING), START]
    assert START not in steps([previous, REPLICA], begun("check"))
    assert START not in steps([says(LEADER, "check", CHECKING), REPLICA], late)


def test_a_refusal_ends_the_upgrade_and_is_recorded_on_the_cluster() -> None:
    assert steps([says(LEADER, "failed", "a slot"), REPLICA], begun("check")) == [
        "note last-major-upgrade-failure on postgresql/acid-demo (a slot)",
        write("Failed", "a slot"),
    ]


@pytest.mark.parametrize(
    ("members", "status", "expected"),
    [
        ([says(LEADER, "run", "it stops"), REPLICA], begun("check"), "it stops"),
        ([says(REPLICA, "run", "it starts"), REPLICA], begun("check", "upgrade the primary"), "it starts"),
        (
            [says(LEADER, "run", "it starts", version="18"), REPLICA.but(version="17")],
            begun("check", "upgrade the primary"),
            f"{ZERO} runs PostgreSQL 18",
        ),
        (
            [says(LEADER, "done", "it serves", version="18"), REPLICA.but(version="17")],
            begun("check", "upgrade the primary", "members follow"),
            f"PostgreSQL 18 is running; {ONE} is rejoining",
        ),
    ],
    ids=["the former server stops", "no leader", "the new one serves", "a replica joins"],
)
def test_progress_is_read_from_the_pods(members: list[One], status: Mapping[str, Any], expected: str) -> None:
    assert steps(members, status) == [write("Running", expected)]


def test_a_member_that_waits_for_the_poolers_is_released() -> None:
    exchange = f"switch to the prepared data in {ZERO} (requested by PostgresOperation {NAME})"
    for status in (begun("check"), begun("check", "upgrade the primary")):
        assert steps([says(LEADER, "stop", "ready"), REPLICA], status) == [write("Running", "ready"), exchange]
    assert exchange not in steps([says(LEADER, "run", "it stops"), REPLICA], begun("check"))


def test_a_script_that_reports_nothing_is_polled_in_each_pass() -> None:
    """With Spilo, new members copy with the binaries of PGVERSION, so it must match the data."""
    report = {"operation": NAME, "phase": "run", "message": "it checks"}
    works = LEADER.but(annotations={"pgherd.io/upgrade-script": json.dumps(report)})
    asked = f"read the upgrade progress of {ZERO} (PostgresOperation {NAME} waits for it)"
    status = begun("check", "upgrade the primary")
    assert steps([works, REPLICA], status) == [write("Running", "it checks"), asked]
    done = {"pgherd.io/upgrade-script": json.dumps({**report, "phase": "done"})}
    members = [LEADER.but(version="18", annotations=done), REPLICA.but(version="18")]
    assert "restore from the archive" in steps(members, begun("check", "upgrade the primary", "members follow"))[-1]
    (statefulset,) = plan(members, spec=SPEC, was=WAS).effects
    (container,) = statefulset.manifest["spec"]["template"]["spec"]["containers"]  # type: ignore[attr-defined]
    assert next(one["value"] for one in container["env"] if one["name"] == "PGVERSION") == "18"


def test_the_upgrade_ends_when_all_members_have_the_version() -> None:
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7"})}
    members = [says(LEADER, "done", "it serves", version="18"), REPLICA.but(version="18", annotations=kept)]
    noted, written = steps(members, begun("check", "upgrade the primary", "members follow"))
    assert noted == "note last-major-upgrade-success on postgresql/acid-demo (upgraded to PostgreSQL 18)"
    assert f"it serves; {ONE} keeps the data of PostgreSQL 17" in written


def test_the_previous_data_of_two_upgrades_is_not_confused() -> None:
    """The note of that one is a year old, until the present upgrade is over."""
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7"})}
    members = [says(LEADER, "done", "it serves", version="18"), REPLICA.but(version="18", annotations=kept)]
    noted = {"annotations": {"last-major-upgrade-success": "2025-03-02T12:00:00Z"}}
    around: dict[str, Any] = {"members": members, "metadata": noted}
    assert "confirm" in version(**around)[0]
    joins = operation("Upgrade", NAME, status=begun("check", "upgrade the primary", "members follow"), to="18")
    assert version(**around, extra=[joins]) == []
    over = {"phase": "Succeeded", "completionTime": "2026-03-02T11:59:59Z"}
    assert version(**around, extra=[operation("Upgrade", NAME, status=over, to="18")]) == []


@pytest.mark.parametrize("previous", ["17", "18"], ids=["a restore", "a newer version that was taken back"])
def test_previous_data_with_additional_rows_waits_for_a_user(previous: str) -> None:
    """With two kept copies, a rollback could use the older one.

    No timer runs meanwhile, and the condition names the command, even outside the maintenance window.
    """
    members = [LEADER, keeps(REPLICA, previous)]
    request = operation("Upgrade", NAME, **{"from": "17", "to": "18"})
    around: dict[str, Any] = {"spec": {**SPEC, "maintenanceWindows": ["13:00-14:00"]}, "was": WAS, "extra": [request]}
    (waits,) = lines(plan(members, **around), "operations")
    assert f"Pending on PostgresOperation/{NAME} ({ONE} keeps previous data. To fix: pgherd upgrade" in waits
    (held,) = version(members, **around)
    assert "To fix: pgherd upgrade acid-demo --confirm, or --back" in held
    check = operation("Upgrade", NAME, to="18", check="true")
    (refused,) = lines(plan(members, spec=WAS, was=WAS, extra=[check]), "operations")
    assert f"Failed on PostgresOperation/{NAME} ({ONE} keeps previous data. To fix: pgherd upgrade" in refused


def test_an_upgrade_confirms_the_previous_one_once_nothing_blocks_it() -> None:
    """As with the Zalando operator, the manifest is enough."""
    first, kept = f"{NAME}-first", keeps(REPLICA, "16")
    check = f"check whether {ZERO} can be upgraded to PostgreSQL 18 (requested by PostgresOperation {NAME})"
    assert steps([LEADER, kept]) == [write("Running", CHECKING), check]
    status = begun("check before the former data go")
    assert steps([says(LEADER, "check", CHECKING, first), kept], status) == [write("Running", CHECKING)]
    refused = steps([says(LEADER, "failed", "a slot", first), kept], status)
    assert refused[-1] == write("Failed", "a slot")
    removed = steps([says(LEADER, "done", "nothing", first), kept], status)
    assert removed[1:] == [f"remove the data of PostgreSQL 16 that {ONE} kept (requested by PostgresOperation {NAME})"]
    assert steps([says(LEADER, "done", "nothing", first), REPLICA], status) == [write("Running", CHECKING), START]


def test_the_data_from_before_an_upgrade_is_removed_after_a_week() -> None:
    noted = {"annotations": {"last-major-upgrade-success": "2026-02-01T12:00:00Z"}}
    for previous, goes in (("16", 1), ("17", 0), ("18", 0)):
        made = version([LEADER, keeps(REPLICA, previous)], metadata=noted)
        assert len([line for line in made if "confirm" in line]) == goes


def keeps(member: One, previous: str) -> One:
    return member.but(annotations={"pgherd.io/former-data": json.dumps({"version": previous, "identifier": "7"})})


def test_the_pause_ends_when_the_member_that_was_upgraded_is_lost() -> None:
    """The others have every committed row; none is promoted while Patroni is paused."""
    status = begun("check", "upgrade the primary", since="11:40:00")
    lost = says(LEADER.but(role="replica", state="stopped"), "run", "it starts", pod="crashing")
    assert steps([lost, REPLICA], status, paused=True)[0].startswith("patch dynamic configuration (pause)")
    resumed = steps([lost, LEADER], status)
    assert resumed[-1] == write("Failed", "the member that was being upgraded is gone; another one takes over")


def test_the_pause_ends_when_the_node_of_that_member_is_lost() -> None:
    """Kubernetes says forever that its container runs."""
    request = operation("Upgrade", NAME, status=begun("check", "upgrade the primary", since="11:40:00"), to="18")
    silent = says(LEADER.but(role="replica", state="stopped"), "run", "it starts")
    cluster = make_cluster([silent, REPLICA], spec=SPEC, was=WAS, extra=[request], paused=True)
    first, second = cluster.observed.instances
    observed = replace(cluster.observed, instances=(replace(first, lost=True), second))
    made = lines(plan_cluster(replace(cluster, observed=observed)), "operations")
    assert made[0].startswith("patch dynamic configuration (pause)")


def test_the_upgrade_continues_when_the_upgraded_pod_is_recreated() -> None:
    """A node dies while the replicas copy, and the pod's report is lost with it."""
    status = begun("check", "upgrade the primary", "members follow", since="11:40:00")
    copying = REPLICA.but(state="creating replica", version="")
    assert steps([REPLICA.but(version="18"), LEADER.but(version="18"), copying], status) == [
        write("Running", "PostgreSQL 18 is running; acid-demo-2 is rejoining")
    ]
    noted, ended = steps([REPLICA.but(version="18"), LEADER.but(version="18")], status)
    assert "last-major-upgrade-success" in noted
    assert "Succeeded" in ended


@pytest.mark.parametrize("said", [REPLICA, says(REPLICA, "check", "it looks")], ids=["a new pod", "a new container"])
def test_the_upgrade_ends_when_another_member_leads_before_anything_has_changed(said: One) -> None:
    """Otherwise it would block all switchovers forever. The operator starts a new upgrade."""
    ended = write("Failed", f"{ZERO} is no longer the leader; nothing has changed")
    assert steps([said, LEADER], begun("check", since="11:59:00")) == [ended]
    assert steps([said, LEADER], begun("check")) != [ended], "it may have been asked a moment ago"


def test_a_rollback_names_the_previous_data() -> None:
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7"})}
    members = [LEADER.but(version="18"), REPLICA.but(version="18", annotations=kept)]
    made = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Revert")]), "operations")
    assert made[1:3] == [
        "note last-major-upgrade-failure on postgresql/acid-demo (requested by PostgresOperation wish)",
        "return to the data of PostgreSQL 17 (requested by PostgresOperation wish)",
    ]
    members = [LEADER.but(version="18"), REPLICA.but(version="18")]
    (refused,) = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Revert")]), "operations")
    assert "restore from the archive" in refused


def test_previous_data_that_cannot_be_removed_now_blocks_nothing() -> None:
    """It starts automatically after seven days, and a switchover would wait until that pod is back."""
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7"})}
    members = [LEADER.but(version="18"), CRASHING.but(annotations=kept)]
    made = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Confirm")]), "operations")
    assert (
        f"set the phase to Pending on PostgresOperation/wish ({ONE} keeps the previous data but is not running)"
        in made[0]
    )
    assert not any("remove the data" in line for line in made)


def test_replicating_previous_data_takes_over_again_with_every_row() -> None:
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7", "state": "follows"})}
    members = [LEADER.but(version="18", annotations=kept), REPLICA.but(version="18")]
    made = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Revert")]), "operations")
    assert made[1:3] == [
        "note last-major-upgrade-failure on postgresql/acid-demo (requested by PostgresOperation wish)",
        f"PostgreSQL 17 takes over again in {ZERO}, with every row (requested by PostgresOperation wish)",
    ]


def test_previous_data_that_is_catching_up_is_awaited() -> None:
    """An immediate rollback would lose the writes since the upgrade."""
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7", "state": "catches up"})}
    members = [LEADER.but(version="18", annotations=kept), REPLICA.but(version="18")]
    (waits, *_) = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Revert")]), "operations")
    assert f"Pending on PostgresOperation/wish (the previous data in {ZERO} is catching up with recent writes)" in waits


def test_a_rollback_waits_for_the_sequences_after_a_change_of_primary() -> None:
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7", "state": "follows"})}
    members = [REPLICA.but(version="18", annotations=kept), LEADER.but(version="18")]
    (waits, *_) = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Revert")]), "operations")
    assert f"Pending on PostgresOperation/wish ({ZERO} is no longer the primary" in waits


def test_a_repeated_rollback_step_does_not_rewrite_the_mark() -> None:
    """Each write would start another pass and use up the cluster's budget of events."""
    before = {"member": ONE, "version": "17", "identifier": "7"}
    step = {"name": "the former data lead", "state": "Running", "startTime": "2026-03-02T11:59:50Z", "before": before}
    revert = operation("Revert", status={"phase": "Running", "startTime": step["startTime"], "steps": [step]})
    members = [LEADER.but(version="18"), keeps(REPLICA, "17").but(version="18")]
    for noted, writes in (({}, 1), ({"last-major-upgrade-failure": "2026-03-02T11:59:50Z"}, 0)):
        made = plan(members, spec=SPEC, was=WAS, extra=[revert], metadata={"annotations": noted})
        assert sum("note last-major-upgrade-failure" in line for line in lines(made, "operations")) == writes


def test_the_mark_stays_during_a_rollback() -> None:
    """Without it, the operator would upgrade again as soon as the previous data serves."""
    running = {"phase": "Running", "startTime": "2026-03-02T11:59:50Z"}
    annotations = {"annotations": {"last-major-upgrade-failure": "2026-03-02T11:59:50Z"}}
    members = [LEADER.but(version="18"), REPLICA.but(version="18")]
    around: dict[str, Any] = {"spec": SPEC, "was": WAS, "metadata": annotations}
    assert lines(plan(members, extra=[operation("Revert", status=running)], **around), "version") == []
    (removed,) = lines(plan(members, extra=[ANY], **around), "version")
    assert "no upgrade is pending" in removed


def logical(members: list[One], status: Mapping[str, Any] | None = None, **around: Any) -> list[str]:
    request = operation("Upgrade", NAME, status=status, strategy="logical", to="18")
    made = lines(plan(members, **{"spec": SPEC, "was": WAS, "extra": [request], **around}), "operations")
    return [line for line in made if not line.startswith("wait")]


def test_a_logical_upgrade_does_not_wait_for_a_version_that_runs_already() -> None:
    assert logical([LEADER, REPLICA], was=SPEC) == [write("Succeeded", "PostgreSQL 18 is already running")]


def test_a_logical_upgrade_switches_when_replicas_are_ready_and_the_window_is_open() -> None:
    why = f"(requested by PostgresOperation {NAME})"
    window = {"spec": {**SPEC, "maintenanceWindows": ["13:00-14:00"]}}
    assert logical([LEADER, REPLICA], spec=WAS) == [
        write("Pending", "waits until spec.postgresql.version is 18"),
    ]
    assert logical([LEADER, REPLICA], **window) == [
        write("Running", CHECKING),
        f"replicate to PostgreSQL 18 in {ZERO}, once every check has passed {why}",
    ]
    ready = says(LEADER, "ready", "PostgreSQL 18 follows closely")
    assert logical([ready, REPLICA], begun("check"), **window) == [
        write("Running", f"{ONE} is copying PostgreSQL 18; clients are not affected"),
        f"copy PostgreSQL 18 to {ONE}, next to its data {why}",
    ]
    copied = says(REPLICA, "ready", "a standby of PostgreSQL 18 follows", asked=f"{NAME}:copy")
    (waits,) = logical([ready, copied], begun("check"), **window)
    assert "PostgreSQL 18 follows closely; the next maintenance window opens" in waits
    assert logical([ready, copied], begun("check")) == [
        write("Running", "PostgreSQL 18 takes over"),
        f"PostgreSQL 18 takes over in {ZERO}, with every row {why}",
    ]


def test_a_logical_upgrade_is_abandoned_if_its_version_is_no_longer_requested() -> None:
    reason = "spec.postgresql.version no longer requests this version"
    ready = says(LEADER, "ready", "PostgreSQL 18 follows closely")
    assert logical([ready, REPLICA], begun("check"), spec=WAS) == [
        f"cancel the upgrade preparations in {ZERO} ({reason})",
        f"cancel the upgrade preparations in {ONE} ({reason})",
        write("Failed", reason),
    ]


@pytest.mark.parametrize(
    ("members", "reason"),
    [
        (
            [says(LEADER, "ready", "it follows"), says(REPLICA, "failed", "no room", asked=f"{NAME}:copy")],
            "a replica cannot get the new version: no room",
        ),
        ([says(REPLICA, "ready", "it follows"), LEADER], f"{ZERO} is no longer the leader; nothing has changed"),
        ([REPLICA, LEADER], f"{ZERO} is no longer the leader; nothing has changed"),
    ],
)
def test_no_upgrade_in_place_replaces_a_logical_upgrade(members: list[One], reason: str) -> None:
    """Its pause grows with the tables, and the user chose to have none."""
    assert logical(members, begun("check", since="11:59:00")) == [
        f"note last-major-upgrade-failure on postgresql/acid-demo ({reason})",
        f"cancel the upgrade preparations in {ZERO} ({reason})",
        f"cancel the upgrade preparations in {ONE} ({reason})",
        write("Failed", reason),
    ]
