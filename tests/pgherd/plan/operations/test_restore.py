"""In-place restores: their start and the reporting of their steps. It is noon (``NOW``)."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import pytest

from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, One, lines, plan
from tests.support.kube.operation_objects import operation

TARGET_TIME = "2026-03-02T10:00:00+00:00"
ZERO, NAME = "acid-demo-0", "wish"
KEPT = {"pgherd.io/former-data": json.dumps({"version": "18", "identifier": "7"})}


def steps(
    members: list[One], status: Mapping[str, Any] | None = None, at: str = TARGET_TIME, **around: Any
) -> list[str]:
    """The lines of the operation, without the waits."""
    request = operation("Restore", NAME, status=status, at=at)
    made = lines(plan(members, **{"extra": [request], **around}), "operations")
    return [line for line in made if not line.startswith("wait")]


def begun(*names: str, since: str = "11:59:50") -> dict[str, Any]:
    made = [
        {"name": name, "state": "Running", "startTime": f"2026-03-02T{since}Z", "before": {"member": ZERO}}
        for name in names
    ]
    return {"phase": "Running", "startTime": f"2026-03-02T{since}Z", "steps": made}


def says(member: One, phase: str, message: str = "", **changes: Any) -> One:
    report = {"id": JOB, "phase": phase, "message": message}
    return member.but(annotations={"pgherd.io/upgrade": json.dumps(report)}, **changes)


FIRST, SECOND = "restore beside the present data", "exchange the data"


JOB = f"{NAME}/uid-of-{NAME}"
DOWN = REPLICA.but(state="start failed", tags={"start_failed": "no such library"})
FIND, ALONE, LEADS = "find the member with the last rows", "restore while no server runs", "the restored data lead"


def test_if_no_server_starts_the_member_with_the_latest_rows_restores() -> None:
    written, *asked = steps([DOWN, DOWN])
    assert "Running" in written
    assert [line.partition(" (")[0] for line in asked] == [
        f"check whether the data of {TARGET_TIME} can be restored in {member}" for member in (ZERO, "acid-demo-1")
    ]
    written, started = steps([ends(DOWN, "1"), ends(DOWN, "2")], begun(FIND))
    assert "Running" in written
    assert started.startswith(f"restore the data of {TARGET_TIME} in acid-demo-1, next to the current data (")
    assert not any("restore the data" in line for line in steps([ends(DOWN, "1"), DOWN], begun(FIND)))
    assert any("Pending" in line for line in steps([REPLICA.but(state="starting")]))


@pytest.mark.parametrize(("at", "phase"), [("11:59:55", "Running"), ("11:58:00", "Failed")])
def test_a_member_may_search_its_wal_for_as_long_as_it_reports(at: str, phase: str) -> None:
    report = {"id": JOB, "goal": "check", "phase": "check", "at": f"2026-03-02T{at}Z"}
    searching = DOWN.but(annotations={"pgherd.io/upgrade": json.dumps(report)})
    assert phase in steps([ends(DOWN, "1"), searching], begun(FIND, since="11:30:00"))[0]


def ends(member: One, wal: str) -> One:
    """Return a member that has reported the end of its data."""
    report = {"id": JOB, "goal": "check", "phase": "done", "message": "nothing is in the way", "result": {"wal": wal}}
    return member.but(annotations={"pgherd.io/upgrade": json.dumps(report)})


def test_without_a_running_container_a_restore_to_a_new_cluster_is_suggested() -> None:
    (written,) = steps([CRASHING.but(tags={"start_failed": "no such library"})])
    assert "Failed" in written
    assert "To fix: pgherd restore acid-demo --at" in written


def prepared(member: One, identifier: str = "8") -> One:
    """Return a member that has reported that the restored data is ready."""
    report = {"id": JOB, "phase": "ready", "message": "the data is ready"}
    kept = {"version": "18", "identifier": identifier}
    return member.but(annotations={"pgherd.io/upgrade": json.dumps(report), "pgherd.io/former-data": json.dumps(kept)})


def test_the_restored_data_leads_once_the_dcs_names_it() -> None:
    written, named = steps([prepared(DOWN), DOWN], begun(FIND, ALONE))
    assert "Running" in written
    assert named.startswith("return to the data of PostgreSQL 18")
    status = begun(FIND, ALONE, LEADS)
    status["steps"][2]["before"] = {"member": ZERO, "version": "18", "identifier": "8"}
    assert any("return to the data" in line for line in steps([prepared(DOWN), DOWN], status))
    (written,) = steps([prepared(LEADER, "7"), DOWN], status)
    assert f"(restored to {TARGET_TIME}; acid-demo-1 cannot rejoin: PostgreSQL does not start" in written
    (written,) = steps([prepared(LEADER, "7"), REPLICA], status)
    assert "Succeeded" in written


def test_a_primary_that_runs_again_keeps_its_data() -> None:
    (written,) = steps([prepared(REPLICA), LEADER], begun(FIND, ALONE))
    assert "Failed" in written
    assert "acid-demo-1 accepts writes again, so its data was not replaced" in written


def test_a_member_that_does_not_answer_ends_the_restore() -> None:
    for names in ((FIND,), (FIND, ALONE)):
        assert any(
            "restored in" in line or "restore the" in line for line in steps([DOWN], begun(*names, since="11:59:00"))
        )
        assert "answer" in steps([DOWN], begun(*names, since="11:50:00"))[0]


def test_a_spare_does_not_return_but_is_removed() -> None:
    """Another member has the same data, and possibly more."""
    spare = {"pgherd.io/former-data": json.dumps({"version": "18", "identifier": "7", "spare": "true"})}
    members = [REPLICA.but(annotations=spare), LEADER.but(annotations=KEPT)]
    returning = lines(plan(members, extra=[operation("Revert", NAME)]), "operations")
    assert any("acid-demo-1 is rolling back to its previous data" in line for line in returning)
    (written,) = lines(plan([REPLICA.but(annotations=spare), LEADER], extra=[operation("Revert", NAME)]), "operations")
    assert "no member keeps previous data" in written
    assert any("acid-demo-0" in line for line in lines(plan(members, extra=[operation("Confirm", NAME)]), "operations"))


def test_the_primary_restores_next_to_the_live_data() -> None:
    written, started = steps([LEADER, REPLICA])
    assert "Running" in written
    assert started.startswith(f"restore the data of {TARGET_TIME} in {ZERO}, next to the current data, then swap them")


@pytest.mark.parametrize(
    ("members", "around", "refusal"),
    [
        ([LEADER], {"at": "10:00"}, "a time with a time zone"),
        ([LEADER, REPLICA.but(annotations=KEPT)], {}, "keeps previous data"),
        ([LEADER], {"spec": {"standby": {"standby_host": "there"}}}, "a standby cluster has the data of its source"),
    ],
)
def test_an_impossible_restore_is_refused_before_it_begins(
    members: list[One], around: Mapping[str, Any], refusal: str
) -> None:
    (line,) = steps(members, **around)
    assert "Failed" in line
    assert refusal in line


@pytest.mark.parametrize(
    ("members", "status", "expected"),
    [
        ([says(LEADER, "check", "it restores"), REPLICA], begun(FIRST), "Running"),
        ([says(LEADER, "failed", "no room"), REPLICA], begun(FIRST), "Failed"),
        ([says(LEADER, "run", "it stops"), REPLICA], begun(FIRST, SECOND), "Running"),
        ([says(LEADER, "done", "it serves"), CRASHING], begun(FIRST, SECOND), "Running"),
        ([says(LEADER, "done", "it serves"), REPLICA], begun(FIRST, SECOND), "Succeeded"),
        ([says(REPLICA, "check", "it restores"), LEADER], begun(FIRST, since="11:50:00"), "Failed"),
    ],
)
def test_progress_is_read_from_the_pods(members: list[One], status: Mapping[str, Any], expected: str) -> None:
    assert f"set the phase to {expected} " in steps(members, status)[0]


def test_the_pause_ends_when_the_member_that_swaps_the_data_is_lost() -> None:
    """The others have every committed row; none is promoted while Patroni is paused."""
    lost = says(LEADER.but(role="replica", state="stopped"), "run", "it starts", pod="crashing")
    assert steps([lost, REPLICA], begun(FIRST, SECOND, since="11:40:00"), paused=True)[1].startswith(
        "patch dynamic configuration (pause)"
    )


def test_only_a_user_can_discard_the_data_from_before_a_restore() -> None:
    """An old upgrade must not expire data that has been kept only since yesterday."""
    upgraded = {"annotations": {"last-major-upgrade-success": "2026-01-01T00:00:00Z"}}
    members = [LEADER, REPLICA.but(annotations=KEPT)]
    assert (
        lines(plan(members, metadata=upgraded, extra=[operation("Reload", status={"phase": "Failed"})]), "version")
        == []
    )
    older = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7", "superseded": "true"})}
    members = [LEADER, REPLICA.but(annotations=older)]
    (line,) = lines(
        plan(members, metadata=upgraded, extra=[operation("Reload", status={"phase": "Failed"})]), "version"
    )
    assert "confirm" in line


def test_a_rollback_ends_when_the_previous_data_is_in_place() -> None:
    before = {"member": ZERO, "version": "18", "identifier": "7"}
    running = {
        "name": "the former data lead",
        "state": "Running",
        "startTime": "2026-03-02T11:59:50Z",
        "before": before,
    }
    request = operation("Revert", NAME, status={"phase": "Running", "steps": [running]})

    def told(annotations: Mapping[str, str]) -> str:
        made = plan([LEADER.but(annotations=annotations), REPLICA], extra=[request])
        return " ".join(lines(made, "operations"))

    assert "return to the data" in told(KEPT)
    other = {"pgherd.io/former-data": json.dumps({"version": "18", "identifier": "8"})}
    assert "Succeeded" in told(other)
    assert "Succeeded" in told({})
