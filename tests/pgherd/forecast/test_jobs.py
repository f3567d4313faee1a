"""The planner accepts the reports of the forecast's pods, so a preview reaches the end of each job."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from tests.pgherd.plan.upgrades import NAME, begun, says
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, One, make_cluster
from tests.support.kube.operation_objects import operation

RAISED = {"spec": {"postgresql": {"version": "18"}}, "was": {"postgresql": {"version": "17"}}}


@pytest.mark.parametrize("members", [[LEADER], [LEADER, REPLICA, REPLICA]], ids=["alone", "with replicas"])
@pytest.mark.parametrize("check", [{}, {"check": "true"}], ids=["run", "check"])
@pytest.mark.parametrize(
    ("action", "arguments"),
    [
        ("Upgrade", {"to": "18"}),
        ("Upgrade", {"to": "18", "strategy": "logical"}),
        ("Restore", {"at": "2026-03-02T11:00:00Z"}),
    ],
    ids=["in place", "logical", "restore"],
)
def test_a_job_succeeds_in_the_forecast(
    action: str, arguments: dict[str, Any], check: dict[str, Any], members: list[One]
) -> None:
    around = RAISED if action == "Upgrade" and not check else {}
    cluster = make_cluster(members, extra=[operation(action, **arguments, **check)], **around)
    world = World(cluster.observed, cluster.postgresql, cluster.config, NOW)
    ahead = until_settled(world)
    outcomes = [(one.status.phase, one.status.message) for one in world.observed.operations or ()]
    assert [phase for phase, _ in outcomes] == ["Succeeded"], outcomes
    assert (ahead.blocked, ahead.unforeseen) == ((), ())
    assert (ahead.write_pause > 0) == (not check)


def test_the_preview_of_a_reset_version_cancels_the_upgrade() -> None:
    request = operation("Upgrade", NAME, status=begun("check"), to="18")
    cluster = make_cluster([says(LEADER, "check", "it checks")], extra=[request], spec=RAISED["was"])
    ahead = until_settled(World(cluster.observed, cluster.postgresql, cluster.config, NOW))
    assert "cancel the preparations in acid-demo-0" in [item.step.describe() for item in ahead.steps]
    assert (ahead.unforeseen, ahead.write_pause) == ((), 0)
