"""The setup of a new primary."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from pgherd_instance.config.environment import Role
from pgherd_instance.generations import journal
from pgherd_instance.generations.journal import Journal, Phase
from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import supervision
from tests.pgherd_instance.pods import PATIENCE, Pod, Pods, wait
from tests.pgherd_instance.postgres.collations import CURRENT, OLD

pytestmark = pytest.mark.cluster

SESSIONS = "SELECT count(*) FROM pg_stat_activity WHERE"
ANALYZED_ROWS = "SELECT reltuples FROM pg_class WHERE relname = 'numbers'"
SCHEMAS = "SELECT count(*) FROM pg_namespace WHERE nspname = 'user_management'"


@pytest.mark.long
def test_the_setup_is_repeated_after_a_restart_has_interrupted_it(pods: Pods) -> None:
    pod = pods.make("restarted-0", 18)
    pod.start()
    wait("the bootstrap has ended", lambda: pod.patroni("leader"), pod)
    pod.sql("DROP SCHEMA user_management CASCADE")
    event = ("on_role_change", "primary", "restarted")
    callback = (f"{pod.root}/scripts/on_role_change.sh", "zalandos", "true", *event)
    assert interrupted(pod, callback, lock=f"SELECT pg_advisory_lock({post_init.LOCK})") == 0
    assert pod.sql(SCHEMAS) == "1"

    program = (pod.sandbox.python, "-m", "pgherd_instance")
    wait("the callback's own check has ended", lambda: not pod.running("mend-indexes"), pod)
    pod.sql('CREATE TABLE words (word text COLLATE "en-x-icu" UNIQUE)', OLD)
    assert interrupted(pod, (*program, "mend-indexes"), lock="LOCK words") == 0
    assert pod.sql(CURRENT) == "t"

    layout = InstanceLayout(pod.data, pod.root / "usr/lib/postgresql", Role("postgres", ""))
    pod.run("mkdir", "-p", str(layout.directory))
    journal.write(layout, Journal(Phase.FINISH, "17", "18"))
    assert interrupted(pod, (*program, "finish-upgrade"), lock="LOCK pg_available_extensions") == 0
    assert journal.read(layout) == Journal(Phase.DONE, "17", "18", message="PostgreSQL 18 is running after the upgrade")


@pytest.mark.long
def test_statistics_are_collected_again_after_a_restart_has_interrupted_that(pods: Pods) -> None:
    pod = pods.make("analyzed-0", 18)
    pod.start()
    wait("the bootstrap has ended", lambda: pod.patroni("leader"), pod)
    pod.sql("CREATE TABLE numbers WITH (autovacuum_enabled = false) AS SELECT generate_series(1, 10) AS number")
    callback = (f"{pod.root}/scripts/on_role_change.sh", "zalandos", "true", "on_role_change", "primary", "analyzed")
    assert interrupted(pod, callback, lock="LOCK numbers") == 0
    wait("the table is analyzed", lambda: pod.sql(ANALYZED_ROWS) == "10", pod)

    pod.sql("INSERT INTO numbers VALUES (11)")
    layout = InstanceLayout(pod.data, pod.root / "usr/lib/postgresql", Role("postgres", ""))
    pod.run("mkdir", "-p", str(layout.directory))
    journal.write(layout, Journal(Phase.FINISH, "17", "18"))
    assert interrupted(pod, (pod.sandbox.python, "-m", "pgherd_instance", "finish-upgrade"), lock="LOCK numbers") == 0
    assert journal.read(layout) == Journal(Phase.DONE, "17", "18", message="PostgreSQL 18 is running after the upgrade")
    assert pod.sql(ANALYZED_ROWS) == "11"


@pytest.mark.long
def test_the_start_of_a_leader_schedules_a_backup_check(pods: Pods) -> None:
    pod = pods.make("started-0", 18)
    pod.start()
    wait("the bootstrap has ended", lambda: pod.patroni("leader"), pod)
    variables = pod.data.with_name("variables")
    pod.run("touch", str(supervision.next_run_file(variables)))
    callback = (f"{pod.root}/scripts/on_role_change.sh", "zalandos", "true", "on_start", "primary", "started")
    pod.run(f"{supervision.WAL_ENVIRONMENT}={variables}", *callback)
    assert not supervision.next_run_file(variables).exists()


def interrupted(pod: Pod, command: Sequence[str], lock: str) -> int:
    """Restart the server while the command waits for a lock. Return the command's exit status."""
    blocker = pod.begin("psql", "-c", "BEGIN", "-c", lock, "-c", "SELECT pg_sleep('infinity')")
    wait("the lock is taken", lambda: pod.sql(f"{SESSIONS} wait_event = 'PgSleep'") == "1", pod)
    process = pod.begin(*command)
    wait("the command waits", lambda: pod.sql(f"{SESSIONS} wait_event_type = 'Lock'") != "0", pod)
    assert pod.steer("POST", "/restart", {}, password=pod.api_password) == 200
    blocker.wait(PATIENCE)
    return process.wait(PATIENCE)
