"""An upgrade: its start, its preconditions and the reporting of its steps. It is noon (``NOW``)."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from pgherd.plan.planner import plan_cluster
from pgjobs.keys import LOGICAL_UPGRADE
from tests.pgherd.plan.upgrades import CHECKING, NAME, ONE, SPEC, START, WAS, ZERO, begun, says, steps, version, write
from tests.pgherd.plan.worlds import LEADER, REPLICA, STANDBY_LEADER, One, lines, make_cluster, plan
from tests.support.kube.operation_objects import operation

ASKED = f"create PostgresOperation/{NAME} (spec.postgresql.version is 18, and 17 runs)"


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
    assert "an upgrade failed, was cancelled or was rolled back at 2026-03-02T10:00:00Z" in held
    assert version(extra=[failed]) == [ASKED.replace("18-1", "18-2")]
    back = version(spec=WAS, metadata=annotations)
    assert back == ["clear last-major-upgrade-failure on postgresql/acid-demo (no upgrade is pending)"]


def test_no_other_operation_explains_an_upgrade_that_was_deleted() -> None:
    def ended(name: str, at: str, **arguments: str) -> dict[str, Any]:
        status = {"phase": "Succeeded", "message": "all is well", "completionTime": f"2026-03-02T{at}:00Z"}
        return operation("Upgrade", name, status=status, to="18", **arguments)

    others = [ended("earlier", "09:00"), ended("check", "11:00", check="true")]
    (held,) = version(extra=others, metadata={"annotations": {"last-major-upgrade-failure": "2026-03-02T10:00:00Z"}})
    assert "all is well" not in held
    assert "see pgherd history acid-demo" in held


def test_no_upgrade_in_place_follows_a_logical_one_whose_operation_has_vanished() -> None:
    (noted, _) = version(extra=[operation("Upgrade", NAME, to="18", strategy="logical")])
    assert noted.startswith(f"note {LOGICAL_UPGRADE}")
    recorded = {"annotations": {LOGICAL_UPGRADE: "18"}}
    (held,) = version(metadata=recorded)
    assert "the operation of its logical upgrade is gone" in held
    (cleared,) = version(spec=WAS, metadata=recorded)
    assert cleared.startswith(f"clear {LOGICAL_UPGRADE}")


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


def test_a_check_does_not_wait_for_a_promotion() -> None:
    check = operation("Upgrade", NAME, to="18", check="true")
    (refused,) = lines(plan([STANDBY_LEADER], spec=WAS, was=WAS, extra=[check]), "operations")
    assert "Failed" in refused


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


def test_the_upgrade_waits_while_no_server_answers() -> None:
    members = [LEADER.but(answers=False), REPLICA.but(answers=False)]
    assert steps(members) == [write("Pending", "no server reports its version")]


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
            f"PostgreSQL 18 is running; {ONE} is rejoining",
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


@pytest.mark.parametrize(
    ("result", "shown"), [({"progress": "true"}, "12 tables"), ({}, "statistics and extensions follow")]
)
def test_the_last_step_shows_its_progress_if_the_pod_reports_any(result, shown):
    report = {"id": f"{NAME}/uid-of-{NAME}", "phase": "run", "message": "12 tables", "result": result}
    leader = LEADER.but(version="18", annotations={"pgherd.io/upgrade": json.dumps(report)})
    made = steps([leader, REPLICA.but(version="18")], begun("check", "upgrade the primary", "members follow"))
    assert made == [write("Running", f"PostgreSQL 18 is running; {shown}")]


def test_a_member_that_waits_for_the_poolers_is_released() -> None:
    exchange = f"switch to the prepared data in {ZERO} (requested by PostgresOperation {NAME})"
    for status in (begun("check"), begun("check", "upgrade the primary")):
        assert steps([says(LEADER, "stop", "ready"), REPLICA], status) == [write("Running", "ready"), exchange]
    assert exchange not in steps([says(LEADER, "run", "it stops"), REPLICA], begun("check"))


def test_a_script_that_reports_nothing_is_polled_in_each_pass() -> None:
    """With Spilo, new members copy with the binaries of PGVERSION, so it must match the data."""
    report = {"id": NAME, "phase": "run", "message": "it checks"}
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


def test_the_upgrade_ends_if_another_member_leads_before_the_last_step_is_done() -> None:
    members = [says(REPLICA, "run", "it starts", version="18"), LEADER.but(version="18")]
    _, written = steps(members, begun("check", "upgrade the primary", "members follow"))
    assert "Succeeded" in written
    assert f"{ZERO} lost the lead before it had finished, so run /scripts/update_extensions.sh in {ONE}" in written


def test_the_pause_ends_when_the_member_that_was_upgraded_is_lost() -> None:
    """The others have every committed row; none is promoted while Patroni is paused."""
    status = begun("check", "upgrade the primary", since="11:40:00")
    lost = says(LEADER.but(role="replica", state="stopped"), "run", "it starts", pod="crashing")
    assert steps([lost, REPLICA], status, paused=True)[1].startswith("patch dynamic configuration (pause)")
    resumed = steps([lost, LEADER], status)
    assert resumed[-1] == write("Failed", f"the switch in {ZERO} was interrupted, and the cluster keeps its data")


def test_the_pause_ends_when_the_node_of_that_member_is_lost() -> None:
    """Kubernetes says forever that its container runs."""
    request = operation("Upgrade", NAME, status=begun("check", "upgrade the primary", since="11:40:00"), to="18")
    silent = says(LEADER.but(role="replica", state="stopped"), "run", "it starts")
    cluster = make_cluster([silent, REPLICA], spec=SPEC, was=WAS, extra=[request], paused=True)
    first, second = cluster.observed.instances
    observed = replace(cluster.observed, instances=(replace(first, lost=True), second))
    made = lines(plan_cluster(replace(cluster, observed=observed)), "operations")
    assert made[1].startswith("patch dynamic configuration (pause)")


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
