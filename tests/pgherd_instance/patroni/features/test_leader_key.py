"""A primary that is stopped and comes back loses nothing to a replica that did not stream."""

from __future__ import annotations

import re
import signal

import pytest

from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import Pods, wait

pytestmark = pytest.mark.cluster


def test_a_primary_that_is_stopped_while_no_replica_streams(pods: Pods) -> None:
    primary, replica = two_members(pods, "stopped", 18, KUBERNETES_USE_CONFIGMAPS="true")
    primary.sql("ALTER ROLE standby NOLOGIN", "SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
    wait("the replica does not stream", lambda: not replica.is_streaming(), replica)
    written = int(primary.sql("CREATE TABLE written ()", "SELECT pg_current_wal_lsn() - '0/0'"))
    primary.signal(signal.SIGTERM)
    primary.ended()
    lock = pods.api.call("GET", "configmaps/stopped-leader")["metadata"]["annotations"]
    assert lock["leader"] == primary.name
    assert int(lock["optime"]) >= written, "a lagging replica must be able to tell that it lags"
    messages = "".join(file.read_text() for file in sorted(primary.data.parent.glob("pg_log/*.csv")))
    last = messages.rpartition("CREATE TABLE written")[2]
    is_early = re.search("checkpoint starting: .*force.*checkpoint complete.*fast shutdown request", last, re.DOTALL)
    assert is_early or "the checkpoint takes longer" in primary.log(), primary.log()
    primary.start()
    wait("it leads again", primary.is_primary, primary, replica)
    assert primary.sql("SELECT to_regclass('written')") == "written"
    assert not replica.is_promoted()
    primary.sql("ALTER ROLE standby LOGIN")
    # The restart began a new timeline. The replica reconnects for it after it has received the previous one.
    primary.sql("CREATE TABLE later ()")
    wait("the replica has everything", lambda: replica.sql("SELECT to_regclass('later')") == "later", replica)

    primary.signal(signal.SIGTERM)
    wait("a replica that streams takes over at once", replica.is_primary, replica)
    assert "keeping the leader key" not in primary.log().rpartition("promoted self to leader")[2]
