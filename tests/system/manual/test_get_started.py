"""The pages that take a new user to a first application."""

from __future__ import annotations

import json
import re
import shlex

import psycopg
import pytest

from localkube.node.packages import ensure_extension
from pgherd.cli.local.home import image
from tests.pgherd_instance.jobs.transfer.rds import like_rds
from tests.pgherd_instance.jobs.transfer.servers import run
from tests.support.kube.api_client import eventually
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, package_cache
from tests.system.manual.reader import MARKS, reading
from tests.system.manual.shop import (
    COUNT,
    ONE_MEMBER,
    bucket,
    has_backup,
    orders,
)

pytestmark = MARKS


def test_tutorial() -> None:
    """``make`` would change the environment in which the tests run. ``make test-fresh`` covers it."""
    with reading("tutorial.md", start=False) as reader:
        reader.replacements |= {"make up": "pgherd up", ". .venv/bin/activate": "", "make down": "pgherd down"}
        reader.copy("examples/writer.py")
        reader.turn_to("acid-minimal-cluster")
        reader.run("work_mem=16MB")
        reader.wait_for_sql("SHOW work_mem", "16MB", database="foo")
        reader.run("writer.py")
        written = reader.sql(COUNT, database="foo")
        reader.run("pgherd recover")
        assert reader.sql(COUNT, database="foo") == written > 0
        reader.run("make down", wait=False)


def test_install() -> None:
    with reading("install.md") as reader:
        reader.run("enable_network_policies")
        reader.shell("pgherd down && pgherd up --empty")
        reader.create(numberOfInstances=0)
        assert "10.1.0.0/16" in reader.shell("kubectl get networkpolicy -o yaml")


def test_connect() -> None:
    with reading("connect.md") as reader:
        application = (
            f"{image()}\n        command: [sh, -c, 'trap exit TERM; echo $DATABASE_URL; sleep infinity & wait']"
        )
        reader.replacements |= ONE_MEMBER | {"registry.example/shop:1.0": application}
        reader.run("kind: Deployment")
        reader.shell("kubectl rollout status deployment/shop")
        eventually(lambda: "sslmode=verify-full" in reader.shell("kubectl logs deployment/shop"), "it has the URI")

        assert "postgres@shop" in reader.run("pgherd psql", typing="SELECT user || '@' || current_catalog;\n")
        uri = re.search(r"postgresql://\S+@127\S+", reader.run("pgherd connect"))[0]
        with psycopg.connect(uri, password=reader.run("pgherd password").strip()) as session:
            assert session.info.user == "shop_reader_user"

        reader.run("> .env")
        assert "public" in reader.shell('. ./.env; psql "$DATABASE_URL" -c "SELECT current_schema"')

        shop = reader.cluster()
        reader.run("maxReplicaLag")
        eventually(lambda: shop.ask("SELECT true", shop.service_address("-repl")), "the primary serves reads")
        reader.run("additionalServices")
        eventually(lambda: shop.ask("SELECT true", shop.service_address("-internal")), "the new Service answers")


def test_applications() -> None:
    with reading("applications.md") as reader:
        reader.turn_to("acid-gitea")
        reader.replacements["--yes"] = "--yes --members 1"
        uri = re.search(r"postgresql://\S+@127\S+", reader.run("pgherd connect"))[0]
        password = reader.shell("pgherd password acid-gitea -U gitea_owner_user").strip()
        with psycopg.connect(uri, password=password) as session:
            assert session.execute("CREATE TABLE repositories AS SELECT 1 AS id").rowcount == 1


def test_drivers() -> None:
    with reading("drivers.md") as reader:
        reader.create(preparedDatabases={"shop": {"defaultUsers": True}})
        reader.run("clientCertificates")
        shop = reader.cluster()
        for key in ("tls.crt", "tls.key"):
            template = shlex.quote(f'{{{{index .data "{key}" | base64decode}}}}')
            reader.shell(f"umask 077; kubectl get secret billing.acid-shop.certificate --template {template} > {key}")
        files = {"sslcert": reader.shell.folder / "tls.crt", "sslkey": reader.shell.folder / "tls.key"}
        login = f"host={shop.service_address()} user=billing dbname=postgres"
        eventually(lambda: psycopg.connect(login, **files), "the certificate logs in").close()
        with pytest.raises(psycopg.OperationalError, match="certificate"):
            shop.connect(user="billing")


