"""A delayed standby cluster stops before a mistake, and is promoted there."""

from __future__ import annotations

import pytest

from tests.support.platform.platforms import eventually
from tests.system.e2e.commands import command, done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long]

NOW = """SELECT to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US+00:00')"""
ROWS = "SELECT count(*) FROM orders"


@pytest.mark.parametrize("version", ["12", "18"])
def test_it_is_promoted_before_the_mistake(shared, new_cluster, version):
    server = {"numberOfInstances": 1, "postgresql": {"version": version}}
    source = new_cluster().create(**server)
    source.wait_settled(members=1)
    too_early = source.ask(NOW)
    with source.connect() as session:
        session.execute("CREATE TABLE orders AS SELECT 1 AS id")
        session.execute("CREATE DATABASE crm")
    standby = new_cluster().create(**server, standby={"standby_host": source.name, "delay": "1h"})
    standby.wait_settled(members=1)
    eventually(lambda: standby.ask("SHOW recovery_min_apply_delay") == "1h", "the delay applies")
    assert "with a delay of 1h" in standby.condition("Ready")["message"]

    with source.connect() as session:
        session.execute("INSERT INTO orders VALUES (2)")
        before = source.ask(NOW)
        session.execute("DROP DATABASE crm")
        session.execute("DELETE FROM orders")
        session.execute("DROP TABLE orders")
    position = source.ask("SELECT pg_current_wal_flush_lsn()::text")
    eventually(lambda: standby.ask(f"SELECT pg_last_wal_receive_lsn() >= '{position}'"), "the mistake has arrived")
    assert standby.ask(ROWS) == 1

    standby.change(standby={"stop_at": too_early})
    eventually(lambda: "had already reached" in standby.condition("Progressing")["message"], "it refuses the time")
    assert "had already reached" in pgherd(shared, "promote", standby.name, "--force", "--yes").stderr
    assert standby.ask("SELECT pg_is_in_recovery() AND NOT pg_is_wal_replay_paused()")

    standby.change(standby={"standby_host": source.name, "delay": "1h"})
    done(shared, "set", standby.name, f"standby.stop_at={before}", "--yes")
    eventually(lambda: "has stopped before" in standby.condition("Ready")["message"], "the replay stops")
    assert standby.ask(ROWS) == 2
    assert standby.ask("SELECT true", database="crm")

    pods = standby.uids()
    shared.api.call("DELETE", f"{standby.core}/pods/{standby.name}-0")
    eventually(lambda: standby.uids() not in ({}, pods) and standby.ask(ROWS) == 2, "a new pod stops there too")
    standby.wait_settled(members=1)

    assert "accepts writes" in command(shared, "promote", standby.name, "--force")
    with standby.connect() as session:
        assert session.execute("INSERT INTO orders VALUES (3) RETURNING id").fetchone() == (3,)
    standby.change(numberOfInstances=2)
    standby.wait_settled(members=2)
    (replica,) = standby.replicas()
    eventually(lambda: standby.ask(ROWS, standby.pods()[replica]["status"]["podIP"]) == 3, "a new member follows")


def test_a_database_that_was_dropped_at_once_is_named(new_cluster):
    """No commit waits for the delay, so nothing holds the drop back."""
    source = new_cluster().create(
        numberOfInstances=1, postgresql={"version": "18", "parameters": {"autovacuum": "off"}}
    )
    source.wait_settled(members=1)
    with source.connect() as session:
        session.execute("CREATE DATABASE crm")
    standby = new_cluster().create(numberOfInstances=1, standby={"standby_host": source.name, "delay": "1h"})
    standby.wait_settled(members=1)
    eventually(lambda: standby.ask("SHOW recovery_min_apply_delay") == "1h", "the delay applies")
    before = source.ask(NOW)
    with source.connect() as session:
        session.execute("DROP DATABASE crm")
    eventually(lambda: standby.ask("SELECT min(datconnlimit) FROM pg_database") == -2, "the drop is replayed")
    standby.change(standby={"stop_at": before})
    eventually(lambda: "it has lost crm" in standby.condition("Ready")["message"], "the status names the database")
