"""A missing read permission blocks only the concerns that need it."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, date, datetime, time

import pytest

from pgherd.plan.permissions import without_rights
from pgherd.plan.planner import plan_cluster
from pgherd.planning.passes import plan_tear_down
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.worlds import LEADER, REPLICA, effects, lines, make_cluster, observed

WHY = "list it: forbidden (403)"
STREAMS = {"streams": [{"applicationId": "app", "database": "shop", "tables": {"t": {"eventType": "e"}}}]}


@pytest.mark.parametrize("kind", ["Pod", "StatefulSet", "PersistentVolumeClaim"])
def test_nothing_is_planned_without_reading_members_and_data(kind: str) -> None:
    seen = replace(observed([LEADER, REPLICA]), unread={kind: WHY})
    made = without_rights(seen)
    assert made is not None
    assert lines(made) == [f"everything is held back: {kind} objects cannot be read: {WHY}"]


def test_a_deletion_waits_for_the_same_rights() -> None:
    """Without them, a cluster would appear deleted."""
    deleted = {"deletionTimestamp": "2026-03-02T11:59:00Z", "finalizers": ["postgres-operator.acid.zalan.do"]}
    seen = replace(observed([LEADER], without="everything", metadata=deleted), unread={"Pod": WHY})
    now = datetime.combine(date(2026, 3, 2), time(12), UTC)
    assert effects(plan_tear_down(seen, configuration(), now).plan) == []


def test_unreadable_event_streams_are_reported() -> None:
    world = make_cluster([LEADER, REPLICA], spec=STREAMS)
    made = plan_cluster(replace(world, observed=replace(world.observed, unread={"FabricEventStream": WHY})))
    assert lines(made, "event streams") == [
        f"spec.streams is held back: FabricEventStream objects cannot be read: {WHY}"
    ]
    assert [section.concern for section in made.sections if section.blocked] == ["event streams"]
    without = make_cluster([LEADER, REPLICA])
    made = plan_cluster(replace(without, observed=replace(without.observed, unread={"FabricEventStream": WHY})))
    assert lines(made) == []
