"""The setup of a new primary."""

from __future__ import annotations

import pytest

from instance.pods import PATIENCE, Pods, wait
from pgherd_instance.bootstrap import post_init

pytestmark = pytest.mark.cluster

LOCKS = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"
SCHEMAS = "SELECT count(*) FROM pg_namespace WHERE nspname = 'user_management'"


def test_the_setup_is_repeated_after_a_restart_has_interrupted_it(pods: Pods) -> None:
    pod = pods.make("restarted-0", 17)
    pod.start()
    wait("the bootstrap has ended", lambda: pod.patroni("leader"), pod)
    # The session ends with the restart. Until then, post-init waits for its lock.
    blocker = pod.begin("psql", "-c", f"SELECT pg_advisory_lock({post_init.LOCK})", "-c", "SELECT pg_sleep('infinity')")
    is_sleeping = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    wait("the lock is taken", lambda: pod.sql(is_sleeping) == "1", pod)
    pod.sql("DROP SCHEMA user_management CASCADE")
    event = ("on_role_change", "primary", "restarted")
    callback = pod.begin(f"{pod.root}/scripts/on_role_change.sh", "zalandos", "true", *event)
    wait("post-init waits", lambda: pod.sql(f"{LOCKS} AND NOT granted") != "0", pod)
    assert pod.steer("POST", "/restart", {}, source=pod.address) == 200
    assert callback.wait(PATIENCE) == 0
    assert pod.sql(SCHEMAS) == "1"
    blocker.wait(PATIENCE)
