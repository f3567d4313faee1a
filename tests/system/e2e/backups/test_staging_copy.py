"""The nightly copy of examples/staging.yaml: its command, with its account, beside an application."""

from __future__ import annotations

import psycopg
import pytest
import yaml

from tests.pgherd.api.scripts import ROOT
from tests.support.permissions.namespace_user import Person
from tests.support.permissions.rights import granted, used
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import ON_KUBERNETES, eventually, platform
from tests.system.e2e.migrations.shop import SHOP, SPEC

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.skipif(ON_KUBERNETES, reason="test_examples.py runs the CronJob itself"),
]
OPTIONS = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "kubernetes": {"enable_owner_references": True}}
ORDERS = "SELECT array_agg(id ORDER BY id) FROM orders"
REMOTE = """
CREATE ROLE reports LOGIN PASSWORD 'of-production'; CREATE EXTENSION postgres_fdw;
CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '{host}', dbname 'shop');
CREATE USER MAPPING FOR shop SERVER far OPTIONS (user 'shop', password '{password}');
CREATE FOREIGN TABLE remote (id int) SERVER far OPTIONS (table_name 'orders'); GRANT ALL ON remote TO shop;
CREATE SUBSCRIPTION feed CONNECTION 'host=/none password=of-production' PUBLICATION p WITH (connect = false)"""


@pytest.fixture
def place():
    with platform(OPTIONS) as made:
        made.operator.start()
        yield made


def acting_as(place, account, folder):
    accounts = f"{place.api.root()}/serviceaccounts"
    place.api.call("POST", accounts, account)
    token = place.api.call("POST", f"{accounts}/{account['metadata']['name']}/token", {"spec": {}})["status"]["token"]
    config = yaml.safe_load(place.kubeconfig.read_text())
    config["users"][0]["user"] = {"token": token}
    (folder / "kubeconfig").write_text(yaml.safe_dump(config))
    return Person(folder / "kubeconfig", place.api.namespace)


def secrets_of(cluster):
    listed = cluster.api.get(f"{cluster.core}/secrets?labelSelector=cluster-name={cluster.name}")["items"]
    return {one["metadata"]["uid"]: one["data"] for one in listed if "password" in one["data"]}


def check_isolation(copy, source):
    with pytest.raises(psycopg.Error, match="has no handler"):
        copy.ask("DELETE FROM remote RETURNING id", **SHOP)
    assert source.ask("TABLE remote", **SHOP) == 1
    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        psycopg.connect(host=copy.service_address(), user="reports", password="of-production", dbname="postgres")
    assert copy.ask("SELECT umoptions FROM pg_user_mapping", database="shop") == ["user=shop"]
    assert copy.ask("SELECT subconninfo FROM pg_subscription") == "host=/none"

    eventually(lambda: "foreign tables" in copy.condition("Isolated").get("message", ""), "the status has the cure")
    cure, passwords, *_ = copy.condition("Isolated")["message"].partition("as a superuser: ")[2].split("; ")
    assert "without their passwords" in passwords
    with copy.connect(database="shop") as session:
        session.execute(cure)
        session.execute(f"ALTER USER MAPPING FOR shop SERVER far OPTIONS (ADD password '{source.password('shop')}')")
    assert copy.ask("SELECT count(*) FROM remote", **SHOP) == 1


def test_a_refresh_replaces_the_data_and_keeps_the_logins(place, tmp_path):
    cron_job, account, role, _ = yaml.safe_load_all((ROOT / "examples/staging.yaml").read_text())
    command = cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["args"]
    job = acting_as(place, account, tmp_path)
    source = Cluster(place.api, "acid-shop").create(numberOfInstances=1, enableServerCertificate=True, **SPEC)
    copy = Cluster(place.api, "acid-staging")
    source.wait_settled(members=1)
    with source.connect(**SHOP) as session:
        session.execute("CREATE TABLE orders AS SELECT 1 AS id")
    with source.connect(database="shop") as session:
        session.execute(REMOTE.format(host=source.service_address(), password=source.password("shop")))
    eventually(lambda: source.condition("BackedUp").get("status") == "True", "there is a backup")

    job.run(*command)
    assert copy.ask("INSERT INTO orders VALUES (99) RETURNING id", **SHOP) == 99
    check_isolation(copy, source)
    secrets = secrets_of(copy)
    source.ask("INSERT INTO orders VALUES (2) RETURNING id", **SHOP)
    job.run(*command)
    assert copy.ask(ORDERS, **SHOP) == source.ask(ORDERS, **SHOP) == [1, 2]
    assert secrets_of(copy) == secrets
    with pytest.raises(psycopg.Error, match="has no handler"):
        copy.ask("TABLE remote", **SHOP)
    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        psycopg.connect(host=copy.service_address(), user="shop", password=source.password("shop"))

    swapped = job.run("clone", copy.name, "--as", source.name, "--refresh", code=1)
    assert "acid-shop is not a temporary clone" in swapped.err
    requests = used([place.home / "audit.log"], f"system:serviceaccount:{place.api.namespace}:shop-staging")
    # The log's reader omits the name of an object that an apply creates.
    assert requests.lacking(granted(role["rules"])) == ["create postgresqls.acid.zalan.do"]
    place.api.call("DELETE", copy.path)
    eventually(lambda: not secrets_of(copy), "a deletion takes the Secrets")
