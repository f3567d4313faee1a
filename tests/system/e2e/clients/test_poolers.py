"""Connection poolers as clients see them: all roles log in with their own passwords, and PgBouncer recovers."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import psycopg
import pytest

from tests.support.kube.api_client import url_host
from tests.support.platform.clusters import Cluster, example
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.pooled_clients import TRANSACTIONS, answer, login, no_client_notices_a_switchover

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-poolers")]

EXISTS = "SELECT to_regprocedure('pooler.user_lookup(text)') IS NOT NULL"


def test_poolers_accept_all_roles(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(**example("pooler"), connectionPooler=TRANSACTIONS)
    cluster.wait_settled(members=2)
    eventually(lambda: answer(cluster, "-pooler") == ("app_user", False), "the primary's pooler lets in")
    eventually(lambda: answer(cluster, "-pooler-repl") == ("app_user", True), "the replicas' pooler lets in")
    with pytest.raises(psycopg.OperationalError, match="authentication"):
        login(cluster, "-pooler", "wrong")

    # Drivers prepare a statement on one server connection and use it on another: PgBouncer 1.21 knows them.
    with login(cluster, "-pooler") as first, login(cluster, "-pooler") as second:
        for number in range(4):
            for session in (first, second):
                assert session.execute("SELECT %s::int", [number], prepare=True).fetchone() == (number,)

    # A database of the manifest that comes later has the poolers' function, too.
    cluster.change(databases={"app": "app_owner", "later": "app_owner"})
    eventually(lambda: cluster.ask("SELECT count(*) FROM pg_database WHERE datname = 'later'") == 1, "it is made")
    eventually(lambda: cluster.ask(EXISTS, database="later"), "the function is in later")

    pool_sizes_change_in_running_pods(cluster)

    # Clients of the primary's pooler wait between two transactions while another member takes over.
    no_client_notices_a_switchover(cluster)


def pool_sizes_change_in_running_pods(cluster: Cluster) -> None:
    def pods() -> dict[str, Any]:
        return {name: pod for name, pod in cluster.children("pods").items() if "pooler" in name}

    def reported(variable: str) -> list[str]:
        answers = (
            cluster.api.pool.request("GET", f"http://{url_host(pod['status'].get('podIP', ''))}:8008/settings").json()
            for _, pod in sorted(pods().items(), key=lambda item: "-pooler-repl-" in item[0])
        )
        return [answer[f"CONNECTION_POOLER_{variable}"] for answer in answers]

    eventually(lambda: reported("WRITABLE") == ["true", "true", "", ""], "only the primary's pooler needs writes")
    before = pods().keys()
    with login(cluster, "-pooler") as session:
        cluster.change(connectionPooler={"maxDBConnections": 24})
        eventually(lambda: reported("MAX_DB_CONN") == ["12"] * 4, "all pods have the new size")
        cluster.wait_settled()
        assert session.execute("SELECT 1").fetchone() == (1,)
    assert pods().keys() == before


def one_pod_on(node: dict) -> dict:
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node["metadata"]["name"]]}]}
    affinity = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    return {"numberOfInstances": 1, "nodeAffinity": affinity}


@pytest.mark.long
@pytest.mark.needs("processes")
@pytest.mark.disruptive
def test_a_pooler_that_died_is_named_until_it_is_back(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    """On Kubernetes, the pooler's kubelet stops. A member on that node would be named first."""
    nodes = shared.api.get("/api/v1/nodes")["items"]
    cluster = new_cluster().create(**example("pooler") | one_pod_on(nodes[0]), connectionPooler=one_pod_on(nodes[-1]))
    cluster.wait_settled(members=1)
    eventually(lambda: answer(cluster, "-pooler"), "the pooler lets in")
    label = f"connection-pooler%3D{cluster.name}-pooler"
    (pod,) = (one["metadata"]["name"] for one in shared.api.get(f"{cluster.core}/pods?labelSelector={label}")["items"])
    with shared.staying_dead(pod):
        shared.kill_pod(pod)
        # Why, only a kubelet can say, and on a real cluster it is gone, too.
        said = f"connection pooler {cluster.name}-pooler: 0 of 1 pods are ready"
        eventually(lambda: cluster.condition("Degraded").get("message", "").startswith(said), "the pooler is named")
        assert cluster.condition("Degraded")["reason"] == "PoolersUnhealthy"
        assert cluster.condition("Ready")["status"] == "True"
        assert answer(cluster, "-pooler") is None
    eventually(lambda: answer(cluster, "-pooler"), "the pooler lets in again")
    eventually(lambda: cluster.condition("Degraded")["status"] == "False", "all is healthy")
