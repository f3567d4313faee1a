"""A standby cluster takes over from its source, hands back, and continues alone when the source is lost."""

from __future__ import annotations

import subprocess
from collections.abc import Callable

import pytest

from pgjobs.keys import SLOT_TO_DROP
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.commands import command, done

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
    eventually(lambda: slots(standby) == {source.name.replace("-", "_"): True}, "the previous source uses a slot")
    eventually(lambda: slots(source) == {}, "no slot keeps WAL in the previous source")

    back = ("switchover", standby.name, "--to-cluster", source.name)
    with subprocess.Popen([*shared.program, *back, "--yes"]) as killed:
        eventually(lambda: "standby" not in source.resource["spec"], "the promotion is requested")
        killed.kill()
    assert standby.resource["spec"]["patroni"]["slots"], "the command was killed before its last step"
    command(shared, *back)

    assert SLOT_TO_DROP not in standby.resource["metadata"].get("annotations", {})
    eventually(lambda: slots(source) == {standby.name.replace("-", "_"): True}, "the standby uses a slot again")
    eventually(lambda: slots(standby) == {}, "the standby keeps no slot")

    with subprocess.Popen(
        [*shared.program, "switchover", source.name, "--to-cluster", standby.name, "--yes"]
    ) as killed:
        eventually(lambda: "standby" not in standby.resource["spec"], "the promotion is requested")
        killed.kill()
    assert SLOT_TO_DROP in source.resource["metadata"]["annotations"]
    eventually(lambda: standby.ask(IN_RECOVERY) is False, "the operator completes the switch")
    eventually(lambda: source.condition("Replicating").get("status") == "True", "the source follows")
    command(shared, *back)

    eventually(lambda: slots(source) == {standby.name.replace("-", "_"): True}, "a switch back leaves no slot unused")
    eventually(lambda: slots(standby) == {}, "the standby keeps no slot after it")
    for cluster in (source, standby):
        assert SLOT_TO_DROP not in cluster.resource["metadata"].get("annotations", {})
        assert "failover" not in done(shared, "history", cluster.name)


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
