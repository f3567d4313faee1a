"""An import can be ended in each stage, and a server's databases leave it one by one."""

from __future__ import annotations

import base64
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests.pgherd_instance.jobs.transfer.servers import PASSWORD, Shop, managed, new_shop, run, traces
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually
from tests.support.servers.postgresql_server import Server
from tests.system.e2e.commands import at_its_question, command, pgherd
from tests.system.e2e.role_secrets import secret

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes")]


@dataclass(frozen=True)
class User:
    """Runs ``pgherd import`` for one cluster."""

    platform: Platform
    cluster: Cluster

    def __call__(self, *words: str) -> str:
        return command(self.platform, "import", self.cluster.name, *words)

    def refused(self, *words: str) -> str:
        end = pgherd(self.platform, "import", self.cluster.name, *words, "--yes")
        assert end.returncode != 0, end.stdout + end.stderr
        return " ".join((end.stdout + end.stderr).split())

    def start(self, *words: str) -> str:
        """Start an import, and accept its differences with the printed command."""
        said = self(*words)
        if accepting := re.search(r"to accept them: pgherd import .*? (--accept .*)", said):
            said += self(*accepting[1].split())
        assert "--switch" in said.rpartition("next:")[2]
        return said

    def deploy(self, name: str) -> None:
        """Create a Deployment without pods that reads the Secret of the same name."""
        container = {"name": "app", "image": "app", "envFrom": [{"secretRef": {"name": name}}]}
        template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}}
        spec = {"replicas": 0, "selector": {"matchLabels": {"app": name}}, "template": template}
        path = f"/apis/apps/v1/namespaces/{self.platform.api.namespace}/deployments"
        self.platform.api.call("POST", path, {"metadata": {"name": name}, "spec": spec})

    @property
    def section(self) -> Any:
        return self.cluster.resource["spec"].get("import")

    def stored(self, name: str, key: str) -> str:
        return base64.b64decode(self.platform.api.get(f"{self.cluster.core}/secrets/{name}")["data"][key]).decode()


@pytest.fixture
def user(shared: Platform, new_cluster: Callable[[], Cluster], monkeypatch: pytest.MonkeyPatch) -> User:
    monkeypatch.setenv("PGPASSWORD", PASSWORD)
    cluster = new_cluster()
    secret(cluster, "app", PASSWORD)
    cluster.create(numberOfInstances=1, users={"app": []}, databases={})
    cluster.wait_settled(members=1)
    return User(shared, cluster)


def test_databases_leave_a_server_one_by_one(user: User) -> None:
    cluster, app = user.cluster, f"{user.cluster.name}-app"
    here = Server(18, cluster.service_address(), 5432, Path())
    with managed(18, listen_addresses=user.platform.own_address) as service:
        photos, wiki = new_shop(service), new_shop(service)
        url = f"postgresql://master@{service.host}:{service.port}"
        keys = {"DB_HOSTNAME": service.host, "DB_PORT": str(service.port), "DB_DATABASE_NAME": wiki}
        user.platform.api.call("POST", f"{cluster.core}/secrets", {"metadata": {"name": app}, "stringData": keys})
        user.deploy(app)
        assert f"DB_HOSTNAME of Secret {app}" in user.refused("--from", f"{url}/{photos}", "--app-secret", app)
        assert re.search("way back.*wal_level", user.start("--from", f"{url}/{photos}"))
        assert "wal_level" in user.refused("--switch", "--way-back", "--address", "127.0.0.1:1")
        assert "wayBack" not in user.section
        user("--switch")

        stored = user.stored(f"{cluster.name}-import", "url")
        assert f"not started for the database {wiki}" in user.refused("--from", f"{url}/{wiki}")
        assert "cannot change" in user.refused("--database", wiki)
        assert user.stored(f"{cluster.name}-import", "url") == stored
        assert "pgherd export" in user.refused("--back")
        # The section stays, as after a confirmation in the manifest.
        cluster.change(**{"import": {"stage": "confirm", "maxRate": "1Mi"}})
        eventually(lambda: "pgherd.io/import-completed" in cluster.resource["metadata"]["annotations"], "it has ended")
        retired = traces(service, photos)

        assert "its current rows are elsewhere" in user.refused("--from", url, "-d", f"{photos}=again")
        user.start("--from", f"{url}/{wiki}", "--app-secret", f"{app}={wiki}")
        assert user.section.keys() <= {"secretName", "accepted"}
        with Shop(wiki, service, here) as client:
            client.progress()
            said = user("--switch")
            assert re.search(rf"Secret {app} leads to the target, about [\d.]+ s after", said)
            assert re.search(rf"deployment/{app} restarted and is available, about [\d.]+ s after", said)
            client.progress()
        assert user.stored(app, "DB_HOSTNAME").startswith(f"{cluster.name}.")
        run(service, wiki, "SET TRANSACTION READ WRITE; SELECT lo_from_bytea(7, 'stray')", "app")
        eventually(lambda: "large object 7" in user(), "the status names the write that has passed the fence")
        (stray,) = re.findall(r"--accept (\w+)", user.refused("--confirm"))
        assert "large object 7" in user("--confirm", "--accept", stray)
        client.assert_complete(here)
        assert traces(service, photos) == retired != traces(service, wiki)


