"""Operator-wide changes reach a few clusters at a time, and stop if one stays unhealthy."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from pgherd.conditions.details import details_of
from pgherd.facts.key import Key
from pgherd.facts.objects import decoding
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.rollout_slots import rollout_slots
from pgherd.plan.planner import plan_cluster
from pgherd.plan.rollout_slots import needs_rollout_slot
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgjobs.keys import ROLLOUT_SLOT
from tests.pgherd.plan.worlds import LEADER, NOW, PREVIOUS, REPLICA, One, checked, effects, make_cluster

FIRST = "other clusters roll out the operator change first; pgherd now acid-d skips the wait"
MORE = (("max_connections", "100", "200"),)


def cluster(
    name: str, *, turn: bool = True, degraded_for: timedelta | None = None, **status: Any
) -> PostgresqlResource:
    since = (NOW - degraded_for).isoformat() if degraded_for is not None else NOW.isoformat()
    condition = {"type": "Degraded", "status": str(degraded_for is not None), "lastTransitionTime": since}
    body = {
        "metadata": {
            "namespace": "n",
            "name": name,
            "generation": 2,
            "annotations": {ROLLOUT_SLOT: "now"} if turn else {},
        },
        "status": {"PostgresClusterStatus": "Running", "observedGeneration": 2, "conditions": [condition], **status},
    }
    return decoding.decode(PostgresqlResource, msgspec.json.encode(body))


def test_the_option_limits_the_number_of_rollout_slots() -> None:
    known = rollout_slots([cluster("acid-a"), cluster("acid-b"), cluster("acid-c", turn=False)], NOW)
    assert known.before(Key("n", "acid-d"), 2) == FIRST
    assert known.before(Key("n", "acid-d"), 3) == ""
    assert known.before(Key("n", "acid-d"), 0) == "", "no limit"
    assert known.before(Key("n", "acid-a"), 2) == "", "who has begun goes on"


def test_a_cluster_that_stays_unhealthy_stops_the_others_and_is_named() -> None:
    resources = [cluster("acid-a", degraded_for=timedelta(minutes=6)), cluster("acid-b", turn=False)]
    known = rollout_slots(resources, NOW)
    why = known.before(Key("n", "acid-d"), 3)
    assert why.startswith("n/acid-a: unhealthy since the operator change; rollout stopped. To fix: repair")
    assert why.endswith(f"kubectl annotate postgresql -n n acid-a {ROLLOUT_SLOT}-")
    assert known.before(Key("n", "acid-a"), 3) == "", "a corrected configuration reaches it first"
    patient = rollout_slots([cluster("acid-a", degraded_for=timedelta(minutes=4))], NOW)
    assert patient.before(Key("n", "acid-d"), 3) == ""


def test_a_manifest_change_needs_no_slot() -> None:
    assert not cluster("acid-a").is_changing
    assert cluster("acid-a", observedGeneration=1).is_changing
    assert cluster("acid-a", PostgresClusterStatus="Updating").is_changing
    assert cluster("acid-a", PostgresClusterStatus="Creating").is_changing


CHANGES: dict[str, tuple[list[One], dict[str, Any]]] = {
    "another template": ([LEADER, REPLICA], {"options": {"spilo_runasuser": 101}, "had": {}}),
    "another image": ([LEADER, REPLICA], {"options": {"docker_image": "new:1"}, "had": {}}),
    "outdated pods": ([LEADER, REPLICA.but(template=PREVIOUS)], {}),
    "a restart": ([LEADER, REPLICA.but(pending=MORE)], {}),
    "another pooler": (
        [LEADER],
        {
            "spec": {"enableConnectionPooler": True},
            "options": {"connection_pooler_image": "bouncer:2"},
            "had": {"connection_pooler_image": "bouncer:1"},
        },
    ),
}


@pytest.mark.parametrize("change", CHANGES)
def test_a_cluster_that_waits_stays_as_it_is(change: str) -> None:
    members, around = CHANGES[change]
    made = make_cluster(members, **around)
    assert needs_rollout_slot(plan_cluster(made))
    waiting = replace(made, observed=replace(made.observed, rollout_wait_reason=FIRST))
    plan = plan_cluster(waiting)
    assert effects(plan) == []
    assert {blocked.because for blocked in plan.blocked} == {FIRST}
    assert plan.wait is None, "it is woken when its turn comes"
    status = derive_status(
        StatusFacts(waiting.observed, plan, len(members), previous={"PostgresClusterStatus": "Running"}),
        "2026-03-02T12:00:00Z",
    )
    [progressing] = [condition for condition in status["conditions"] if condition["type"] == "Progressing"]
    assert progressing["reason"] == "OthersFirst"
    assert details_of(status["conditions"], "Progressing").rollout_wait == FIRST
    assert status["PostgresClusterStatus"] == "Running"


def test_a_statefulset_that_has_to_be_replaced_waits_with_its_template() -> None:
    """Immutable fields change with the same configuration."""
    options = {"pod_management_policy": "parallel", "docker_image": "missing-image:1"}
    made = checked(make_cluster([LEADER, REPLICA], options=options, had={}))
    assert effects(plan_cluster(made)) == ["delete StatefulSet/acid-demo, its pods keep running"]
    waiting = replace(made, observed=replace(made.observed, rollout_wait_reason=FIRST))
    assert effects(plan_cluster(waiting)) == []


def test_quiet_changes_need_no_slot() -> None:
    made = make_cluster(
        [LEADER, REPLICA], options={"inherited_annotations": ["a"]}, had={}, metadata={"annotations": {"a": "b"}}
    )
    plan = plan_cluster(made)
    assert effects(plan)
    assert not needs_rollout_slot(plan)
