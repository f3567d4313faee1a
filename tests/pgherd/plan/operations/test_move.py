"""Members move to new volumes one at a time, with the primary last. At most one copy is missing."""

from __future__ import annotations

import json
from typing import Any

from tests.pgherd.plan.moves import claim
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, STARTING, One, lines, plan
from tests.support.kube.operation_objects import operation

ZERO, ONE = "acid-demo-0", "acid-demo-1"
ASKED = "(requested by PostgresOperation wish)"
BEGUN = {"phase": "Running", "startTime": "2026-03-02T11:59:50Z", "steps": [{"name": f"move {ONE}"}]}


def steps(
    members: list[One],
    *claims: dict[str, Any],
    status: Any = None,
    size: str = "2Gi",
    desired: int | None = None,
    was: Any = None,
    **volume: str,
) -> list[str]:
    spec = {"volume": {"size": size, **volume}, "numberOfInstances": len(members) if desired is None else desired}
    made = plan(members, spec=spec, was=was, extra=[*claims, operation("Move", status=status)])
    return [line for line in lines(made, "operations") if not line.startswith("wait")]


def write(phase: str, message: str) -> str:
    return f"set the phase to {phase} on PostgresOperation/wish ({message})"


def test_a_replica_moves_first() -> None:
    old = [claim(ZERO, "5Gi", "slow"), claim(ONE, "5Gi", "slow")]
    expected = [
        write("Running", f"{ONE} gets a new volume and copies the data"),
        f"delete PersistentVolumeClaim/pgdata-{ONE} {ASKED}",
        f"recreate Pod/{ONE} {ASKED}",
    ]
    assert steps([LEADER, REPLICA], *old) == expected
    assert steps([LEADER, REPLICA], *old, size="5Gi", storageClass="fast") == expected


def test_nothing_is_deleted_while_another_member_is_unhealthy() -> None:
    old = [claim(ZERO, "5Gi", "slow"), claim(ONE, "5Gi", "slow"), claim("acid-demo-2", "5Gi", "slow")]
    behind = REPLICA.but(lag=2**30)
    assert steps([LEADER, REPLICA, behind], *old) == [
        write("Pending", "acid-demo-2 is still copying data or catching up")
    ]
    moved = [claim(ZERO, "5Gi", "slow"), claim(ONE, "2Gi", "slow")]
    copying = REPLICA.but(state="creating replica")
    assert steps([LEADER, copying], *moved, status=BEGUN) == [
        write("Running", f"{ONE} is still copying data or catching up")
    ]


def test_a_replica_that_fails_to_start_moves_before_those_that_would_wait_for_it() -> None:
    old = [claim(ZERO, "5Gi", "slow"), claim(ONE, "5Gi", "slow"), claim("acid-demo-2", "5Gi", "slow")]
    assert f"delete PersistentVolumeClaim/pgdata-acid-demo-2 {ASKED}" in steps([LEADER, REPLICA, CRASHING], *old)


def test_the_second_copy_stays_while_the_first_pod_is_recreated() -> None:
    """The member whose volume was deleted briefly has neither a pod nor a claim."""
    old = [claim(ZERO, "5Gi", "slow"), claim(ONE, "5Gi", "slow")]
    assert steps([LEADER, REPLICA], *old, status=BEGUN, desired=3) == [
        write("Running", "a member is being created and has no data yet")
    ]
    assert steps([LEADER], old[0], status=BEGUN, desired=2) == [
        write("Running", "a member is being created and has no data yet")
    ]


def test_the_primary_switches_over_and_moves_last() -> None:
    moved = [claim(ZERO, "5Gi", "slow"), claim(ONE, "2Gi", "slow")]
    written, handover = steps([LEADER, REPLICA], *moved, status=BEGUN)
    assert written == write("Running", f"{ZERO} switches over to {ONE} and moves last")
    assert handover == f"switch over from {ZERO} to {ONE} {ASKED}"
    assert f"recreate Pod/{ZERO} {ASKED}" in steps([REPLICA, LEADER], *moved, status=BEGUN)


def test_it_ends_when_all_claims_are_up_to_date() -> None:
    moved = [claim(ZERO, "2Gi", "slow"), claim(ONE, "2Gi", "slow")]
    (over,) = steps([REPLICA, LEADER], *moved, status=BEGUN)
    assert over == write("Succeeded", "all volumes match the manifest")


def test_the_only_member_stays() -> None:
    (refused,) = steps([LEADER], claim(ZERO, "5Gi", "slow"))
    assert "has no replica to copy from" in refused


def test_no_volume_is_deleted_before_the_statefulset_has_the_new_template() -> None:
    """It would be recreated unchanged and deleted again, for as long as the StatefulSet cannot be written."""
    old = [claim(ZERO, "5Gi", "slow"), claim(ONE, "5Gi", "slow")]
    previous = {"volume": {"size": "5Gi", "storageClass": "slow"}}
    waits = [write("Pending", "the StatefulSet does not have the new volume template yet")]
    assert steps([LEADER, REPLICA], *old, was=previous) == waits
    assert steps([LEADER, REPLICA], *old, was=previous, size="5Gi", storageClass="fast") == waits


def test_a_volume_that_cannot_be_provisioned_is_deleted_before_others() -> None:
    """The manifest was corrected meanwhile, so the volumes that were made before differ, too."""
    made = [claim(ZERO, "5Gi", "slow"), claim(ONE, "5Gi", "fast"), claim("acid-demo-2", "5Gi", "fast")]
    begun = {**BEGUN, "steps": [{"name": f"move {ONE}"}, {"name": "move acid-demo-2"}]}
    lines_of_two = steps([LEADER, REPLICA, STARTING], *made, status=begun, size="5Gi", storageClass="slow")
    assert f"delete PersistentVolumeClaim/pgdata-acid-demo-2 {ASKED}" in lines_of_two


def test_hibernation_does_not_wait_for_the_move() -> None:
    (refused,) = steps([LEADER], claim(ZERO, "5Gi", "slow"), desired=0)
    assert "Failed" in refused


def test_previous_data_is_not_deleted_with_its_volume() -> None:
    """A restore keeps the previous data until the user confirms."""
    kept = {"pgherd.io/former-data": json.dumps({"version": "18", "identifier": "7"})}
    (refused,) = steps([LEADER, REPLICA.but(annotations=kept)], claim(ZERO, "5Gi", "slow"), claim(ONE, "5Gi", "slow"))
    assert f"Failed on PostgresOperation/wish ({ONE} keeps previous data. To fix: pgherd upgrade" in refused


def test_the_operation_shows_the_progress_of_the_copy() -> None:
    progress = "copying: 1.0 GiB of 4.0 GiB (25 %), about 3 min left"
    copying = REPLICA.but(state="creating replica", tags={"copying": progress})
    moved = [claim(ZERO, "5Gi", "slow"), claim(ONE, "2Gi", "slow")]
    assert steps([LEADER, copying], *moved, status=BEGUN) == [write("Running", f"{ONE}: {progress}")]
