"""A default for sessions does not break Patroni's."""

import pytest

from pgherd_instance.postgres import sessions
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
    primary.sql("CREATE ROLE admin_user SUPERUSER LOGIN PASSWORD 'admin'")
    wait("the role arrives", lambda: replica.sql("SELECT to_regrole('admin_user')") == "admin_user", replica)
    # A session from before the reload ends Patroni's, which would otherwise keep working.
    with sessions.connect(f"host={replica.address} user=admin_user password=admin", "postgres") as session:
        primary.configure({"postgresql": {"parameters": {"session_preload_libraries": "absent"}}})
        wait("it reloads", lambda: sessions.value(session, "SHOW session_preload_libraries") == "absent", replica)
        session.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name ~ '^Patroni'")
    primary.configure({"postgresql": {"parameters": {"session_preload_libraries": None}}})
    wait("Patroni does without SQL", lambda: "without a comparison" in replica.log(), replica)
    wait("the replica accepts logins", lambda: replica.sql("SELECT 1") == "1", replica)
