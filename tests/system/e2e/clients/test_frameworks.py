"""Common frameworks connect with the keys that docs/drivers.md names, and Debezium works as docs/debezium.md says."""

from __future__ import annotations

import base64
import json
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.support.clients.framework_clients import with_java, with_node, with_pgx, with_python
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually
from tests.system.e2e.commands import command, pgherd

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.needs("folders"),
    pytest.mark.xdist_group("e2e-frameworks"),
]

DOCS = Path(__file__).resolve().parents[4] / "docs"
CLIENTS = {
    "psycopg": lambda: with_python("psycopg"),
    "Django": lambda: with_python("django"),
    "SQLAlchemy": lambda: with_python("sqlalchemy"),
    "node-pg": lambda: with_node("pg"),
    "Prisma": lambda: with_node("prisma"),
    "pgx": with_pgx,
    "Flyway": lambda: with_java("WithFlyway"),
}
INSERT = "INSERT INTO orders DEFAULT VALUES RETURNING id"
SPEC = {"numberOfInstances": 1, "connectionPooler": {"numberOfInstances": 1}, "databases": {"foo": "foo_user"}}


@pytest.fixture(scope="module")
def clusters(shared):
    """A cluster with self-signed certificates, and one with a CA."""
    plain = Cluster(shared.api, "acid-plain").create(**SPEC)
    verified = Cluster(shared.api, "acid-verified").create(**SPEC, enableServerCertificate=True)
    for cluster in (plain, verified):
        cluster.wait_settled(members=1)
    yield plain, verified
    for cluster in (plain, verified):
        shared.api.call("DELETE", cluster.path)


def secret(cluster: Cluster, name):
    return {
        key: base64.b64decode(text) for key, text in cluster.api.get(f"{cluster.core}/secrets/{name}")["data"].items()
    }


def keys(cluster: Cluster):
    return secret(cluster, f"foo-user.{cluster.name}.credentials.postgresql.acid.zalan.do")


def connect(client, uri, folder: Path, addresses):
    """Run the client where these names resolve, with ``folder`` as its mounted Secret."""
    (folder / "hosts").write_text("".join(f"{address} {name}\n" for name, address in addresses.items()))
    (folder / "V1__first.sql").write_text("CREATE TABLE first ();")
    inside = ["unshare", "-Urm", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(folder / "hosts")]
    arguments = [uri.decode().replace("/etc/pgherd", str(folder)), *([str(folder)] if client == "Flyway" else [])]
    return subprocess.run([*inside, *CLIENTS[client](), *arguments], capture_output=True, text=True, timeout=200)


def addresses(cluster: Cluster):
    hosts = keys(cluster)
    return {
        hosts["host"].decode(): cluster.service_address(),
        hosts["pooler-host"].decode(): cluster.service_address("-pooler"),
    }


@pytest.mark.parametrize("client", CLIENTS)
def test_a_framework_connects_with_its_keys(clusters, client, tmp_path):
    rows = [line for line in (DOCS / "drivers.md").read_text().splitlines() if line.startswith("|") and client in line]
    recommended, plain, verified = re.findall(r"`([\w-]*uri)`", "".join(rows))
    (tmp_path / "ca.crt").write_bytes(secret(clusters[1], "acid-verified-certificate")["ca.crt"])
    for cluster, name in ((clusters[0], plain), (clusters[1], verified), (clusters[1], recommended)):
        for prefix in ("", "pooler-"):
            done = connect(client, keys(cluster)[prefix + name], tmp_path, addresses(cluster))
            assert done.stdout.split()[-1:] == ["foo_user"], (prefix + name, done.stderr[-1500:])
    impostor = dict.fromkeys(addresses(clusters[1]), clusters[0].service_address())
    for name in (verified, recommended):
        refused = connect(client, keys(clusters[1])[name], tmp_path, impostor)
        assert re.search(r"certificate|PKIX", refused.stderr), refused.stderr[-1500:]


def test_the_command_line_leads_with_the_recommended_string(shared, clusters):
    plain, verified = (
        json.loads(pgherd(shared, "connect", one.name, "-U", "foo_user", "-d", "foo", "-o", "json").stdout)["strings"]
        for one in clusters
    )
    stored = {key: value.decode() for key, value in keys(clusters[1]).items()}
    assert next(iter(verified.values())) == stored["recommended-uri"].replace(f":{stored['password']}@", "@")
    assert "recommended-uri" not in plain


def test_frameworks_log_in_with_a_client_certificate(clusters, tmp_path):
    cluster = clusters[1]
    cluster.change(clientCertificates={"foo_user": {}})
    try:
        mounted = eventually(lambda: secret(cluster, f"foo-user.{cluster.name}.certificate"), "it is issued")
        for name, content in mounted.items():
            (tmp_path / name).write_bytes(content)
            (tmp_path / name).chmod(0o600)
        eventually(lambda: not connect("psycopg", mounted["uri"], tmp_path, addresses(cluster)).returncode, "it counts")
        for client, name in (("node-pg", "uri"), ("pgx", "uri"), ("Flyway", "jdbc-uri")):
            done = connect(client, mounted[name], tmp_path, addresses(cluster))
            assert done.stdout.split()[-1:] == ["foo_user"], (client, done.stderr[-1500:])
    finally:
        cluster.change(clientCertificates=None)


def test_debezium_misses_no_row_in_a_switchover_and_a_failover(shared, new_cluster, tmp_path):
    page = (DOCS / "debezium.md").read_text()
    spec, settings = (re.findall(rf"```{kind}\n(.*?)```", page, re.DOTALL)[0] for kind in ("yaml", "properties"))
    spec = yaml.safe_load(spec)["spec"]
    spec["patroni"]["synchronous_mode"] = True  # the default, except in the tests' manifests
    cluster = new_cluster().create(**spec)
    cluster.wait_settled(members=2)
    eventually(lambda: cluster.condition("ReplicationSlots").get("status") == "True", "the slot exists")
    engine = {
        "name": "test",
        "database.hostname": cluster.service_address(),
        "database.password": cluster.password("debezium"),
        "offset.storage.file.filename": tmp_path / "offsets",
        "retriable.restart.connector.wait.ms": 1000,
    }
    (tmp_path / "settings").write_text(settings + "".join(f"{key}={value}\n" for key, value in engine.items()))

    def seen():
        changes = [json.loads(line)["payload"] for line in (tmp_path / "changes").read_text().split("\n")[:-1]]
        return {change["after"]["id"] for change in changes if change.get("after")}

    def insert():
        number = eventually(lambda: cluster.ask(INSERT, database="shop", user="shop"), "a row is written")
        eventually(lambda: number in seen(), f"Debezium has row {number}")

    with (tmp_path / "changes").open("w") as changes:
        connector = subprocess.Popen([*with_java("WithDebezium"), str(tmp_path / "settings")], stdout=changes)
    try:
        insert()
        command(shared, "switchover", cluster.name)
        insert()
        cluster.wait_healthy()
        primary = cluster.primary()
        shared.kill_pod(primary)
        eventually(lambda: cluster.primary() not in ("", primary), "the other member is promoted")
        insert()
        assert seen() == set(cluster.ask("SELECT array_agg(id) FROM orders", database="shop"))
    finally:
        connector.kill()
        connector.wait()
