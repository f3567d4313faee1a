"""A default for sessions does not break Patroni's."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import wait

pytestmark = [pytest.mark.cluster, pytest.mark.long]

ISOLATION = "default_transaction_isolation"


def test_a_serializable_replica_takes_the_parameter_back_and_is_promoted(pods):
    primary, replica = two_members(pods, "serializable", 18, KUBERNETES_USE_CONFIGMAPS="true")
    configured = (
        f"SET {ISOLATION} = 'read committed'",
        f"SELECT reset_val FROM pg_settings WHERE name = '{ISOLATION}'",
    )
    for level in ("serializable", "repeatable read", "serializable"):
        primary.configure({"postgresql": {"parameters": {ISOLATION: level}}})
        wait(f"the replica has {level}", lambda level=level: replica.sql(*configured) == level, replica)
    primary.end()
    wait("the replica is promoted", replica.is_primary, replica)


def test_a_parameter_that_refuses_every_login_is_taken_back(pods):
    primary, replica = two_members(pods, "no-login", 18, KUBERNETES_USE_CONFIGMAPS="true")
    # A session from before the reload ends Patroni's, which would otherwise keep working.
    end_sessions = """DO $$ BEGIN
        WHILE NOT EXISTS (SELECT FROM pg_file_settings WHERE setting = 'absent') LOOP PERFORM pg_sleep(0.2); END LOOP;
        PERFORM pg_reload_conf(), pg_sleep(2);
        PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'Patroni%';
    END $$"""
    with ThreadPoolExecutor() as pool:
        ended = pool.submit(replica.sql, end_sessions)
        sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
        wait("the session is open", lambda: replica.sql(sleepers) == "1", replica)
        primary.configure({"postgresql": {"parameters": {"session_preload_libraries": "absent"}}})
        ended.result()
    primary.configure({"postgresql": {"parameters": {"session_preload_libraries": None}}})
    wait("Patroni does without SQL", lambda: "without a comparison" in replica.log(), replica)
    wait("the replica accepts logins", lambda: replica.sql("SELECT 1") == "1", replica)
