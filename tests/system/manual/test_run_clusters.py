"""The pages on running clusters and the operator, except those on changes."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime, timedelta

import psycopg
import pytest
import urllib3

from tests.pgherd.api.scripts import program
from tests.support.kube.api_client import eventually
from tests.support.kube.tenant_objects import database_request
from tests.system.manual.reader import MARKS, reading
from tests.system.manual.shop import (
    BUCKET,
    COUNT,
    ONE_MEMBER,
    PLAIN,
    bucket,
    has_backup,
    orders,
)

pytestmark = MARKS


def test_wal_volume() -> None:
    with reading("wal-volume.md") as reader:
        where = 'kubectl exec acid-shop-0 -- sh -c \'realpath "$(psql -Atc "SHOW data_directory")/pg_wal"\''
        reader.replacements |= ONE_MEMBER
        reader.run("kind: postgresql")
        reader.sql(orders(3), database="postgres")
        reader.run("walVolume-")
        assert "pgwal" not in reader.shell(where)
        reader.run("walVolume.size")
        assert "pgwal" in reader.shell(where)
        assert reader.sql(COUNT, database="postgres") == 3


def test_tuning() -> None:
    with reading("tuning.md") as reader:
        reader.create(**PLAIN, resources={"limits": {"memory": "4Gi", "cpu": "2"}})
        assert "effective_cache_size" in reader.run("pgherd status")
        reader.wait_for_sql("SHOW work_mem", "8MB")
        reader.run("work_mem: 16MB")
        reader.wait_for_sql("SHOW work_mem", "16MB")


def test_gitops() -> None:
    with reading("gitops.md") as reader:
        reader.shell.add_programs(program("helm").parent)
        reader.write("shop/Chart.yaml", "{apiVersion: v2, name: shop, version: 1.0.0}")
        reader.write("shop/templates/database.yaml", reader.manifest(**PLAIN))
        reader.run("helm upgrade", wait=False)
        assert reader.cluster().ask("SELECT true", database="shop")

        reader.copy("charts/pgherd/gitops/argocd-cm.yaml")
        reader.shell("kubectl create namespace argocd && kubectl -n argocd create configmap argocd-cm")
        reader.run("argocd-cm")
        assert "health.acid.zalan.do_postgresql" in reader.shell("kubectl -n argocd get configmap argocd-cm -o yaml")


def test_tenants() -> None:
    with reading("tenants.md") as reader:
        reader.turn_to("acid-shared")
        reader.shell("kubectl create namespace wiki && kubectl create namespace git")
        reader.run("get postgresdatabases")
        reader.sql(orders(3), database="wiki_main")
        reader.run("delete postgresdatabase")
        reader.wait_for_status("Released")
        assert reader.sql(COUNT, database="wiki_main") == 3
        reader.run("destroyDataOf")
        reader.wait_for_sql("SELECT to_regrole('wiki_main') IS NULL", database="postgres")

        reader.run("assign:")
        reader.write("git.json", json.dumps(database_request("git/main", "default/acid-shared")))
        assert "main created" in reader.shell("pgherd apply -f git.json")
        reader.wait_for_sql("SELECT current_database()", "forge", database="forge")


def test_branches() -> None:
    with reading("branches.md") as reader:
        reader.shell("kubectl create namespace ci")
        reader.create(users={"shop": []}, databases={"shop": "shop"})
        customers = """
            CREATE TABLE customers (id int PRIMARY KEY, email text, name text, notes text);
            CREATE TABLE orders (id int PRIMARY KEY, customer_id int REFERENCES customers, total int);
            INSERT INTO customers VALUES (1, 'ann@mail.test', 'Ann Smith', 'called twice');
        """
        reader.sql(customers, user="shop")
        assert "ann@" not in reader.run("FROM customers")
        reader.run("delete postgresdatabase")
        reader.wait_for_sql("SELECT to_regrole('ci_pr-412') IS NULL", cluster="acid-preview", database="postgres")
        reader.run("refresh-templates")
        reader.run("pgherd wait")
        assert reader.cluster("acid-preview").resource["status"]["templates"][0]["request"]


def test_access() -> None:
    with reading("access.md") as reader:
        shop = reader.cluster()
        reader.turn_to("acid-shop", users={"app": [], "steward": ["superuser", "createdb"]})
        reader.run("SELECT body FROM notes")
        reader.sql(orders(3), user="shop_owner_user")
        assert {"reports", "shop_reader_user"} <= set(reader.run("SELECT rolname").split())

        assert shop.password("reports") in reader.shell("pgherd password acid-shop -U reports")

        previous = shop.password("app")
        reader.run("pgherd rotate")
        assert shop.password("app") != previous
        assert reader.sql("SELECT user", user="app") == "app"

        reader.replacements["10.0.0.0/8"] = "127.0.0.0/8"
        reader.run("pg_hba:")
        reader.wait_for_sql("SELECT bool_or(netmask = '255.0.0.0') FROM pg_hba_file_rules")
        rules = shop.resource["spec"]["patroni"]["pg_hba"]
        reader.change(patroni={"pg_hba": [rules[0], "host all all 10.0.0.5 md5", *rules[1:]]})
        reader.compare_status("invalid IP mask")
        reader.change(patroni={"pg_hba": rules})

        reader.change(users={"steward": []})
        reader.wait_for_sql("SELECT NOT (rolsuper OR rolcreatedb) FROM pg_roles WHERE rolname = 'steward'")
        reader.run("kind: PostgresTeam")
        reader.wait_for_sql("SELECT count(*) FROM pg_roles WHERE rolname IN ('ann', 'bob')", 2)
        reader.run("pgherd login")
        assert (
            reader.shell(
                """psql "$(pgherd login acid-shop -d shop)" -Atc 'SELECT count(*) FROM data.orders'"""
            ).split()[-1]
            == "3"
        )
        reader.run("secret_name_template", wait=False)
        eventually(lambda: "app.acid-shop" in shop.children("secrets"), "the Secret has its new name")


def test_pooling() -> None:
    with reading("pooling.md") as reader:
        reader.replacements["registry.example/"] = ""
        reader.turn_to("acid-shop", **PLAIN, connectionPooler={"numberOfInstances": 1}, maxReplicaLag="16Mi")
        reader.run("maxDBConnections")
        shop = reader.cluster()
        for service in ("-pooler", "-pooler-repl"):
            assert shop.ask("SELECT user", shop.service_address(service), database="shop", user="shop") == "shop"
        assert "acid-shop-pooler" in reader.shell("kubectl get pods -l tier=pooler")


def test_transaction_pooling() -> None:
    with reading("transaction-pooling.md") as reader:
        shop = reader.create(**PLAIN, enableConnectionPooler=True, connectionPooler={"numberOfInstances": 1})
        login = f"host={shop.service_address('-pooler')} user=shop password={shop.password('shop')} options=-cjit=off"
        assert reader.run("SHOW statement_timeout").split()[-1] == "0"
        with pytest.raises(psycopg.OperationalError, match="unsupported startup parameter"):
            psycopg.connect(login)
        reader.run("startupOptions=warn")
        psycopg.connect(login).close()
        reader.run("ignore_startup_parameters")
        psycopg.connect(login).close()


def test_debezium() -> None:
    with reading("debezium.md") as reader:
        reader.run("kubectl wait")
        reader.sql("INSERT INTO orders DEFAULT VALUES")
        arguments = "'debezium', NULL, NULL, 'proto_version', '1', 'publication_names', 'debezium'"
        assert reader.sql(f"SELECT count(*) FROM pg_logical_slot_get_binary_changes({arguments})", user="debezium")

        positions = "kubectl get configmaps,endpoints -o 'jsonpath={..annotations.slots}'"
        eventually(lambda: "debezium" in reader.shell(positions), "Patroni has recorded the slot")
        reader.sql("SELECT pg_drop_replication_slot('debezium')")
        reader.wait_for_status("SlotLost")
        reader.run("lost_slots")
        reader.wait_for_condition("ReplicationSlots")


def test_console() -> None:
    with reading("console.md") as reader:
        reader.shell("unset KUBECONFIG; export BROWSER=true")
        link = re.search(r"http://127\S+", reader.run("pgherd console"))[0]
        assert "set-cookie" in urllib3.request("GET", link, redirect=False, timeout=60).headers
        reader.shell("export KUBECONFIG=$PGHERD_HOME/kubeconfig")


def test_security() -> None:
    with reading("security.md") as reader, bucket(reader) as endpoint:
        reader.shell("kubectl create namespace payments && kubectl create namespace storefront")
        reader.configure(aws_or_gcp={"wal_s3_bucket": None})
        reader.replacements["_BUCKET=payments-backups"] = f"_BUCKET={BUCKET}"
        reader.run("pgherd-consent")
        reader.write("payments.yaml", reader.manifest(users={"storefront.web": []}))
        reader.shell("kubectl -n payments apply -f payments.yaml")
        reader.shell("kubectl -n payments wait postgresql/acid-shop --for=condition=BackedUp --timeout=4m")
        assert has_backup(endpoint)
        reader.replacements["SECRET"] = "storefront.web.acid-shop.credentials.postgresql.acid.zalan.do"
        reader.run("annotate secret", wait=False)


def test_platforms() -> None:
    with reading("platforms.md") as reader, bucket(reader):
        reader.shell("kubectl create secret generic backups --from-env-file bucket-keys.env")
        reader.replacements["log_s3_bucket: postgres-logs"] = f"log_s3_bucket: {BUCKET}"
        reader.turn_to("acid-shop", numberOfInstances=0)
        reader.run("log_s3_bucket")
        assert "2001:db8::/32" in reader.shell("kubectl get service acid-shop -o yaml")
        reader.change(numberOfInstances=1)
        reader.wait_for_rollout()
        pod = reader.cluster().pods()["acid-shop-0"]
        assert "proxy.istio.io/config" in pod["metadata"]["annotations"]
        assert "runAsUser" not in pod["spec"]["securityContext"]
        assert {"name": "LOG_S3_BUCKET", "value": BUCKET} in pod["spec"]["containers"][0]["env"]


def test_minor_updates() -> None:
    with reading("minor-updates.md") as reader:
        reader.replacements["registry.example/"] = ""
        shop = reader.create(**PLAIN, numberOfInstances=2)
        reader.run("pgherd status")
        updated = {pod["metadata"]["uid"]: pod["spec"]["containers"][0]["image"] for pod in shop.pods().values()}
        assert [image.endswith("-r2") for image in updated.values()] == [True, True]
        reader.run("dockerImage-")
        assert {pod["metadata"]["uid"] for pod in shop.pods().values()} == updated.keys()


def test_upgrades() -> None:
    major = "SELECT current_setting('server_version_num')::int / 10000"
    with reading("upgrades.md") as reader:
        reader.create(**PLAIN, numberOfInstances=2, postgresql={"version": "17"})
        reader.sql(orders(3))
        steps = {"--check": 17, "--to 18": 18, "# roll back": 17, "# delete the previous": 17, "--all": 18}
        for step, expected in steps.items():
            reader.run(step)
            assert (reader.sql(major), reader.sql(COUNT)) == (expected, 3)

        reader.delete("acid-shop")
        reader.create(**PLAIN, postgresql={"version": "17", "parameters": {"wal_level": "logical"}})
        reader.sql(orders(3))
        reader.run("--strategy logical")
        assert (reader.sql(major), reader.sql(COUNT)) == (18, 3)


def test_operations() -> None:
    with reading("operations.md") as reader:
        closed = f"{datetime.now(UTC) + timedelta(days=3):%a}:01:00-02:00"
        version = {"version": "17", "parameters": {"wal_level": "logical"}}
        reader.create(**PLAIN, postgresql=version, maintenanceWindows=[closed])
        reader.sql(orders(3))
        reader.shell("pgherd upgrade acid-shop --to 18 --strategy logical --yes >upgrade.log 2>&1 &")
        reader.wait_for_status("has caught up")
        reader.run("get pgop", wait=False)
        reader.run("delete pgop", wait=False)
        reader.sql("CREATE TABLE cancelled ()")
        assert "Upgrade failed: cancelled: the operation was deleted" in reader.shell("wait; cat upgrade.log")
        reader.change(postgresql=version)
        assert reader.sql(COUNT) == 3