def test_a_cancellation_does_not_confirm_a_switch_that_began_during_its_question(user: User) -> None:
    with managed(18, listen_addresses=user.platform.own_address) as service:
        shop = new_shop(service)
        user.start("--from", f"postgresql://master@{service.host}:{service.port}/{shop}")
        with at_its_question(user.platform, "import", user.cluster.name, "--cancel") as answer:
            user.cluster.change(**{"import": {"stage": "switch"}})
            eventually(lambda: "read-only" in traces(service, shop), "the switch has closed the source")
            said = answer()
        if "the switch was decided before the cancellation" in said:
            assert user.section is not None
            user("--confirm")
        else:
            assert traces(service, shop) == [], said


def test_an_import_can_always_be_ended(user: User) -> None:
    cluster, app = user.cluster, f"{user.cluster.name}-app"
    with managed(18, listen_addresses=user.platform.own_address) as service:
        shop = new_shop(service)
        url = f"postgresql://master@{service.host}:{service.port}/{shop}"
        user.start("--from", url)
        metadata = {"name": app, "labels": {"pgherd.io/redirect": cluster.name}}
        keys = {"HOST": f"{service.host}:{service.port}"}
        user.platform.api.call("POST", f"{cluster.core}/secrets", {"metadata": metadata, "stringData": keys})
        cluster.change(**{"import": {"stage": "switch"}})
        assert f"HOST of Secret {app} leads to the source, but its database is unknown" in user.refused()
        assert "--cancel" in user.refused("--back")
        assert "cancelled" in user("--cancel")
        assert traces(service, shop) == []

        run(service, "postgres", f"CREATE ROLE boss SUPERUSER LOGIN PASSWORD '{PASSWORD}'")
        run(service, shop, "CREATE FUNCTION one() RETURNS int RETURN 1; ALTER FUNCTION one OWNER TO boss")
        assert re.search(r"(?s)role boss.*to accept them: pgherd import .* --accept", user("--from", url))
        assert re.search(
            r"role boss.*to accept them: pgherd import .* (--accept \w+ )+--switch", user.refused("--switch")
        )
        assert user.section["stage"] == "follow"
        assert "accepted differences" in user.start()
        with managed(18, listen_addresses=user.platform.own_address) as other:
            new_shop(other)
            elsewhere = f"postgresql://master@{other.host}:{other.port}"
            assert "is another server" in user.refused("--from", elsewhere, "-d", shop)
    assert "--abandon" in user.refused("--cancel")
    assert "is being cleaned up" in user.refused("--from", url)
    assert "cancelled" in user("--abandon")
    assert cluster.ask(f"SELECT count(*) FROM pg_database WHERE datname = '{shop}'") == 0
    assert user.platform.api.find(f"{cluster.core}/secrets/{cluster.name}-import") is None
