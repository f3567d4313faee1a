"""``pgherd advise`` finds a declared slot, a sequence and a foreign key, and its printed fixes remove them."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-slow")]

SCHEMA = """
CREATE TABLE orders (id serial PRIMARY KEY); SELECT setval('orders_id_seq', 2140000000);
CREATE TABLE items AS SELECT NULL::int AS order_id FROM generate_series(1, 20000);
ALTER TABLE items ADD FOREIGN KEY (order_id) REFERENCES orders; ANALYZE items
"""


def pgherd(platform: Platform, *words: str) -> str:
    command = [sys.executable, "-m", "pgherd.cli", "-n", platform.api.namespace, *words]
    environment = {**os.environ, "KUBECONFIG": str(platform.kubeconfig)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.needs("processes")
def test_slow_dangers_are_found_and_fixed(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    def advice() -> list[Any]:
        care = json.loads(pgherd(shared, "advise", cluster.name, "-o", "json"))
        assert care["unseen"] == []
        return [one for one in care["advice"] if one["topic"] != "memory"]

    # Later versions record when a slot was last used, which a test cannot date back.
    cluster = new_cluster().create(
        numberOfInstances=1,
        postgresql={"version": "16", "parameters": {"wal_level": "logical"}},
        patroni={"slots": {"cdc": {"type": "logical", "database": "postgres", "plugin": "pgoutput"}}},
    )
    cluster.wait_settled(members=1)
    eventually(lambda: cluster.ask("SELECT count(*) FROM pg_replication_slots"), "Patroni creates the slot")
    with cluster.connect(database="foo") as session:
        session.execute(SCHEMA)
        for _ in range(6):
            session.execute("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()")
    assert [bool(one["fix"]["code"]) for one in advice()] == [True, False, True], "the consumer may be restarting"
    with cluster.connect() as session:
        session.execute("COPY (SELECT WHERE false) TO PROGRAM 'touch -c -d @0 pg_wal/0*'")
    found = advice()
    assert [one["topic"] for one in found] == ["sequences", "slots", "indexes"]
    for fix in (one["fix"] for one in found):
        if fix["database"]:
            cluster.connect(database=fix["database"]).execute(fix["code"]).connection.close()
        else:
            pgherd(shared, *shlex.split(fix["code"])[1:])
    eventually(lambda: not advice(), "no warning remains")
    assert not cluster.ask("SELECT count(*) FROM pg_replication_slots")


@pytest.mark.needs("processes")
def test_an_old_server_is_named_and_fails_nothing(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=1, postgresql={"version": "14"})
    cluster.wait_settled(members=1)
    sentence = f"PostgreSQL {cluster.ask('SHOW server_version').split()[0]} gets no further fixes"
    assert sentence in pgherd(shared, "advise", cluster.name)
    checks = json.loads(pgherd(shared, "doctor", "--no-machine", "-o", "json"))["cluster"]
    own = [check for check in checks if check["title"] == f"version of {cluster.name}"]
    assert own[-1]["state"] == "warning"
    assert own[-1]["result"].startswith(sentence)
