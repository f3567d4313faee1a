"""A key removed from the manifest is removed from Patroni. A key that a user set stays (spec lifecycle W-14)."""

from __future__ import annotations

import json
from typing import Any

from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Plan
from pgherd.plan.steps import Apply, PatchDynamicConfiguration
from pgjobs.keys import MANAGED_KEYS
from tests.pgherd.plan.worlds import LEADER, REPLICA, effects, lines, make_cluster, plan

MODE = {"settings": ["synchronous_mode"]}
WORK_MEM = '{"parameters":["work_mem"],"settings":["synchronous_mode"]}'


def parameters(**values: str) -> dict[str, Any]:
    return {"postgresql": {"version": "18", "parameters": values}}


def record(seen: Cluster) -> Any:
    return json.loads(seen.statefulset["metadata"].get("annotations", {}).get(MANAGED_KEYS, "null"))


def patches(made: Plan) -> list[dict[str, Any]]:
    return [step.patch for step in made.steps if isinstance(step, PatchDynamicConfiguration)]


def test_the_record_is_written_before_patroni_is_changed() -> None:
    made = plan([LEADER, REPLICA], spec=parameters(work_mem="8MB"), was={})
    assert effects(made) == [
        "apply StatefulSet/acid-demo",
        "patch dynamic configuration (postgresql.parameters.work_mem)",
    ]
    (write,) = [step for step in made.steps if isinstance(step, Apply)]
    assert write.manifest["metadata"]["annotations"][MANAGED_KEYS] == WORK_MEM
    (configuration,) = [section for section in made.sections if section.concern == "configuration"]
    assert "pods" in configuration.needs


def test_a_dropped_key_is_removed_and_then_forgotten() -> None:
    was = parameters(work_mem="8MB") | {"patroni": {"ttl": 60, "slots": {"cdc": {"type": "physical"}}}}
    made = plan([LEADER, REPLICA], spec={}, was=was)
    assert patches(made) == [{"ttl": 30, "slots": {"cdc": None}, "postgresql": {"parameters": {"work_mem": None}}}]
    assert record(make_cluster([LEADER, REPLICA], spec={}, was=was)) == {
        "parameters": ["work_mem"],
        "settings": ["synchronous_mode", "ttl"],
        "slots": ["cdc"],
    }, "it stays until Patroni has forgotten"
    gone = {"ttl": 30, "slots": {}, "postgresql": {"parameters": {}}}
    assert patches(plan([LEADER, REPLICA], spec={}, was=was, dynamic=gone)) == []
    assert record(make_cluster([LEADER, REPLICA], spec={}, was=was, dynamic=gone)) == MODE


def test_nothing_is_forgotten_while_patroni_is_unreachable() -> None:
    made = plan([LEADER, REPLICA], spec={}, was=parameters(work_mem="8MB"), patroni="no route to host")
    assert patches(made) == []
    (write,) = [step for step in made.steps if isinstance(step, Apply)]
    assert write.manifest["metadata"]["annotations"][MANAGED_KEYS] == WORK_MEM


def test_a_key_set_by_hand_stays() -> None:
    by_hand = {
        "synchronous_node_count": 2,
        "slots": {"theirs": {"type": "physical"}},
        "postgresql": {"parameters": {"random_page_cost": "1.1"}},
    }
    assert lines(plan([LEADER, REPLICA], dynamic=by_hand)) == []


def test_a_record_that_cannot_be_read_removes_nothing() -> None:
    """It is rewritten with the desired keys."""
    for text in ("{", "[]", '{"parameters":5}', '"x"'):
        live = make_cluster([LEADER, REPLICA], spec={}, was=parameters(work_mem="8MB")).observed.statefulset
        assert live is not None
        live.metadata.annotations[MANAGED_KEYS] = text
        seen = make_cluster([LEADER, REPLICA], dynamic={"postgresql": {"parameters": {"work_mem": "8MB"}}})
        seen.observed.children["StatefulSet"]["acid-demo"] = live  # type: ignore[index]
        assert record(seen) == MODE
