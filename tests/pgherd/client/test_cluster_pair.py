"""A switch leaves one slot, which the new standby uses, wherever an earlier switch was interrupted."""

from __future__ import annotations

import pytest

from pgherd.client.cluster_pair import SlotMove, slot_move
from pgjobs.keys import SLOT_TO_DROP


def cluster(name, *, slots=(), follows=None, uses=None, record=None):
    spec = {"patroni": {"slots": {slot: {"type": "physical"} for slot in slots}}}
    if follows:
        spec["standby"] = {"standby_host": follows, "standby_primary_slot_name": uses}
    return {"metadata": {"name": name, "annotations": {SLOT_TO_DROP: record} if record else {}}, "spec": spec}


@pytest.mark.parametrize("uses", [None, "made_by_hand"])
def test_a_slot_that_the_manifest_does_not_declare_is_left_alone(uses) -> None:
    assert slot_move(cluster("acid-a", slots=["acid_b"]), cluster("acid-b", follows="acid-a", uses=uses)) is None


@pytest.mark.parametrize("standby", [cluster("acid-b", follows="acid-a", uses="partner"), cluster("acid-b")])
def test_a_repeated_switch_finds_the_same_move(standby) -> None:
    source = cluster("acid-a", slots=["partner"], follows="acid-b", record="acid-b partner")
    assert slot_move(source, standby) == SlotMove("acid-b", old="partner", new="acid_a")


@pytest.mark.parametrize("left", ["partner", "acid_b"])
@pytest.mark.parametrize("declared", [["acid_a"], []], ids=["promoted by the command", "promoted by hand"])
def test_a_switch_back_completes_the_interrupted_move(left, declared) -> None:
    standby = cluster("acid-a", slots=[left], follows="acid-b", record=f"acid-b {left}")
    move = slot_move(cluster("acid-b", slots=declared), standby)
    assert move.of_standby["spec"]["patroni"]["slots"] == {left: None} | {"acid_b": {"type": "physical"}}
    assert move.of_source["spec"] == {
        "standby": {"standby_primary_slot_name": "acid_b"},
        "patroni": {"slots": {"acid_a": None}},
    }
