"""With ``synchronousTimeoutSeconds``, commits stop waiting for a silent replica, which is then not promoted."""

from __future__ import annotations

import signal
from collections.abc import Callable

import pytest

from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import Platform, eventually, signal_all

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes")]

NEVER_DISCONNECTS = {"version": "18", "parameters": {"wal_sender_timeout": "0"}}


@pytest.mark.disruptive
@pytest.mark.parametrize("mode", [True, "quorum"])
def test_commits_continue_and_none_is_lost(shared: Platform, new_cluster: Callable[[], Cluster], mode: object) -> None:
    spec = {"patroni": {"synchronous_mode": mode}, "postgresql": NEVER_DISCONNECTS, "synchronousTimeoutSeconds": 2}
    cluster = new_cluster().create(**spec)
    cluster.wait_healthy()
    primary, (replica,) = cluster.primary(), cluster.replicas()
    receiver = [pid for pid, line in shared.pids(replica).items() if "walreceiver" in line]
    with Writer(cluster) as writer:
        signal_all(receiver, signal.SIGSTOP)
        try:
            writer.progress()
            assert not cluster.synchronous(), "the replica lacks commits, so it must not be promoted"
        finally:
            signal_all(receiver, signal.SIGCONT)
        eventually(cluster.synchronous, "the replica is synchronous again")
        with shared.staying_dead(primary):
            shared.kill_pod(primary)
            eventually(lambda: cluster.writable(replica), "the replica is promoted")
        writer.progress()
    assert not writer.lost()
