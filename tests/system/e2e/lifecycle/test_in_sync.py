"""Changes behind the operator's back are repaired or named, without any resync."""

from __future__ import annotations

import signal
from collections.abc import Callable

import psycopg
import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually, signal_all
from tests.system.e2e.commands import done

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
    with cluster.connect() as on_primary:
        on_primary.execute("ALTER ROLE zalando CREATEROLE")
    cluster.change(users={"zalando": []}, postgresql={"parameters": ignored}, clientCertificates={"foo_user": {}})
    wait_for(cluster, "False", "add nocreaterole to spec.users.zalando", *ignored)
    cluster.wait_settled(members=2)
    assert cluster.ask("SHOW log_statement") == "ddl"
    assert "log_statement" in cluster.condition("ConfigurationValid")["message"]
    assert cluster.condition("Stalled") == cluster.condition("Reconciling") == {}
    with pytest.raises(psycopg.OperationalError):
        cluster.connect(pooler, user="foo_user")

    cluster.change(users={"zalando": ["nocreaterole"]}, postgresql={"parameters": dict.fromkeys(ignored)})
    wait_for(cluster, "True")


def test_evidence_outlasts_the_operator_but_not_a_member(machine: Platform, pair: Cluster) -> None:
    pair.wait_for_evidence()
    wait_for(pair, "True")
    with pair.connect() as session:
        session.execute("COPY (VALUES ('host all all all reject')) TO PROGRAM 'cat >> pg_hba.conf'")
    wait_for(pair, "False", "pg_hba.conf was edited", "patronictl reload $SCOPE")

    written = pair.resource["metadata"]["resourceVersion"]
    machine.configure()
    machine.wait_idle()
    assert pair.resource["metadata"]["resourceVersion"] == written

    done(machine, "psql", pair.name, "-c", r"\! patronictl reload $SCOPE --force")
    wait_for(pair, "True")

    (replica,) = pair.replicas()
    patroni = [pid for pid, line in machine.pids(replica).items() if "pgherd_instance.patroni" in line]
    assert patroni
    signal_all(patroni, signal.SIGSTOP)
    try:
        wait_for(pair, "Unknown", replica)
    finally:
        signal_all(patroni, signal.SIGCONT)
    wait_for(pair, "True")
