"""The drawing of a plan shows which member is the primary."""

from __future__ import annotations

import pytest

from pgherd.forecast.forecast import forecast
from pgherd.ui.forecast_view import lanes
from tests.pgherd.plan.worlds import CRASHING, LEADER, NOW, REPLICA, One, make_cluster
from tests.support.kube.operation_objects import operation

ZERO, ONE = "acid-demo-0", "acid-demo-1"


@pytest.mark.parametrize(
    ("action", "first", "primaries"),
    [("Switchover", LEADER, [ZERO, ONE]), ("Failover", CRASHING, [ZERO, ONE]), ("Restart", LEADER, [ZERO])],
)
def test_the_primary_changes_with_a_promotion(action: str, first: One, primaries: list[str]) -> None:
    cluster = make_cluster([first, REPLICA], extra=[operation(action, to=ONE)])
    drawn = lanes(forecast(cluster.observed, cluster.config, NOW).steps, [ZERO, ONE], ZERO)
    assert drawn is not None
    assert [lane.name for lane in drawn.lanes if any(bar.kind == "primary" for bar in lane.bars)] == primaries


def test_writes_pause_at_the_end_of_a_restore() -> None:
    cluster = make_cluster([LEADER, REPLICA], extra=[operation("Restore", at="2026-03-02T10:00:00+00:00")])
    drawn = lanes(forecast(cluster.observed, cluster.config, NOW).steps, [ZERO, ONE], ZERO)
    assert drawn is not None
    (pause,) = drawn.lanes[-1].bars
    assert pause.x > 50
    assert [bar.x for bar in drawn.lanes[0].bars if bar.kind == "away"] == [pause.x]