def test_databases() -> None:
    with reading("databases.md") as reader:
        reader.write("schema.sql", "CREATE TABLE countries (name text); INSERT INTO countries VALUES ('Polen');")
        reader.run("databaseOptions")
        assert reader.sql("SELECT min(name) FROM countries") == "Österreich"

        reader.run("pgherd dump")
        reader.shell("sed -i 's/name text/name txet/' schema.sql")
        update_script = "kubectl create configmap shop-schema --from-file=schema.sql --dry-run=client -o yaml"
        update_script += " | kubectl replace -f -"
        reader.shell(update_script)
        script = {"configMapKeyRef": {"name": "shop-schema", "key": "schema.sql"}}
        reader.change(databases={"second": "shop"}, databaseOptions={"second": {"initSql": [script]}})
        reader.compare_status("txet")
        reader.shell("sed -i s/txet/text/ schema.sql")
        reader.shell(update_script)

        reader.run("earthdistance")
        assert reader.sql("SELECT earth() > 0", user="shop")
        reader.wait_for_sql("SELECT count(*) FROM countries", 0, database="second")


def test_dumps() -> None:
    with reading("dumps.md") as reader:
        reader.run("kind: postgresql")
        customers = """
            CREATE TABLE customers (id int PRIMARY KEY, email text, last_name text, born date);
            INSERT INTO customers SELECT n, n || '@mail.org', 'Smith', '1984-05-06' FROM generate_series(1, 2000) n"""
        reader.sql(orders(50_000) + customers, user="shop")
        reader.run("pgherd load")
        assert reader.sql(COUNT, database="staging") == 50_000
        reader.compare("already exists", reader.shell("pgherd load acid-shop -d staging -f shop.sql.gz", status=1))

        reader.run("-f seed.sql")
        reader.sql("DELETE FROM orders", database="staging")
        reader.run("-f seed.sql --replace")
        assert reader.sql(COUNT, database="staging") == 50_000
        reader.write("schema.sql", "CREATE TABLE orders (id int);\n")
        reader.write("rows.sql", "INSERT INTO orders VALUES (1);\n")
        reader.run("rows.sql")
        assert reader.sql(COUNT, database="staging") == 1

        assert "has no rules for shop" in reader.shell("pgherd dump acid-shop -d shop --masked -f no.sql", status=1)
        reader.run("pgherd masking", status=1)
        reader.run("--masked")
        reader.shell("pgherd load acid-shop -d staging -f masked.sql.gz --replace --yes && test ! -e no.sql")
        assert json.loads(reader.shell("pgherd masking acid-shop -d shop -o json"))["obstacles"] == []
        assert (
            reader.sql("SELECT count(*) FROM customers WHERE email ~ '@example.invalid$'", database="staging") == 2000
        )

        with like_rds(18) as rds:
            run(rds, "postgres", orders(4) + "GRANT ALL ON orders TO rdsadmin; GRANT ALL ON SCHEMA public TO master")
            password = shlex.quote(SUPERUSER_PASSWORD.reveal())
            reader.shell(f"PGPASSWORD={password} pg_dump -h {rds.host} -p {rds.port} -U postgres -f rds.sql")
        reader.shell(reader.run("rds.sql").partition("To fix: ")[2])
        reader.wait_for_rollout()
        assert reader.sql(COUNT, database="store", user="store_reader_user") == 4


def test_production() -> None:
    with reading("production.md") as reader, bucket(reader) as endpoint:
        reader.replacements |= ONE_MEMBER
        reader.copy("examples/production.yaml")
        reader.shell("kubectl create secret generic shop-backups --from-env-file bucket-keys.env")
        assert "unchanged" in reader.run("kubectl apply"), "the page shows the example"
        reader.run("pgherd status")
        assert has_backup(endpoint)
        reader.delete("acid-shop")

        reader.run("pgherd create", typing="1Gi\n1Gi\n\ny\ny\n")
        reader.cluster().wait_settled(members=3)
        reader.delete("acid-shop")
        reader.run("--dry-run")
        reader.shell("pgherd validate -f shop.yaml")
        reader.run("acid-test")
        assert reader.cluster("acid-test").ask("SHOW server_version").startswith("17")


def test_extensions() -> None:
    ensure_extension("postgis", 18, package_cache())
    with reading("extensions.md") as reader:
        assert "Paris  | 430" in reader.run("pgherd psql")
