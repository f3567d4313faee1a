"""Applications in other namespaces get their databases from a shared cluster."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import psycopg
import pytest

from tests.support.kube.argo_cd import assess
from tests.support.kube.operation_objects import ask
from tests.support.kube.tenant_objects import database_request, requests_path, secret_keys, wait_for_reason
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Api, ApiRefusal, Platform, eventually, platform
from tests.system.e2e.commands import command

pytestmark = pytest.mark.cluster

CONFIGURATION = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "kubernetes": {"enable_finalizers": True}}
TABLE = "CREATE TABLE IF NOT EXISTS notes (id uuid PRIMARY KEY DEFAULT gen_random_uuid())"
BEFORE_UPGRADE = {"version": "17", "parameters": {"wal_level": "logical"}}
SECRET = "main-postgres"


@dataclass
class Application:
    """A namespace with the object ``main``."""

    api: Api
    cluster: Cluster

    @property
    def database(self) -> str:
        return f"{self.api.namespace}_main"

    def manifest(self, **spec: Any) -> dict[str, Any]:
        cluster = f"{self.cluster.api.namespace}/{self.cluster.name}"
        return database_request(f"{self.api.namespace}/main", cluster, **spec)

    def apply(self, **spec: Any) -> Any:
        return self.api.apply(f"{requests_path(self.api)}/main", self.manifest(**spec))

    def connect(self, service: str = "", **other: Any) -> psycopg.Connection[Any]:
        uri, address = secret_keys(self.api, SECRET)["uri"], self.cluster.service_address(service)
        return psycopg.connect(uri, hostaddr=address, connect_timeout=10, autocommit=True, **other)

    def write(self) -> None:
        wait_for_reason(self.api, "main")
        with eventually(self.connect, "the tenant gets in") as session:
            session.execute(f"{TABLE}; INSERT INTO notes DEFAULT VALUES")

    def rows(self, service: str = "") -> set[Any]:
        with eventually(lambda: self.connect(service), "the tenant gets in") as session:
            return set(session.execute("TABLE notes"))


@contextlib.contextmanager
def applications(place: Platform, cluster: Cluster) -> Iterator[list[Application]]:
    """Create two namespaces, and start an operator that watches only them and the cluster's."""
    api = place.api
    names = [f"{name}-{api.namespace}" for name in ("wiki", "git")]
    place.operator.environment = {**place.operator.environment, "WATCHED_NAMESPACE": ",".join([api.namespace, *names])}
    try:
        for name in names:
            api.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        place.operator.start()
        yield [Application(replace(api, namespace=name), cluster) for name in names]
    finally:
        for name in names:
            with contextlib.suppress(ApiRefusal):
                api.call("DELETE", f"/api/v1/namespaces/{name}")


@pytest.fixture
def place() -> Iterator[Platform]:
    with platform(CONFIGURATION) as made:
        yield made


def states(cluster: Cluster) -> dict[str, str]:
    return {one["database"]: one["state"] for one in cluster.resource["status"].get("tenants", ())}


def delete_cluster(cluster: Cluster) -> None:
    cluster.api.call("DELETE", cluster.path)
    eventually(lambda: cluster.api.find(cluster.path) is None, "the cluster is deleted")
    eventually(lambda: not any(map(cluster.children, ("persistentvolumeclaims", "secrets"))), "its data is gone")


def test_an_object_follows_its_cluster_and_the_manifest_cannot_take_it(shared: Platform) -> None:
    cluster = Cluster(shared.api, "acid-shared")
    app = Application(shared.api, cluster)
    assert assess(app.apply())[0] == "Progressing"
    assert "does not exist" in assess(wait_for_reason(app.api, "main", "WaitingForCluster"))[1]
    cluster.create(numberOfInstances=1)
    try:
        wait_for_reason(app.api, "main", "NotAllowed")
        cluster.change(tenants={"namespaces": ["*"]})
        app.write()
        eventually(lambda: "also connect to foo;" in cluster.condition("ConfigurationValid")["message"], "a warning")

        cluster.change(users={app.database: ["superuser"]}, databases={app.database: "zalando"})
        eventually(lambda: "belong to PostgresDatabase" in cluster.condition("Progressing")["message"], "a refusal")
        app.api.call("DELETE", f"{app.api.root()}/secrets/{SECRET}")
        with eventually(app.connect, "the new Secret works") as session:
            assert session.info.parameter_status("is_superuser") == "off"
            session.execute("CREATE SCHEMA still_the_owner")
    finally:
        delete_cluster(cluster)
    wait_for_reason(app.api, "main", "WaitingForCluster")
    assert secret_keys(app.api, SECRET)
    app.api.call("DELETE", f"{requests_path(app.api)}/main")


@pytest.mark.long
def test_tenants_pass_a_handover_a_switchover_and_a_logical_upgrade(place: Platform, tmp_path: Path) -> None:
    cluster = Cluster(place.api, "acid-shared")
    with applications(place, cluster) as (wiki, git):
        cluster.create(
            postgresql=BEFORE_UPGRADE,
            users={"forge": []},
            databases={"forge": "forge"},
            removal={"roles": "disable", "databases": "disable"},
            tenants={"namespaces": ["*"], "assign": {"forge": f"{git.api.namespace}/main"}},
            connectionPooler={"numberOfInstances": 1},
            enableServerCertificate=True,
        )
        wiki.apply()
        git.apply()
        cluster.wait_settled(members=2)
        wait_for_reason(git.api, "main", "NameTaken")
        cluster.change(users=None, databases=None)
        cluster.wait_settled()
        wiki.write()
        git.write()
        assert "spec.removal" not in place.operator.log.read_text()
        written = [wiki.rows("-pooler"), git.rows("-pooler")]
        (tmp_path / "ca.crt").write_text(secret_keys(wiki.api, SECRET)["ca.crt"])

        with wiki.connect(sslmode="verify-full", sslrootcert=str(tmp_path / "ca.crt")) as blocker:
            blocker.execute("BEGIN; ALTER ROLE CURRENT_USER PASSWORD 'uncommitted'")
            wiki.api.merge(f"{wiki.api.root()}/secrets/{SECRET}", {"stringData": {"password": "new"}})
            wait_for_reason(wiki.api, "main", "Failed")
            assert cluster.settled()
            assert ask(cluster, "Switchover", "beside-a-lock")["phase"] == "Succeeded"
            blocker.close()
        cluster.wait_settled()
        wait_for_reason(wiki.api, "main")

        command(place, "upgrade", cluster.name, "--to", "18", "--strategy", "logical")
        cluster.wait_settled()
        for app in (wiki, git):
            app.apply(secretKeys={"URL": "uri"})
            wait_for_reason(app.api, "main")
        assert [wiki.rows("-pooler"), git.rows("-pooler")] == written
        assert states(cluster) == {wiki.database: "Served", "forge": "Served"}
