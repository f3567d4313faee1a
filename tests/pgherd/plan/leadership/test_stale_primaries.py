"""The primary's Service selects one pod: a previous primary whose Patroni is unreachable loses the label."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from tests.pgherd.plan.worlds import LEADER, REPLICA, lines, make_cluster

OLD = REPLICA.but(label="master")
"""A member that the others see as a replica, but whose own Patroni labeled it primary."""


def silent(cluster: Any, name: str) -> Any:
    """The same, but the member's own Patroni does not answer."""
    instances = tuple(
        replace(one, status=None if one.name == name else one.status) for one in cluster.observed.instances
    )
    return replace(cluster, observed=replace(cluster.observed, instances=instances))


def test_the_label_is_removed_when_another_member_reports_being_primary() -> None:
    cluster = silent(make_cluster([OLD, LEADER]), "acid-demo-0")
    assert lines(plan_cluster(cluster), "stale primaries") == [
        "remove the primary role label on Pod/acid-demo-0 (acid-demo-1 is the primary, and acid-demo-0 is unreachable)"
    ]


def test_a_member_that_answers_manages_its_own_label() -> None:
    assert lines(plan_cluster(make_cluster([OLD, LEADER])), "stale primaries") == []


def test_no_pod_loses_the_label_while_the_leader_is_unreachable() -> None:
    cluster = silent(silent(make_cluster([OLD, LEADER]), "acid-demo-0"), "acid-demo-1")
    assert lines(plan_cluster(cluster), "stale primaries") == []


def test_the_condition_names_both() -> None:
    cluster = silent(make_cluster([OLD, LEADER]), "acid-demo-0")
    facts = StatusFacts(cluster.observed, plan_cluster(cluster), 2, previous={"PostgresClusterStatus": "Running"})
    degraded = next(
        one for one in derive_status(facts, "2026-03-02T12:00:00Z")["conditions"] if one["type"] == "Degraded"
    )
    assert degraded["message"] == "acid-demo-0 and acid-demo-1 each claim to be the primary"
