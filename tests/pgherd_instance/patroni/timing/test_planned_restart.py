"""A restarted primary keeps its synchronous standby, but does not wait for it forever."""

from __future__ import annotations

import pytest

from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import wait
from tests.support.suite.tiers import long_cases

pytestmark = pytest.mark.cluster

CHANGED = "Assigning synchronous standby status to []", "Setting synchronous replication to 0"


@pytest.mark.parametrize("mode", ["on", *long_cases("quorum")])
def test_commits_stay_synchronous_through_a_restart(pods, mode):
    primary, replica = two_members(pods, f"restart-{mode}", 18, KUBERNETES_USE_CONFIGMAPS="true")
    sleeps_long = {"parameters": {"wal_retrieve_retry_interval": "1h"}}
    primary.configure({"synchronous_mode": mode, "loop_wait": 1, "postgresql": sleeps_long})
    wait("it would sleep long", lambda: replica.sql("SHOW wal_retrieve_retry_interval") == "1h", replica)
    wait("it is synchronous", lambda: {"sync_standby", "quorum_standby"} & {*replica.patroni()}, primary, replica)
    before = len(primary.log())

    assert primary.steer("POST", "restart", {}, password=primary.api_password) == 200
    primary.sql("CREATE TABLE written ()")
    wait("the replica has the table", lambda: replica.sql("SELECT to_regclass('written')"), primary, replica)
    assert [line for line in CHANGED if line in primary.log()[before:]] == []

    # The replica keeps its connection, and cannot open the next one.
    primary.sql("ALTER ROLE standby NOLOGIN")
    assert primary.steer("POST", "restart", {}, password=primary.api_password) == 200
    primary.sql("CREATE TABLE alone ()")
    wait("the standby is given up", lambda: any(line in primary.log()[before:] for line in CHANGED), primary)
