"""Applications in other namespaces get their databases from a shared cluster."""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import psycopg
import pytest

from tests.support.kube.argo_cd import assess
from tests.support.kube.operation_objects import ask
from tests.support.kube.tenant_objects import database_request, requests_path, secret_keys, wait_for_reason
from tests.support.permissions.namespace_user import people
from tests.support.permissions.operator_account import helm
from tests.support.platform.clusters import Cluster
from tests.support.platform.kubernetes_platform import image
from tests.support.platform.platforms import Api, ApiRefusal, Platform, eventually, platform
from tests.system.e2e.commands import command, done

pytestmark = pytest.mark.cluster

CONFIGURATION = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "kubernetes": {"enable_finalizers": True}}
TABLE = "CREATE TABLE IF NOT EXISTS notes (id uuid PRIMARY KEY DEFAULT gen_random_uuid())"
MIGRATE, WRITE = (f'psql "$DATABASE_URL" -c "{text}"' for text in (TABLE, "INSERT INTO notes DEFAULT VALUES"))
BEFORE_UPGRADE = {"version": "17", "parameters": {"wal_level": "logical"}}
OLDER_TARGET = [{"name": "PGHERD_ALLOW_OLDER_SERVER", "value": "18.6"}]
"""An image can have 17.12 beside 18.6. Only a logical upgrade connects them, as ``docs/upgrades.md`` describes."""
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
        cluster.wait_settled(members=1)
        with cluster.connect() as session:
            session.execute("GRANT CONNECT ON DATABASE foo TO PUBLIC")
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
            env=OLDER_TARGET,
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
        assert not re.search("NOLOGIN|spec.removal", place.operator.log.read_text())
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


@pytest.mark.long
@pytest.mark.needs("folders")
def test_an_object_finds_its_data_after_an_upgrade_in_place(place: Platform) -> None:
    cluster = Cluster(place.api, "acid-shared")
    with applications(place, cluster) as (wiki, _):
        cluster.create(numberOfInstances=1, postgresql={"version": "17"}, tenants={"namespaces": ["*"]})
        wiki.apply()
        wiki.write()
        written = wiki.rows()
        wiki.api.call("DELETE", f"{requests_path(wiki.api)}/main")
        command(place, "upgrade", cluster.name, "--to", "18")
        wiki.apply()
        wait_for_reason(wiki.api, "main")
        assert wiki.rows() == written


@dataclass
class Release:
    """A chart with the object and a pod that keeps writing, installed by a user with the role ``edit``."""

    app: Application
    kubeconfig: Path

    def install(self) -> None:
        chart, labels = self.kubeconfig.parent / "chart", {"app": "writer"}
        url = {"name": "DATABASE_URL", "valueFrom": {"secretKeyRef": {"name": SECRET, "key": "libpq-uri"}}}
        container = {"image": image("postgres"), "imagePullPolicy": "IfNotPresent", "env": [url]}
        pod = {
            "initContainers": [{**container, "name": "first", "command": ["sh", "-c", MIGRATE]}],
            "containers": [{**container, "name": "app", "command": ["sh", "-c", f"while sleep 3; do {WRITE}; done"]}],
            "terminationGracePeriodSeconds": 1,
        }
        spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
        deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "app"}, "spec": spec}
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        (chart / "Chart.yaml").write_text("apiVersion: v2\nname: app\nversion: 1.0.0\n")
        (chart / "templates/deployment.yaml").write_text(json.dumps(deployment))
        (chart / "templates/database.yaml").write_text(json.dumps(self.app.manifest(extensions=["pg_trgm"])))
        self.helm("install", "app", str(chart))

    def helm(self, *words: str) -> None:
        place = [f"--kubeconfig={self.kubeconfig}", f"--namespace={self.app.api.namespace}"]
        environment = {**os.environ, "HELM_CACHE_HOME": str(self.kubeconfig.parent)}
        subprocess.run([str(helm()), *words, "--wait", "--timeout=3m", *place], env=environment, check=True)


def more_rows(app: Application, before: set[Any]) -> set[Any]:
    """Require that no row is lost, and that the application's pod writes."""
    assert assess(wait_for_reason(app.api, "main"))[0] == "Healthy"
    kept = app.rows()
    assert kept >= before
    eventually(lambda: app.rows() > kept, f"the pod in {app.api.namespace} writes")
    return app.rows()


@pytest.mark.long
@pytest.mark.needs("nodes", "processes")
def test_two_editors_keep_their_data_through_reinstallation_upgrade_and_loss(place: Platform, tmp_path: Path) -> None:
    cluster = Cluster(place.api, "acid-shared")
    with applications(place, cluster) as apps, contextlib.ExitStack() as roles:
        consent = {"namespaces": [app.api.namespace for app in apps], "extensions": ["pg_trgm"]}
        spec = {"numberOfInstances": 1, "backup": {"recover": True}, "tenants": consent, "env": OLDER_TARGET}
        cluster.create(**spec, postgresql=BEFORE_UPGRADE)
        releases = []
        for app in apps:
            (folder := tmp_path / app.api.namespace).mkdir()
            editor = roles.enter_context(people(app.api, place.kubeconfig, folder, aggregates=True)).user
            releases.append(Release(app, editor.kubeconfig))
        cluster.wait_settled(members=1)
        for release in releases:
            release.install()
        rows = [more_rows(app, set()) for app in apps]
        for app, other in (apps, reversed(apps)):
            with pytest.raises(psycopg.OperationalError, match="permission denied for database"):
                app.connect(dbname=other.database)

        for release in releases:
            release.helm("uninstall", "app")
        eventually(lambda: states(cluster) == {app.database: "Released" for app in apps}, "both are released")
        assert "its object was deleted" in done(place, "status", cluster.name)
        for app in apps:
            eventually(lambda api=app.api: not api.find(f"{api.root()}/secrets/{SECRET}"), "the Secret is deleted")
        for release in releases:
            release.install()
        rows = list(map(more_rows, apps, rows))

        command(place, "upgrade", cluster.name, "--to", "18", "--strategy", "logical")
        cluster.wait_settled(members=1)
        assert cluster.ask("SHOW server_version").startswith("18")
        rows = list(map(more_rows, apps, rows))

        command(place, "backup", cluster.name)
        place.kill_pod(f"{cluster.name}-0")
        delete_cluster(cluster)
        for app in apps:
            wait_for_reason(app.api, "main", "WaitingForCluster")
        cluster.create(**spec, postgresql={**BEFORE_UPGRADE, "version": "18"}).wait_settled(members=1)
        assert all(map(more_rows, apps, rows))

        place.operator.stop()
        namespace = f"/api/v1/namespaces/{apps[0].api.namespace}"
        place.api.call("DELETE", namespace)
        eventually(lambda: place.api.find(namespace) is None, "the namespace is deleted without the operator")
        assert cluster.ask("SELECT count(*) FROM notes", database=apps[0].database) > len(rows[0])
