"""Patroni keeps a subscription waiting for as long as it keeps the gate closed."""

import json

import pytest

from tests.pgherd_instance.pods import Pods, wait
from tests.pgherd_instance.queries import rows
from tests.support.servers.spilo import CODES, running_spilo

pytestmark = [pytest.mark.cluster, pytest.mark.long]

PREPARED = {"max_prepared_transactions": "1"}
REFUSALS = "SELECT regexp_count(pg_read_file(pg_current_logfile('csvlog')), 'could not load library')"
SUBSCRIBE = """
CREATE SUBSCRIPTION numbers CONNECTION 'host={0.host} port={0.port} user=feed password=feed dbname=postgres'
PUBLICATION numbers WITH (create_slot = false, copy_data = false, disable_on_error)
"""


def test_a_subscription_waits_through_a_promotion_and_a_restart(pods: Pods) -> None:
    """The source subscribes to itself, without workers. A prepared transaction keeps the gate closed."""
    settings = PREPARED | {"wal_level": "logical", "max_logical_replication_workers": "0"}
    with running_spilo(18, old_locales=True, locale="C.utf8", settings=settings) as spilo:
        rows(spilo, "CREATE ROLE feed SUPERUSER LOGIN PASSWORD 'feed'")
        rows(spilo, "CREATE TABLE numbers (n int); CREATE PUBLICATION numbers FOR TABLE numbers")
        rows(spilo, "SELECT pg_create_logical_replication_slot('numbers', 'pgoutput')")
        rows(spilo, SUBSCRIBE.format(spilo))
        rows(spilo, CODES, "shop")
        rows(spilo, "BEGIN; INSERT INTO codes VALUES ('new'); PREPARE TRANSACTION 'open'", "shop")
        source = {"STANDBY_HOST": spilo.host, "STANDBY_PORT": str(spilo.port), "PGPASSWORD_STANDBY": "standby"}
        configuration = json.dumps({"bootstrap": {"dcs": {"postgresql": {"parameters": PREPARED}}}})
        pod = pods.make("subscriber-0", 18, SPILO_CONFIGURATION=configuration, **source)
        pod.start()
        wait("the standby leads", lambda: pod.patroni("standby-leader") and pod.is_streaming(), pod)
        pod.configure({"standby_cluster": None})
        wait("it is promoted", pod.is_primary, pod)
        rows(spilo, "INSERT INTO numbers VALUES (1)")
        assert pod.steer("POST", "/restart", {}, password=pod.api_password) == 200
        pod.end()
        pod.start()
        wait("it is promoted again", pod.is_primary, pod)
        earlier = int(pod.sql(REFUSALS))
        wait("another worker has tried", lambda: int(pod.sql(REFUSALS)) > earlier, pod)
        assert pod.sql("SELECT count(*) FROM numbers") == "0"
        pod.sql(r"\connect shop", "SET default_transaction_read_only = off", "COMMIT PREPARED 'open'")
        wait("the subscription continues", lambda: pod.sql("TABLE numbers") == "1", pod)
