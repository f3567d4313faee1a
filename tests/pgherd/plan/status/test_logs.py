"""The condition about log shipping."""

from __future__ import annotations

from tests.pgherd.plan.statuses import conditions
from tests.pgherd.plan.worlds import LEADER, REPLICA

SHIPPING = LEADER.but(tags={"logs": {"problem": "", "newest": "2026-03-01"}})


def test_only_a_cluster_that_ships_logs_has_the_condition() -> None:
    assert "LogsShipped" not in conditions(LEADER, REPLICA)
    assert conditions(SHIPPING, REPLICA)["LogsShipped"] == "True Shipped: the newest shipped log is of 2026-03-01"


def test_a_replicas_failure_counts() -> None:
    failing = REPLICA.but(tags={"logs": {"problem": "access denied"}})
    assert conditions(SHIPPING, failing)["LogsShipped"] == "False ShippingFailed: acid-demo-1: access denied"
