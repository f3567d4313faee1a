"""Valid edits that would stop the only member's writes are held back or named."""

from __future__ import annotations

import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders")]


def wait_for_message(cluster: Cluster, kind: str, words: str) -> None:
    try:
        eventually(lambda: words in cluster.condition(kind).get("message", ""), f"{kind} says: {words}")
    except AssertionError as failure:
        for one in cluster.resource["status"]["conditions"]:
            failure.add_note(f"{one['type']}: {one['message']}")
        raise


def test_edits_that_would_stop_the_only_member() -> None:
    with platform({"kubernetes": {"pod_terminate_grace_period": "20s"}}) as place:
        place.operator.start()
        server = {"version": "18", "parameters": {"wal_level": "logical", "max_prepared_transactions": "2"}}
        cluster = Cluster(place.api, "acid-shop").create(numberOfInstances=1, postgresql=server)
        cluster.wait_settled(1)
        with cluster.connect() as session:
            session.autocommit = True
            session.execute("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')")
            session.execute("BEGIN; PREPARE TRANSACTION 'order'")
            cluster.change(postgresql={"parameters": {"wal_level": "replica", "max_prepared_transactions": None}})
            wait_for_message(cluster, "Stalled", "logical slots exist (feed)")
            wait_for_message(cluster, "Stalled", "pg_prepared_xacts")
            session.execute("COMMIT PREPARED 'order'")
            session.execute("SELECT pg_drop_replication_slot('feed')")
        eventually(lambda: cluster.ask("SHOW wal_level") == "replica", "the change goes ahead by itself")
        cluster.wait_settled(1)

        cluster.change(patroni={"synchronous_mode": True, "synchronous_mode_strict": True})
        wait_for_message(cluster, "Ready", "spec.patroni.synchronous_mode_strict")
        assert cluster.condition("Ready")["status"] == "False"

        image = cluster.pods()["acid-shop-0"]["spec"]["containers"][0]["image"]
        deaf = {"name": "exporter", "image": image, "command": ["sh", "-c", "trap '' TERM; sleep infinity"]}
        cluster.change(patroni={"synchronous_mode": False, "synchronous_mode_strict": False}, sidecars=[deaf])
        cluster.wait_settled(1)
        cluster.change(sidecars=None)
        wait_for_message(cluster, "Ready", "waits for container exporter")
