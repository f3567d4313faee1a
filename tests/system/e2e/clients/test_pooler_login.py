"""The pooler's own login changes or fails, while applications log in through the pooler."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from pgherd.desired.databases.secrets import encoded
from tests.support.kube.operation_objects import ask
from tests.support.platform.clusters import Cluster, example
from tests.support.platform.platforms import eventually
from tests.system.e2e.pooled_clients import answer, login

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-pooler-login")]

SMALL = {"numberOfInstances": 1, "enableReplicaConnectionPooler": False, "connectionPooler": {"numberOfInstances": 1}}
END_LOOKUPS = "SELECT count(pg_terminate_backend(pid, 10000)) FROM pg_stat_activity WHERE usename LIKE 'pooler%'"


def pods(cluster: Cluster) -> set[str]:
    return {name for name in cluster.children("pods") if "-pooler-" in name}


def replaced(cluster: Cluster, previous: set[str]) -> bool:
    return len(now := pods(cluster)) == 1 and now.isdisjoint(previous)


def secret_path(cluster: Cluster) -> str:
    return f"{cluster.core}/secrets/pooler.{cluster.name}.credentials.postgresql.acid.zalan.do"


def started(new_cluster: Callable[[], Cluster], **spec: Any) -> Cluster:
    cluster = new_cluster().create(**example("pooler") | SMALL | spec)
    cluster.wait_settled(members=1)
    eventually(lambda: answer(cluster, "-pooler"), "the pooler lets in")
    return cluster


def test_the_pooler_follows_its_secret(new_cluster: Callable[[], Cluster]) -> None:
    cluster = started(new_cluster, usersWithSecretRotation=["pooler"])
    edit = {"data": {"password": encoded("chosen by the user")}}
    for change in (lambda path: cluster.api.merge(path, edit), lambda path: cluster.api.call("DELETE", path)):
        previous = pods(cluster)
        change(secret_path(cluster))
        eventually(lambda previous=previous: replaced(cluster, previous), "the pod is replaced", 90)
        cluster.ask(END_LOOKUPS)
        eventually(lambda: answer(cluster, "-pooler"), "the pooler has the new password", 30)
        cluster.wait_settled()

    no_login_fails_in_a_rotation(cluster)


def no_login_fails_in_a_rotation(cluster: Cluster) -> None:
    """Each login needs a new connection for its lookup, as after a failover."""
    previous = pods(cluster)
    assert ask(cluster, "Rotate", "new-login", role="pooler")["phase"] == "Succeeded"
    logins = 0
    while logins < 3 or not replaced(cluster, previous):
        cluster.ask(END_LOOKUPS)
        with login(cluster, "-pooler", timeout=60) as session:
            session.execute("SELECT pg_sleep(0.5)")
        logins += 1
        assert logins < 300, "the pod is not replaced"


def test_a_pgbouncer_that_cannot_connect_is_named_until_its_parameter_is_removed(
    new_cluster: Callable[[], Cluster],
) -> None:
    pooler = {"numberOfInstances": 1, "parameters": {"server_connect_timeout": "0.00001"}}
    cluster = new_cluster().create(**example("pooler") | SMALL | {"connectionPooler": pooler})
    eventually(lambda: "through PgBouncer" in cluster.condition("Degraded").get("message", ""), "the pod is named")
    (pod,), degraded = pods(cluster), cluster.condition("Degraded")
    assert degraded["reason"] == "PoolersUnhealthy"
    assert f"cannot reach the primary from {pod};" in degraded["message"]
    assert "spec.connectionPooler.parameters" in degraded["message"]

    cluster.change(connectionPooler={"parameters": None})
    eventually(lambda: cluster.condition("Degraded")["status"] == "False", "all is healthy")
    eventually(lambda: answer(cluster, "-pooler"), "the pooler lets in")
