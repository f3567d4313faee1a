"""``pgherd up`` invites the user to kill the primary, so it waits until a replica can take over."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.cli.local.readiness import LocalCluster
from pgherd.client.views.members import NO_MEMBERS, MemberRow
from pgherd.client.views.poolers import PoolerRow

LEADER, REPLICA, STANDBY = (MemberRow(name=role, role=role) for role in ("leader", "replica", "sync_standby"))


@pytest.mark.parametrize(
    ("synchronous", "rows", "settled"),
    [
        (True, (LEADER, REPLICA), False),
        (True, (replace(LEADER, trouble="commits wait for too few replicas"), STANDBY), False),
        (True, (LEADER, STANDBY), True),
        (True, (LEADER,), True),
        (False, (LEADER, REPLICA), True),
    ],
)
def test_a_synchronous_standby_is_awaited(synchronous: bool, rows: tuple[MemberRow, ...], settled: bool) -> None:
    resource = {
        "metadata": {"name": "acid-demo"},
        "spec": {"numberOfInstances": len(rows), "patroni": {"synchronous_mode": synchronous}},
        "status": {"PostgresClusterStatus": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    }
    cluster = LocalCluster(resource, replace(NO_MEMBERS, rows=rows), confirmed=True)
    assert (cluster.serving, cluster.settled) == (True, settled)


@pytest.mark.parametrize(("in_sync", "serving"), [("True", True), ("False", False), ("Unknown", False)])
def test_a_complete_database_serves_while_pgbouncer_is_downloaded(in_sync: str, serving: bool) -> None:
    conditions = [{"type": "Ready", "status": "True"}, {"type": "InSync", "status": in_sync}]
    resource = {
        "metadata": {"name": "acid-demo"},
        "spec": {"numberOfInstances": 1},
        "status": {"PostgresClusterStatus": "Creating", "conditions": conditions},
    }
    pooler = PoolerRow("acid-demo-pooler", 0, 1, starting=True)
    cluster = LocalCluster(resource, replace(NO_MEMBERS, rows=(LEADER,)), (pooler,), confirmed=True)
    assert (cluster.serving, cluster.settled) == (serving, False)
