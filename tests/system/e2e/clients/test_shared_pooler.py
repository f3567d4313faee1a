"""The cluster of ``pgherd create`` with many tenants behind its pooler, on the second day."""

from __future__ import annotations

import contextlib
import ipaddress
import shlex
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

import psycopg
import pytest
import yaml

from tests.support.kube.tenant_objects import database_request, requests_path, secret_keys, wait_for_reason
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually, platform
from tests.system.e2e.commands import pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-shared-pooler")]

NAME, TENANTS, CLIENTS = "acid-shared", 20, 35


@dataclass(frozen=True)
class Tenant:
    cluster: Cluster
    name: str
    uri: str

    def connect(self, service: str, timeout: int = 60) -> psycopg.Connection[Any]:
        address = self.cluster.service_address(service)
        return psycopg.connect(self.uri, hostaddr=address, connect_timeout=timeout, autocommit=True)

    def query(self, service: str, text: bytes = b"SELECT 1", timeout: int = 60) -> bool:
        with self.connect(service, timeout) as session:
            return session.execute(text).rowcount == 1


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    with platform() as made:
        made.operator.start()
        yield made


@pytest.fixture(scope="module")
def tenants(place: Platform) -> list[Tenant]:
    api, cluster = place.api, Cluster(place.api, NAME)
    manifest = yaml.safe_load(pgherd(place, "create", NAME, "--dry-run").stdout)
    manifest["spec"]["tenants"] = {"namespaces": ["*"], "maxPerNamespace": TENANTS, "connectionLimit": 50}
    manifest["spec"]["connectionPooler"]["mode"] = "transaction"
    api.call("POST", place.resources, manifest)
    cluster.wait_settled(members=3)
    names = [f"app{number}" for number in range(TENANTS)]
    for name in names:
        api.call("POST", requests_path(api), database_request(f"{api.namespace}/{name}", f"{api.namespace}/{NAME}"))
    for name in names:
        wait_for_reason(api, name)
    made = [Tenant(cluster, name, secret_keys(api, f"{name}-postgres")["uri"]) for name in names]
    eventually(lambda: made[0].query("-pooler"), "the pooler works")
    return made


@contextlib.contextmanager
def direct_logins(tenants: list[Tenant]) -> Iterator[None]:
    """Log in directly as one tenant after the other during the block. Raises the first error."""
    stop = threading.Event()

    def log_in() -> int:
        count = 0
        while not stop.wait(0.2):
            count += tenants[count % len(tenants)].query("")
        return count

    with ThreadPoolExecutor(1) as thread:
        logins = thread.submit(log_in)
        try:
            yield
        finally:
            stop.set()
        assert logins.result() > len(tenants)


def test_twenty_tenants_take_turns_with_bursts(tenants: list[Tenant]) -> None:
    cluster = tenants[0].cluster
    assert cluster.ask("SHOW max_connections") == "100"
    with direct_logins(tenants), ThreadPoolExecutor(CLIENTS) as threads:
        for tenant in tenants:
            clients = [threads.submit(tenant.query, "-pooler", b"SELECT pg_sleep(2)") for _ in range(CLIENTS)]
            assert all(client.result() for client in clients)
    assert "pooler can open" not in cluster.condition("ConfigurationValid")["message"]


def test_a_released_database_is_dropped_soon_after_a_pooled_query(tenants: list[Tenant]) -> None:
    tenant, cluster = tenants[-1], tenants[-1].cluster
    with tenant.connect("-pooler") as session:
        database = session.info.dbname
        session.execute("SELECT 1")
    cluster.api.call("DELETE", f"{requests_path(cluster.api)}/{tenant.name}")
    cluster.change(removal={"databases": "drop", "destroyDataOf": [database]})
    exists = f"SELECT count(*) FROM pg_database WHERE datname = '{database}'"
    eventually(lambda: cluster.ask(exists) == 0, "the database is dropped", 90)


def test_the_pooler_follows_a_service_that_is_created_again(tenants: list[Tenant]) -> None:
    cluster = tenants[0].cluster
    cluster.api.call("DELETE", f"{cluster.core}/services/{NAME}")
    eventually(lambda: cluster.api.find(f"{cluster.core}/services/{NAME}"), "the Service is created again")
    cluster.wait_routed()
    assert tenants[1].query("-pooler")


@pytest.mark.needs("folders")
def test_a_pooler_that_cannot_reach_the_primary_is_named_with_its_cure(place: Platform, tenants: list[Tenant]) -> None:
    """On localkube, a pod keeps the address that the Service had at its start."""
    cluster, api = tenants[0].cluster, place.api
    service = api.get(f"{cluster.core}/services/{NAME}")
    other = str(ipaddress.ip_address(service["spec"]["clusterIP"]) + 100)
    metadata = {key: service["metadata"].get(key) for key in ("name", "labels", "annotations", "ownerReferences")}
    place.operator.stop()
    api.call("DELETE", f"{cluster.core}/services/{NAME}")
    spec = {**service["spec"], "clusterIP": other, "clusterIPs": [other]}
    api.call("POST", f"{cluster.core}/services", {"metadata": metadata, "spec": spec})
    place.operator.start()

    eventually(lambda: cluster.condition("Degraded")["message"].count(f"{NAME}-pooler-") == 4, "both pods are named")
    assert cluster.condition("Degraded")["reason"] == "PoolersUnhealthy"
    assert tenants[0].query("")
    cure = cluster.condition("Degraded")["message"].partition("run: ")[2].partition(";")[0]
    kubectl, verb, kind, *pods, option, namespace = shlex.split(cure)
    assert (kubectl, verb, kind, option) == ("kubectl", "delete", "pod", "-n")
    for pod in pods:
        api.call("DELETE", f"/api/v1/namespaces/{namespace}/pods/{pod}")
    eventually(lambda: tenants[2].query("-pooler", timeout=3), "the pooler works")
    eventually(lambda: cluster.condition("Degraded")["status"] == "False", "all is healthy")
