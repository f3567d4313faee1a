"""A subscriber is upgraded in place while its publisher writes."""

from __future__ import annotations

import pytest
from psycopg.conninfo import make_conninfo

from pgherd_instance.postgres import sessions
from tests.pgherd_instance.jobs.upgrade.upgrades import TARGET, cluster, serves, upgrade
from tests.pgherd_instance.pods import Pods, wait
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server

pytestmark = pytest.mark.cluster

TABLES = "CREATE TABLE orders (id int); CREATE TABLE late (id int PRIMARY KEY)"
STATE = """
SELECT subname, subenabled, subskiplsn, srrelid::regclass, srsubstate
FROM pg_subscription AS s LEFT JOIN pg_subscription_rel ON srsubid = s.oid ORDER BY 1, 4
"""
POSITIONS = """
SELECT coalesce(subname, external_id), remote_lsn
FROM pg_replication_origin_status LEFT JOIN pg_subscription AS s ON external_id = 'pg_' || s.oid
WHERE subname IS DISTINCT FROM 'feed' ORDER BY 1
"""


@pytest.mark.parametrize("source", [16, pytest.param(17, marks=pytest.mark.long)])
def test_subscriptions_continue_with_their_tables_and_positions(pods: Pods, source: int) -> None:
    (pod,) = cluster(pods, f"subscriber{source}", 1, source)
    with running_server(17, {"wal_level": "logical"}) as server:
        login = make_conninfo(host=server.host, port=server.port, user="postgres", password=SUPERUSER_PASSWORD.reveal())
        with sessions.connect(login, "postgres") as publisher:
            publisher.execute(f"{TABLES}; INSERT INTO late VALUES (1)")
            publisher.execute("CREATE PUBLICATION feed FOR TABLE orders; CREATE PUBLICATION paused FOR TABLE late")
            pod.sql(TABLES, "INSERT INTO late VALUES (1)")
            pod.sql("SELECT pg_replication_origin_create('own')", "SELECT pg_replication_origin_advance('own', '1/2')")
            for name in ("feed", "paused"):
                pod.sql(f"CREATE SUBSCRIPTION {name} CONNECTION $${login}$$ PUBLICATION {name} WITH (disable_on_error)")
            wait("the copy fails", lambda: pod.sql("SELECT count(*) FROM pg_subscription WHERE subenabled") == "1", pod)
            complaint = upgrade(pod, 1)
            assert "the subscription paused of database postgres has not finished copying the table " in complaint
            assert 'ALTER SUBSCRIPTION "paused" ENABLE' in complaint
            pod.sql("TRUNCATE late", 'ALTER SUBSCRIPTION "paused" ENABLE')
            unfinished = "SELECT count(*) FROM pg_subscription_rel WHERE srsubstate <> 'r'"
            wait("the copies finish", lambda: pod.sql(unfinished) == "0", pod)

            publisher.execute("INSERT INTO orders SELECT generate_series(1, 3); INSERT INTO late VALUES (2)")
            counts = "SELECT (SELECT count(*) FROM orders), (SELECT count(*) FROM late)"
            wait("the rows arrive", lambda: pod.sql(counts) == "3|2", pod)
            pod.sql("ALTER SUBSCRIPTION paused DISABLE", "ALTER SUBSCRIPTION paused SKIP (lsn = 'F/0')")
            before = pod.sql(STATE, POSITIONS)
            assert upgrade(pod, 1) == ""
            publisher.execute("INSERT INTO orders SELECT generate_series(4, 6); INSERT INTO late VALUES (3)")
            wait("the new version serves", lambda: serves(pod, TARGET), pod)
            assert pod.sql(STATE, POSITIONS) == before
            pod.sql("ALTER SUBSCRIPTION paused SKIP (lsn = NONE)", "ALTER SUBSCRIPTION paused ENABLE")
            wait("each row arrives once", lambda: pod.sql(counts) == "6|3", pod)
            pod.end()
