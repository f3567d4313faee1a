"""A standby cluster takes over from its source, hands back, and continues alone when the source is lost."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.commands import command

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-life")]

IN_RECOVERY = "SELECT pg_is_in_recovery()"


def rows(cluster: Cluster) -> set[int]:
    with cluster.connect() as session:
        return {number for (number,) in session.execute("SELECT number FROM written")}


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
