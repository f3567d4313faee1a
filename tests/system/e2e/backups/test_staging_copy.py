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


def test_a_refresh_replaces_the_data_and_keeps_the_logins(place, tmp_path):
    cron_job, account, role, _ = yaml.safe_load_all((ROOT / "examples/staging.yaml").read_text())
    command = cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["args"]
    job = acting_as(place, account, tmp_path)
    source = Cluster(place.api, "acid-shop").create(numberOfInstances=1, enableServerCertificate=True, **SPEC)
    copy = Cluster(place.api, "acid-staging")
    source.wait_settled(members=1)
    with source.connect(**SHOP) as session:
        session.execute("CREATE TABLE orders AS SELECT 1 AS id")
    eventually(lambda: source.condition("BackedUp").get("status") == "True", "there is a backup")

    job.run(*command)
    assert copy.ask("INSERT INTO orders VALUES (99) RETURNING id", **SHOP) == 99
    secrets = secrets_of(copy)
    source.ask("INSERT INTO orders VALUES (2) RETURNING id", **SHOP)
    job.run(*command)
    assert copy.ask(ORDERS, **SHOP) == source.ask(ORDERS, **SHOP) == [1, 2]
    assert secrets_of(copy) == secrets
    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        psycopg.connect(host=copy.service_address(), user="shop", password=source.password("shop"))

    swapped = job.run("clone", copy.name, "--as", source.name, "--refresh", code=1)
    assert "acid-shop is not a temporary clone" in swapped.err
    requests = used([place.home / "audit.log"], f"system:serviceaccount:{place.api.namespace}:shop-staging")
    # The log's reader omits the name of an object that an apply creates.
    assert requests.lacking(granted(role["rules"])) == ["create postgresqls.acid.zalan.do"]
    place.api.call("DELETE", copy.path)
    eventually(lambda: not secrets_of(copy), "a deletion takes the Secrets")
