"""After a node loses power, Patroni and Kubernetes report its leader as running for half a minute.

The other copies may be the only ones left.
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.pgherd.plan.moves import claim
from tests.pgherd.plan.statuses import THEN
from tests.pgherd.plan.worlds import LEADER, PREVIOUS, REPLICA, lines, plan
from tests.support.kube.operation_objects import operation

DEAD = LEADER.but(answers=False)
ONE = "acid-demo-1"
SMALLER = {"spec": {"volume": {"size": "2Gi"}}, "extra": [claim("acid-demo-0", "5Gi", ""), claim(ONE, "5Gi", "")]}


@pytest.mark.parametrize(("action", "arguments"), [("Move", {}), ("Rebuild", {"member": ONE})])
def test_no_replica_is_reinitialized(action: str, arguments: dict[str, Any]) -> None:
    around = {**SMALLER, "extra": [*SMALLER["extra"], operation(action, **arguments)]}
    assert len(lines(plan([LEADER, REPLICA], **around), "operations")) > 2
    told, waits = lines(plan([DEAD, REPLICA], **around), "operations")
    assert "set the phase to Pending on PostgresOperation/wish (there is no healthy leader to copy from" in told
    assert waits.startswith("wait")


def test_a_recorded_rebuild_that_has_not_started_waits_for_the_leader() -> None:
    """The operator died between the two."""
    begun = {"name": "copy", "state": "Running", "startTime": THEN, "before": {"started": REPLICA.postmaster}}
    request = operation("Rebuild", member=ONE, status={"phase": "Running", "steps": [begun]})
    again = f"reinitialize {ONE} (requested by PostgresOperation wish)"
    assert again in lines(plan([LEADER, REPLICA], extra=[request]), "operations")
    assert again not in lines(plan([DEAD, REPLICA], extra=[request]), "operations")


def test_no_member_is_removed() -> None:
    around = {"spec": {"numberOfInstances": 1}, "was": {"numberOfInstances": 2}}
    assert "apply StatefulSet/acid-demo (the desired state changed)" in lines(plan([LEADER, REPLICA], **around), "pods")
    assert "scale from 2 to 1 is held back: the leader acid-demo-0 does not answer" in lines(
        plan([DEAD, REPLICA], **around), "pods"
    )


def test_no_healthy_pod_is_recreated() -> None:
    old = REPLICA.but(template=PREVIOUS)
    assert f"recreate Pod/{ONE} (the pod template changed)" in lines(plan([LEADER, old]), "rolling update")[0]
    assert (
        f"recreate Pod/{ONE} (the pod template changed) is held back: the leader acid-demo-0 does not answer"
        in lines(plan([DEAD, old]), "rolling update")
    )
