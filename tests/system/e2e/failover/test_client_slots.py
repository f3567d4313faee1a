"""Routine work on a plain cluster keeps the logical slot that a client has created."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.commands import command

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e")]

CONSUME = """
SELECT array_agg(substring(data FROM 'content:(.*)')) FROM pg_logical_slot_get_changes('own', NULL, NULL)
WHERE data ~ '^message.* prefix: test,'
"""


def test_a_restart_and_a_switchover_keep_the_slot(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    """With three members, the candidate's restart makes the other replica synchronous."""
    cluster = new_cluster()
    server = {"version": "18", "parameters": {"wal_level": "logical"}}
    shared.api.call("POST", cluster.resources, plain(cluster.name, numberOfInstances=3, postgresql=server))
    cluster.wait_settled(members=3)
    cluster.ask("SELECT pg_create_logical_replication_slot('own', 'test_decoding')::text")
    for action in ("restart", "switchover"):
        primary = cluster.primary()
        cluster.ask(f"SELECT pg_logical_emit_message(true, 'test', '{action}')")
        command(shared, action, cluster.name)
        cluster.wait_healthy()
        assert cluster.ask(CONSUME) == [action]
        assert action == "restart" or cluster.primary() != primary
    eventually(lambda: "a failover loses" in cluster.condition("ReplicationSlots").get("message", ""), "the note")
    assert cluster.condition("ReplicationSlots")["status"] == "True"
