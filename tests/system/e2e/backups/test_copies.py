"""Slots and subscriptions through the operator: a restore to a new cluster, and a switchover with a client's slot."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta

import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually, platform
from tests.system.e2e.commands import done, pgherd

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.xdist_group("e2e-copies"),
    pytest.mark.needs("processes"),
]

FEED = {"type": "logical", "database": "postgres", "plugin": "pgoutput"}
SLOTS = "SELECT array_agg(slot_name::text ORDER BY slot_name) FROM pg_replication_slots WHERE slot_type = 'logical'"


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as made:
        made.operator.start()
        yield made


@pytest.fixture(scope="module")
def source(place: Platform) -> Cluster:
    """Its slot appears once the manifest has what the status asked for."""
    cluster = Cluster(place.api, "acid-source").create(patroni={"synchronous_mode": True})
    cluster.wait_settled(members=2)
    cluster.change(patroni={"slots": {"feed": FEED}})
    eventually(lambda: "wal_level to logical" in cluster.condition("ReplicationSlots").get("message", ""), "the fix")
    cluster.change(postgresql={"parameters": {"wal_level": "logical"}})
    eventually(lambda: cluster.condition("ReplicationSlots").get("status") == "True", "the slot exists")
    cluster.wait_healthy()
    return cluster


def test_a_restored_cluster_has_no_slot_and_says_what_is_off(place: Platform, source: Cluster) -> None:
    with source.connect() as session:
        session.execute("CREATE SUBSCRIPTION orders CONNECTION 'host=/none' PUBLICATION p WITH (connect = false)")
    eventually(lambda: "any point in time from" in pgherd(place, "backups", source.name).stdout, "there is a backup")
    at = source.ask("SELECT clock_timestamp()") + timedelta(seconds=1)
    eventually(lambda: source.ask("SELECT clock_timestamp()") > at, "that time has passed")
    said = done(place, "restore", source.name, "--as", "acid-staging", "--at", at.isoformat(), "--yes")
    assert "orders in database postgres (the source uses the slot orders)" in said
    copy = Cluster(place.api, "acid-staging")
    copy.wait_settled(members=1)
    assert (copy.ask(SLOTS), source.ask(SLOTS)) == (None, ["feed"])
    assert copy.condition("Isolated")["reason"] == "TurnedOff"
    assert copy.ask("SHOW cron.launch_active_jobs") == "off"
    before = copy.uids()
    done(place, "set", copy.name, "enableScheduledJobs=true", "--yes")
    eventually(lambda: copy.uids() not in ({}, before) and copy.settled(), "its pod is recreated")
    jobs = "SELECT current_setting('cron.launch_active_jobs', true) IS DISTINCT FROM 'off'"
    assert eventually(lambda: copy.ask(jobs), "jobs may run")
    place.api.call("DELETE", copy.path)


def test_a_switchover_copies_the_slot_of_a_client(place: Platform, source: Cluster) -> None:
    source.ask("SELECT pg_create_logical_replication_slot('debezium', 'test_decoding')::text")
    source.ask("SELECT pg_logical_emit_message(true, 'test', 'unread')")
    copies = "has restarted to copy the logical replication slot debezium"
    assert copies in done(place, "switchover", source.name, "--dry-run")
    done(place, "switchover", source.name, "--yes")
    assert eventually(lambda: source.ask(SLOTS), "the new primary answers") == ["debezium", "feed"]
    assert "unread" in source.ask(
        "SELECT string_agg(data, '') FROM pg_logical_slot_get_changes('debezium', NULL, NULL)"
    )
    assert any(copies in step.what for entry in source.history() for step in entry.steps)
    events = f"{source.core}/events"
    eventually(lambda: any(copies in event["message"] for event in place.api.get(events)["items"]), "an event names it")
