"""Maintenance windows and their manual override. It is Monday noon (``NOW``)."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.plan.planner import plan_cluster
from pgjobs.keys import MAINTENANCE_UNTIL
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.worlds import LEADER, PREVIOUS, REPLICA, One, lines, make_cluster

SUNDAY = {"maintenanceWindows": ["Sun:02:00-04:00"]}
OPEN = {"maintenanceWindows": ["11:00-13:00"]}
HELD = "is held back: the next maintenance window opens on Sun 2026-03-08 at 02:00 UTC"
MORE = (("max_connections", "100", "200"),)
EVERYTHING = {
    "maintenance_window_operations": ["upgrade", "node_departure", "rolling_update", "restart", "pooler_update"]
}
POOLER = {"enableConnectionPooler": True, "connectionPooler": {"mode": "session"}}
CHANGES: dict[str, tuple[list[One], dict[str, Any], str]] = {
    "rolling update": ([LEADER, REPLICA.but(template=PREVIOUS)], {}, "recreate Pod/acid-demo-1"),
    "restarts": ([LEADER, REPLICA.but(pending=MORE)], {}, "restart PostgreSQL in acid-demo-1"),
    "poolers": (
        [LEADER],
        {"spec": {**POOLER, "connectionPooler": {"mode": "transaction"}}, "was": POOLER},
        "apply Deployment/acid-demo-pooler",
    ),
}


def now_until(time: str) -> dict[str, Any]:
    return {"annotations": {MAINTENANCE_UNTIL: time}}


@pytest.mark.parametrize("concern", CHANGES)
def test_changes_named_by_the_option_wait_for_a_window_or_approval(concern: str) -> None:
    members, change, step = CHANGES[concern]

    def planned(window: dict[str, Any], options: dict[str, Any], **more: Any) -> list[str]:
        spec = {**change.get("spec", {}), **window}
        was = {**change.get("was", {}), **window}
        made = lines(plan_cluster(make_cluster(members, spec=spec, was=was, options=options, **more)), concern)
        return [line for line in made if not line.startswith("wait")]

    assert planned(SUNDAY, {})[0].startswith(step), "as the Zalando operator does it"
    [held] = planned(SUNDAY, EVERYTHING)
    assert held.endswith(HELD)
    assert planned(OPEN, EVERYTHING)[0].startswith(step)
    assert planned({}, EVERYTHING)[0].startswith(step), "without windows nothing waits"
    assert planned(SUNDAY, EVERYTHING, metadata=now_until("2026-03-02T13:30:00+01:00"))[0].startswith(step)
    for over in ("2026-03-02T11:59:59Z", "2026-03-02T13:00:00", "soon"):
        assert planned(SUNDAY, EVERYTHING, metadata=now_until(over)) == [held]


def test_an_unhealthy_pod_is_repaired_outside_of_windows() -> None:
    unhealthy = REPLICA.but(template=PREVIOUS, state="stopped")
    made = plan_cluster(make_cluster([LEADER, unhealthy], spec=SUNDAY, options=EVERYTHING))
    assert lines(made, "rolling update")[0].startswith("recreate Pod/acid-demo-1")


@pytest.mark.parametrize("window", [SUNDAY, OPEN])
def test_a_single_member_that_is_being_promoted_is_not_recreated(window: dict[str, Any]) -> None:
    """It will accept writes shortly, so its pod needs no repair."""
    promoted = LEADER.but(template=PREVIOUS, in_recovery=True)
    made = plan_cluster(make_cluster([promoted], spec=window, options=EVERYTHING))
    assert lines(made, "rolling update") == [
        "wait (the rolling update continues when all members are healthy)",
        "recreate Pod/acid-demo-0 (the pod template changed) is held back: acid-demo-0 is still being promoted",
    ]


def alone(*, staying: bool = True, **around: Any) -> list[str]:
    """A single member on a node that is cordoned."""
    cluster = make_cluster([LEADER], extra=[bound_claim(0)], **around)
    [leader] = cluster.observed.instances
    observed = replace(
        cluster.observed, instances=(replace(leader, node="a"),), leaving={"a": "cordoned"}, staying=staying
    )
    return lines(plan_cluster(replace(cluster, observed=observed)), "node drain", "rolling update")


MOVED = ["recreate Pod/acid-demo-0 (it is the only member, and its node a is cordoned)"]
STAYS = "move acid-demo-0 to another node (node a is cordoned) is held back: "


def test_a_single_member_is_moved_in_its_window_or_after_approval() -> None:
    assert alone(spec=OPEN)[:1] == MOVED
    assert alone(metadata=now_until("2026-03-02T13:00:00Z"))[:1] == MOVED
    assert alone(spec=SUNDAY) == [f"move acid-demo-0 to another node (node a is cordoned) {HELD}"]
    fix = "add a replica, or accept a short outage: pgherd now acid-demo"
    assert alone() == [f"{STAYS}it is the only member; {fix}"]


def test_a_single_member_stays_where_no_other_node_would_take_it() -> None:
    assert alone(spec=OPEN, staying=False) == [f"{STAYS}there is no other node that could take it"]
    everything = {**OPEN, "tolerations": [{"operator": "Exists"}]}
    [blocked] = alone(spec=everything)
    assert "its pod tolerates cordoned nodes (spec.tolerations)" in blocked
