"""A delayed standby cluster stops before a mistake, and is promoted there."""

from __future__ import annotations

import base64
import contextlib
import re
import signal
import time

import pytest

from tests.support.host.polling import PATIENCE
from tests.support.platform.platforms import eventually, signal_all
from tests.support.stores.object_stores import Servers
from tests.system.e2e.commands import command, done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long]

NOW = """SELECT to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US+00:00')"""
ROWS = "SELECT count(*) FROM orders"
IS_DELAYING = "SELECT wait_event = 'RecoveryApplyDelay' FROM pg_stat_activity WHERE backend_type = 'startup'"
IS_WITHHELD = "SELECT true FROM pg_stat_activity WHERE application_name = 'pgherd delayed fetch'"
NEXT_TRANSACTION = "SELECT txid_snapshot_xmax(txid_current_snapshot())"
MAY_CONNECT = "SELECT has_database_privilege('standby', 'postgres', 'CONNECT')"
IDLE = {"numberOfInstances": 1, "postgresql": {"version": "18", "parameters": {"autovacuum": "off"}}}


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


def test_a_database_of_an_idle_source_outlasts_its_drop(new_cluster):
    source = new_cluster().create(**IDLE)
    source.wait_settled(members=1)
    with source.connect() as session:
        session.execute("CREATE DATABASE crm")
        assert source.ask(MAY_CONNECT)
        session.execute("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC")
    standby = new_cluster().create(numberOfInstances=1, standby={"standby_host": source.name, "delay": "1h"})
    eventually(lambda: "without its delay" in standby.condition("Replicating").get("message", ""), "the risk is named")

    with source.connect() as session:
        session.execute("GRANT CONNECT ON DATABASE postgres TO standby")
    granted = source.ask(NEXT_TRANSACTION)
    eventually(lambda: source.ask(NEXT_TRANSACTION) > granted, "the standby commits on the source")
    eventually(lambda: standby.condition("Replicating")["status"] == "True", "the fault ends")
    # Only markers are left to hold the replay back.
    standby.change(standby={"delay": "1s"})
    eventually(lambda: standby.ask(MAY_CONNECT), "the grant is replayed")
    standby.change(standby={"delay": "1h"})
    eventually(lambda: standby.ask("SHOW recovery_min_apply_delay") == "1h", "the delay applies again")
    eventually(lambda: standby.ask(IS_DELAYING), "a marker waits")

    before = source.ask(NOW)
    with source.connect() as session:
        session.execute("DROP DATABASE crm")
    position = source.ask("SELECT pg_current_wal_flush_lsn()::text")
    eventually(lambda: standby.ask(f"SELECT pg_last_wal_receive_lsn() >= '{position}'"), "the drop has arrived")
    standby.change(standby={"stop_at": before})
    eventually(lambda: "has stopped before" in standby.condition("Ready")["message"], "the replay stops")
    assert standby.ask("SELECT true", database="crm")


@contextlib.contextmanager
def suspended_fetch(place, pod):
    """Suspend the next fetch of a WAL file at its start, as a slow store would."""
    deadline, fetches = time.monotonic() + PATIENCE, []
    while not fetches:  # a fetch is shorter than the pauses of `eventually`
        assert time.monotonic() < deadline, f"{pod} fetches no WAL"
        fetches = [pid for pid, line in place.pids(pod).items() if re.search(r"wal-fetch.[0-9A-F]{24}", line)]
    signal_all(fetches, signal.SIGSTOP)
    try:
        yield
    finally:
        signal_all(fetches, signal.SIGCONT)


@pytest.mark.needs("processes")
def test_a_drop_in_the_archive_waits_until_the_promotion(shared, new_cluster):
    with Servers(shared.own_address) as servers:
        variables = servers.variables("s3", "source")
        source = new_cluster().create(**IDLE, env=[{"name": name, "value": value} for name, value in variables.items()])
        source.wait_settled(members=1)
        with source.connect() as session:
            session.execute("CREATE DATABASE crm")
            session.execute("SELECT pg_switch_wal()")
        section = {"s3_wal_path": variables.pop("WALG_S3_PREFIX")}
        env = [{"name": f"STANDBY_{name}", "value": value} for name, value in variables.items()]
        standby = new_cluster()
        for role in ("postgres", "standby"):
            metadata = {"name": f"{role}.{standby.name}.credentials.postgresql.acid.zalan.do"}
            data = {"username": role, "password": source.password(role)}
            data = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
            secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}
            shared.api.call("POST", f"{standby.core}/secrets", secret)
        standby.create(numberOfInstances=1, standby=section, env=env)
        standby.wait_settled(members=1)
        exists = "SELECT count(*) FROM pg_database WHERE datname = 'crm' AND datconnlimit = -1"
        with source.connect() as session:
            session.execute("CHECKPOINT")
            ((end,),) = session.execute("SELECT pg_switch_wal()::text")
        eventually(lambda: standby.ask(f"SELECT pg_last_wal_replay_lsn() >= '{end}'"), "no commit is left to wait")
        with suspended_fetch(shared, f"{standby.name}-0"):
            standby.change(standby={"delay": "1h"})
            eventually(lambda: standby.ask("SHOW recovery_min_apply_delay") == "1h", "the delay applies")
            with source.connect() as session:
                session.execute("DROP DATABASE crm")
                ((last,),) = session.execute("SELECT pg_walfile_name(pg_switch_wal())")
            is_archived = f"SELECT last_archived_wal >= '{last}' FROM pg_stat_archiver"
            eventually(lambda: source.ask(is_archived), "the drop is archived")
        eventually(lambda: standby.ask(IS_WITHHELD), "the file with the drop waits")
        assert standby.ask(exists) == 1

        pods = standby.uids()
        shared.api.call("DELETE", f"{standby.core}/pods/{standby.name}-0")
        eventually(lambda: standby.uids() not in ({}, pods) and standby.ask(IS_WITHHELD), "it waits in a new pod too")
        eventually(lambda: standby.condition("Replicating")["status"] == "True", "waiting is no fault")
        assert standby.ask(exists) == 1

        assert "accepts writes" in command(shared, "promote", standby.name, "--force")
        eventually(lambda: standby.ask(exists) == 0, "the promotion has replayed the drop")


def test_a_database_that_was_dropped_at_once_is_named(new_cluster):
    """Without the sampler, no commit waits for the delay, so nothing holds the drop back."""
    source = new_cluster().create(**IDLE)
    source.wait_settled(members=1)
    with source.connect() as session:
        session.execute("CREATE DATABASE crm")
    env = [{"name": "PGHERD_SAMPLER", "value": "false"}]
    standby = new_cluster().create(numberOfInstances=1, env=env, standby={"standby_host": source.name, "delay": "1h"})
    standby.wait_settled(members=1)
    eventually(lambda: standby.ask("SHOW recovery_min_apply_delay") == "1h", "the delay applies")
    before = source.ask(NOW)
    with source.connect() as session:
        session.execute("DROP DATABASE crm")
    eventually(lambda: standby.ask("SELECT min(datconnlimit) FROM pg_database") == -2, "the drop is replayed")
    standby.change(standby={"stop_at": before})
    eventually(lambda: "it has lost crm" in standby.condition("Ready")["message"], "the status names the database")
