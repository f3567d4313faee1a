"""Upgrades by logical replication. It is noon (``NOW``)."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import pytest

from tests.pgherd.plan.upgrades import CHECKING, NAME, ONE, SPEC, WAS, ZERO, begun, says, write
from tests.pgherd.plan.worlds import LEADER, REPLICA, One, lines, plan
from tests.support.kube.operation_objects import operation

CONCERNS = ("operations", "cancellations")
WITHDRAWN = "cancelled: spec.postgresql.version no longer requests this version"


def logical(members: list[One], status: Mapping[str, Any] | None = None, **around: Any) -> list[str]:
    request = operation("Upgrade", NAME, status=status, strategy="logical", to="18")
    made = lines(plan(members, **{"spec": SPEC, "was": WAS, "extra": [request], **around}), *CONCERNS)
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


@pytest.mark.parametrize(("at", "phase"), [("11:59:55", "Running"), ("11:58:00", "Failed")])
def test_a_job_that_falls_behind_as_the_switch_begins_goes_on_while_it_reports(at: str, phase: str) -> None:
    report = {
        "id": f"{NAME}/uid-of-{NAME}",
        "goal": "prepare",
        "phase": "check",
        "message": "9 MiB left",
        "at": f"2026-03-02T{at}Z",
    }
    behind = LEADER.but(annotations={"pgherd.io/upgrade": json.dumps(report)})
    written = logical([behind, REPLICA], begun("check", "upgrade the primary"))
    assert any(line.startswith(f"set the phase to {phase}") for line in written)


def test_a_logical_upgrade_is_abandoned_if_its_version_is_no_longer_requested() -> None:
    ready = says(LEADER, "ready", "PostgreSQL 18 follows closely")
    copying = says(REPLICA, "check", "it copies", asked=f"{NAME}:copy")
    assert logical([ready, copying], begun("check"), spec=WAS) == [
        write("Failed", WITHDRAWN),
        f"cancel the preparations in {ZERO} (PostgresOperation {NAME} has ended)",
        f"cancel the preparations in {ONE} (PostgresOperation {NAME} has ended)",
    ]


def test_a_withdrawn_version_does_not_take_over_while_no_server_answers() -> None:
    ready = says(LEADER.but(answers=False), "ready", "it is ready")
    copied = says(REPLICA.but(answers=False), "ready", "it follows", asked=f"{NAME}:copy")
    assert logical([ready, copied], begun("check"), spec=WAS)[0] == write("Failed", WITHDRAWN)
    assert logical([ready, copied], begun("check")) == [write("Running", "it is ready; no server reports its version")]


def test_a_logical_upgrade_outlasts_a_pass_in_which_no_server_answers() -> None:
    leader, replica = LEADER.but(answers=False), REPLICA.but(answers=False)
    assert logical([says(leader, "check", "it copies"), replica], begun("check")) == [write("Running", "it copies")]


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
    noted, written, *cancelled = logical(members, begun("check", since="11:59:00"))
    assert noted == f"note last-major-upgrade-failure on postgresql/acid-demo ({reason})"
    assert written == write("Failed", reason)
    assert len(cancelled) == sum('"ready"' in "".join(member.annotations.values()) for member in members)


@pytest.mark.parametrize("has_report", [True, False])
def test_it_succeeds_if_a_replica_leads_after_the_switch(has_report: bool) -> None:
    former = says(REPLICA, "run", "it starts", version="18") if has_report else REPLICA.but(version="18")
    members, status = [former, LEADER.but(version="18")], begun("check", "upgrade the primary", "members follow")
    noted, written = logical(members, status)
    assert noted.startswith("note last-major-upgrade-success")
    assert "Succeeded" in written
