"""Additional Services, the pooler's settings and client certificates, with real clients."""

from __future__ import annotations

import base64

import psycopg
import pytest

from pgjobs.keys import RENEW_AFTER
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually
from tests.system.e2e.commands import command

pytestmark = [pytest.mark.cluster, pytest.mark.long]

IN_RECOVERY = "SELECT pg_is_in_recovery()"


def test_additional_services_follow_a_switchover(shared, new_cluster):
    services = [
        {"name": "outside", "type": "NodePort"},
        {"name": "reads", "target": "replicas"},
        {"name": "pooled", "target": "pooler"},
    ]
    cluster = new_cluster().create(enableConnectionPooler=True, additionalServices=services)
    cluster.wait_settled(members=2)
    command(shared, "switchover", cluster.name)
    for name, is_replica in (("outside", False), ("reads", True), ("pooled", False)):
        address = cluster.service_address(f"-{name}")
        eventually(lambda at=address, role=is_replica: cluster.ask(IN_RECOVERY, at, user="foo_user") is role, name)

    foreign = {"metadata": {"name": f"{cluster.name}-theirs"}, "spec": {"ports": [{"port": 80}]}}
    foreign = shared.api.call("POST", f"{cluster.core}/services", foreign)
    cluster.change(additionalServices=[{"name": "theirs"}, services[1]])
    eventually(lambda: "theirs" in cluster.condition("Degraded").get("message", ""), "the status names the conflict")
    assert shared.api.get(f"{cluster.core}/services/{cluster.name}-theirs")["spec"] == foreign["spec"]
    assert {name.removeprefix(cluster.name) for name in cluster.children("services")} & {
        f"-{one['name']}" for one in services
    } == {"-reads"}


def test_pgbouncer_judges_its_parameters_while_the_old_pods_serve(new_cluster):
    """The timeout also limits the wait for a new server connection, which can take seconds on a busy machine."""
    section = {"numberOfInstances": 1, "parameters": {"query_timeout": "10"}, "podLabels": {"tier": "pooler"}}
    cluster = new_cluster().create(numberOfInstances=1, connectionPooler=section)
    cluster.wait_settled(members=1)
    address = cluster.service_address("-pooler")
    eventually(lambda: cluster.ask("SELECT 1", address, user="foo_user"), "the pooler serves")
    with pytest.raises(psycopg.Error, match="query timeout"):
        cluster.ask("SELECT pg_sleep(60)", address, user="foo_user")
    assert [pod["metadata"]["labels"].get("tier") for pod in cluster.children("pods").values()].count("pooler") == 1
    assert cluster.condition("ConfigurationValid")["reason"] == "Valid"

    cluster.change(connectionPooler={"parameters": {"query_timout": "1"}})
    eventually(lambda: "query_timout" in cluster.condition("Degraded").get("message", ""), "the status has the reason")
    assert cluster.ask("SELECT 1", address, user="foo_user") == 1
    cluster.change(connectionPooler={"parameters": None})
    cluster.wait_settled(members=1)


def test_a_role_logs_in_only_with_its_certificate(shared, new_cluster, tmp_path):
    roles = {"foo_user": {"required": False}}
    cluster: Cluster = new_cluster().create(numberOfInstances=1, enableServerCertificate=True, clientCertificates=roles)
    cluster.wait_settled(members=1)
    path, pods = f"{cluster.core}/secrets/foo-user.{cluster.name}.certificate", cluster.uids()

    def serial(user="foo_user"):
        """Mount the Secret and log in with its URI."""
        for key, value in shared.api.get(path)["data"].items():
            (tmp_path / key).write_bytes(base64.b64decode(value))
            (tmp_path / key).chmod(0o600)
        uri = (tmp_path / "uri").read_text().replace("/etc/pgherd", str(tmp_path))
        with psycopg.connect(uri, hostaddr=cluster.service_address(), user=user) as session:
            return session.execute("SELECT client_serial FROM pg_stat_ssl WHERE pid = pg_backend_pid()").fetchone()

    assert cluster.ask("SELECT 1", user="foo_user") == 1
    cluster.change(clientCertificates={"foo_user": {"required": True}})
    first = eventually(serial, "the certificate is enough")
    with pytest.raises(psycopg.OperationalError, match="requires a valid client certificate"):
        cluster.connect(user="foo_user")
    with pytest.raises(psycopg.OperationalError, match="no password supplied"):
        serial("zalando")

    shared.api.merge(path, {"metadata": {"annotations": {RENEW_AFTER: "2026-01-01T00:00:00Z"}}})
    eventually(lambda: serial() != first, "it is renewed")
    assert cluster.condition("ConfigurationValid")["reason"] == "Valid"

    cluster.change(clientCertificates=None)
    eventually(lambda: cluster.ask("SELECT 1", user="foo_user"), "the password works again")
    eventually(lambda: shared.api.find(path) is None, "the Secret is deleted")
    assert cluster.uids() == pods
