"""PgBouncer as a sidecar: all roles can log in, and clients stay served while it moves there or back."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from datetime import UTC, datetime

import psycopg
import pytest

from pgherd_pooler.configuration import LONGEST_WAIT
from tests.support.platform.clusters import Cluster, example
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.pooled_clients import TRANSACTIONS, Client, answer, login, no_client_notices_a_switchover

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-pooler-sidecars")]


def containers(cluster: Cluster) -> list[list[str]]:
    """Return the containers of each member."""
    return [[container["name"] for container in pod["spec"]["containers"]] for pod in cluster.pods().values()]


@pytest.mark.long
def test_clients_of_a_sidecar_wait_for_a_switchover(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(**example("pooler"), connectionPooler={"sidecar": True, **TRANSACTIONS})
    cluster.wait_settled(members=2)
    eventually(lambda: answer(cluster, "-pooler") == ("app_user", False), "the primary's pooler lets in")
    eventually(lambda: answer(cluster, "-pooler-repl") == ("app_user", True), "the replicas' pooler lets in")
    assert containers(cluster) == [["postgres", "connection-pooler", "connection-pooler-repl"]] * 2
    assert not cluster.children("deployments", "apps/v1")
    place = ["--kubeconfig", str(shared.kubeconfig), "-n", shared.api.namespace]
    status = [sys.executable, "-m", "pgherd.cli", *place, "status", cluster.name]
    assert "beside PostgreSQL" in subprocess.run(status, capture_output=True, text=True, check=True).stdout

    no_client_notices_a_switchover(cluster)


class Visitor(Client):
    """A client that reconnects for each transaction. It waits for as long as the pooler holds its login."""

    def _run(self) -> None:
        while not self._stop.wait(0.02):
            try:
                with login(self._cluster, "-pooler", timeout=LONGEST_WAIT) as session:
                    session.execute("SELECT pg_current_xact_id()")
                self.done += 1
            except psycopg.Error as error:
                self.errors.append(f"{datetime.now(UTC):%T.%f} {error}")


@pytest.mark.long
def test_clients_keep_their_way_when_pgbouncer_moves(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(**example("pooler") | {"enableReplicaConnectionPooler": False})
    cluster.wait_settled(members=2)
    eventually(lambda: answer(cluster, "-pooler"), "the pooler lets in")
    with Visitor(cluster) as visitor:
        cluster.change(connectionPooler={"sidecar": True})
        eventually(lambda: not cluster.children("deployments", "apps/v1"), "its own pods have gone")
        cluster.wait_settled(members=2)
        assert containers(cluster) == [["postgres", "connection-pooler"]] * 2
        visitor.progress()

        cluster.change(connectionPooler={"sidecar": False})
        eventually(lambda: containers(cluster) == [["postgres"]] * 2, "it has left the database pods")
        cluster.wait_settled(members=2)
        visitor.progress()
    # When the Service's target changes, localkube cuts existing connections. Kubernetes does not.
    assert len(visitor.errors) <= 2, "\n".join(visitor.errors)
