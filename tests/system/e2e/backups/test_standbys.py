"""A standby cluster takes over from its source, hands back, and continues alone when the source is lost."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.commands import command, done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-life")]

IN_RECOVERY = "SELECT pg_is_in_recovery()"


def rows(cluster: Cluster) -> set[int]:
    with cluster.connect() as session:
        return {number for (number,) in session.execute("SELECT number FROM written")}


def slots(cluster: Cluster) -> dict[str, bool]:
    """Map each slot's name to whether it is in use."""
    return dict(cluster.ask("SELECT coalesce(json_object_agg(slot_name, active), '{}') FROM pg_replication_slots"))


@pytest.mark.long
def test_a_switch_moves_the_slot_and_names_the_passwords_that_change(
    shared: Platform, new_cluster: Callable[[], Cluster]
) -> None:
    source = new_cluster().create(
        numberOfInstances=1, users={"zalando": [], "report": []}, patroni={"slots": {"partner": {"type": "physical"}}}
    )
    source.wait_settled(members=1)
    follows = {"standby_host": source.name, "standby_primary_slot_name": "partner"}
    standby = new_cluster().create(numberOfInstances=1, users={"zalando": []}, standby=follows)
    standby.wait_settled(members=1)
    eventually(lambda: slots(source) == {"partner": True}, "the standby uses its slot")
    command(shared, "rotate", source.name, "zalando")

    said = command(shared, "switchover", source.name, "--to-cluster", standby.name)

    assert f"{standby.name} will set the password in its own Secret for zalando," in said
    assert f"{standby.name} has no Secret for report." in said
    eventually(lambda: slots(standby) == {"partner": True}, "the previous source uses a slot")
    eventually(lambda: slots(source) == {}, "no slot keeps WAL in the previous source")
    for cluster in (source, standby):
        cluster.wait_settled(members=1)
        assert "slots" not in done(shared, "plan", cluster.name)

    refused = pgherd(shared, "promote", source.name, "--yes")
    assert refused.returncode == 1
    assert "accepts writes, so the clusters would diverge" in " ".join(refused.stderr.split()).rpartition("error")[2]
    standby.change(standby={"standby_host": source.name})
    eventually(lambda: slots(source) == {"partner": True}, "two edits move the slot back")
    eventually(lambda: slots(standby) == {}, "the standby keeps no slot")

    source.wait_settled(members=1)
    source.change(standby={"standby_host": standby.name})
    for cluster in (source, standby):
        eventually(lambda one=cluster: one.condition("Ready")["reason"] == "SwitchIncomplete", "neither is ready")
        assert f"run pgherd promote {standby.name} to complete the switch" in cluster.condition("Ready")["message"]
    command(shared, "promote", standby.name)
    eventually(lambda: slots(standby) == {"partner": True} and slots(source) == {}, "the slot moves again")
    for cluster in (source, standby):
        cluster.wait_settled(members=1)
        assert "failover" not in done(shared, "history", cluster.name)

    shared.api.call("DELETE", source.path)
    eventually(lambda: slots(standby) == {}, "the slot ends with its standby")


def test_writes_move_to_a_standby_and_back(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    source = new_cluster().create(numberOfInstances=1)
    source.wait_settled(members=1)
    standby = new_cluster().create(numberOfInstances=1, standby={"standby_host": source.name})
    standby.wait_settled(members=1)
    eventually(lambda: standby.ask("SELECT 1"), "the nodes know the standby's Service")
    assert standby.ask(IN_RECOVERY) is True

    with Writer(source) as writer:
        writer.progress()
        standby.change(standby=None)
        eventually(
            lambda: (
                "accepts writes, so the clusters would diverge" in standby.condition("Progressing").get("message", "")
            ),
            "the promotion is held back",
        )
        assert standby.ask(IN_RECOVERY) is True
        standby.change(standby={"standby_host": source.name})
        command(shared, "switchover", source.name, "--to-cluster", standby.name)
    assert writer.acknowledged <= rows(standby)
    assert source.ask(IN_RECOVERY) is True

    with Writer(standby) as writer:
        writer.progress()
        command(shared, "switchover", standby.name, "--to-cluster", source.name)
    assert writer.acknowledged <= rows(source)

    shared.api.call("DELETE", source.path)
    eventually(lambda: shared.api.find(source.path) is None, "the source is deleted")
    assert "accepts writes" in command(shared, "promote", standby.name)
    assert writer.acknowledged <= rows(standby)
