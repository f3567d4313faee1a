"""Changes behind the operator's back are repaired or named, without any resync."""

from __future__ import annotations

from collections.abc import Callable

import psycopg
import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def wait_for(cluster: Cluster, status: str, *words: str) -> None:
    def is_said() -> bool:
        condition = cluster.condition("InSync")
        return condition.get("status") == status and all(word in condition["message"] for word in words)

    try:
        eventually(is_said, f"InSync is {status}, with {words}", 120)
    except AssertionError as error:
        raise AssertionError(f"{error}: {cluster.condition('InSync')}") from None


def test_differences_are_repaired_or_named(new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(
        enableConnectionPooler=True,
        connectionPooler={"numberOfInstances": 1},
        enableServerCertificate=True,
        patroni={"synchronous_mode": True},
    )
    cluster.wait_settled(members=2)
    wait_for(cluster, "True")
    (replica,), pooler = cluster.replicas(), cluster.service_address("-pooler")

    with cluster.connect() as on_primary, cluster.connect(cluster.pods()[replica]["status"]["podIP"]) as on_replica:
        on_primary.execute("ALTER ROLE foo_user PASSWORD 'other'; DROP SCHEMA pooler CASCADE")
        on_replica.execute("ALTER SYSTEM SET work_mem = '7MB'")
        wait_for(cluster, "False", f"{replica}: parameter work_mem", "ALTER SYSTEM RESET work_mem")
        eventually(lambda: cluster.ask("SELECT 1", pooler, user="foo_user"), "the Secret logs in through the pooler")
        on_replica.execute("ALTER SYSTEM RESET work_mem")

    ignored = {"log_statement": "ddl,mod", "stats_temp_directory": "/run", "geqo_effort": "99"}
    cluster.change(users={"zalando": []}, postgresql={"parameters": ignored}, clientCertificates={"foo_user": {}})
    wait_for(cluster, "False", "nosuperuser", *ignored)
    cluster.wait_settled(members=2)
    assert cluster.ask("SHOW log_statement") == "ddl"
    assert "log_statement" in cluster.condition("ConfigurationValid")["message"]
    assert cluster.condition("Stalled") == cluster.condition("Reconciling") == {}
    with pytest.raises(psycopg.OperationalError):
        cluster.connect(pooler, user="foo_user")

    cluster.change(users={"zalando": ["nosuperuser", "nocreatedb"]}, postgresql={"parameters": dict.fromkeys(ignored)})
    wait_for(cluster, "True")
