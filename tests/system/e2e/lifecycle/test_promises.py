"""The cluster changes while a user reads a question. The operation then loses no more than the question said."""

from __future__ import annotations

import json
from collections.abc import Callable

import pytest

from pgherd.facts.reports.upgrades import read_previous_data
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.commands import at_its_question, command, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def previous_data_follows(cluster: Cluster) -> bool:
    previous = read_previous_data(cluster.pods()[cluster.primary()]["metadata"]["annotations"])
    return previous is not None and previous.follow


def upgraded_logically(place: Platform, cluster: Cluster) -> Cluster:
    cluster.create(numberOfInstances=1, postgresql={"version": "17", "parameters": {"wal_level": "logical"}})
    cluster.wait_settled(members=1)
    with cluster.connect() as session:
        session.execute("CREATE TABLE orders (id int PRIMARY KEY)")
    command(place, "upgrade", cluster.name, "--to", "18", "--strategy", "logical")
    cluster.wait_settled(members=1)
    eventually(lambda: previous_data_follows(cluster), "the previous version follows")
    return cluster


def test_a_lossless_rollback_never_loses_a_row(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = upgraded_logically(shared, new_cluster())
    with at_its_question(shared, "upgrade", cluster.name, "--back") as answer:
        with cluster.connect() as session:
            session.execute("ALTER TABLE orders ADD note text")
            eventually(lambda: not previous_data_follows(cluster), "the replication has ended")
            session.execute("INSERT INTO orders VALUES (1)")
        assert "the rollback would lose writes" in answer()
    assert cluster.ask("SELECT count(*) FROM orders") == 1
    assert "The rollback loses all writes" in command(shared, "upgrade", cluster.name, "--back")


@pytest.mark.disruptive
def test_a_failover_asks_again_if_its_loss_has_grown(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create()
    cluster.wait_settled(members=2)
    lost, (heir,) = cluster.primary(), cluster.replicas()
    command(shared, "pause", cluster.name)
    failover = ("failover", cluster.name, "--to", heir)

    def reported(pod: str) -> int:
        return int(json.loads(cluster.pods()[pod]["metadata"]["annotations"]["status"]).get("xlog_location", 0))

    eventually(lambda: reported(heir) == reported(lost), "the replica has caught up")
    with at_its_question(shared, *failover) as answer, shared.staying_dead(lost):
        sender = cluster.ask("SELECT pid FROM pg_stat_replication")
        with cluster.connect() as session:
            session.execute(f"COPY (SELECT WHERE false) TO PROGRAM 'kill -STOP {sender}'")
            session.execute("CREATE TABLE orders AS SELECT generate_series(1, 100000)")
        eventually(lambda: reported(lost) > reported(heir) + 2**22, "the primary has reported its writes")
        shared.kill_pod(lost)
        eventually(lambda: "pgherd failover" in cluster.condition("Ready").get("message", ""), "there is no leader")
        assert f"bytes of WAL behind {lost}" in answer()
        with at_its_question(shared, *failover) as answer_again:
            assert f"{heir} is the leader" in answer_again()


def test_a_standby_that_has_fallen_behind_is_not_promoted(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    source = new_cluster().create(numberOfInstances=1)
    source.wait_settled(members=1)
    standby = new_cluster().create(numberOfInstances=1, standby={"standby_host": source.name})
    standby.wait_settled(members=1)
    promote = ("promote", standby.name, "--force")
    eventually(lambda: "Its data is current" in pgherd(shared, *promote).stderr, "the pod has a verdict")
    with at_its_question(shared, *promote) as answer:
        command(shared, "rotate", source.name, "standby")
        eventually(lambda: "rejects the password" in standby.condition("Replicating")["message"], "the stream ends")
        assert "no longer keeps up with its source" in answer()
    assert "standby" in standby.resource["spec"]
    with at_its_question(shared, *promote) as answer:
        assert "accepts writes" in answer()
