"""The pages of the section "Migrate"."""

from __future__ import annotations

import re
import shlex

import psycopg

from tests.pgherd_instance.jobs.transfer.rds import like_rds
from tests.pgherd_instance.jobs.transfer.servers import IN_URL, LOGICAL, PASSWORD, SHOP, run
from tests.support.kube.api_client import eventually
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server
from tests.system.manual.reader import MARKS, reading
from tests.system.manual.shop import (
    COUNT,
    IDLE_APPLICATION,
    ONE_MEMBER,
    orders,
)

pytestmark = MARKS


def test_import() -> None:
    with like_rds(17) as rds, reading("import.md") as reader:
        source = f"{rds.host}:{rds.port}"
        run(rds, "postgres", "CREATE DATABASE shop OWNER app")
        run(
            rds,
            "shop",
            SHOP + "CREATE PUBLICATION warehouse FOR TABLE orders; ALTER TABLE audit ADD id serial PRIMARY KEY",
            "app",
        )
        reader.shell(f"export PGPASSWORD={PASSWORD}")
        url = f"postgresql://app:{IN_URL}@{source}/shop"
        reader.shell(f"kubectl create secret generic shop-db --from-literal DATABASE_URL={url}")
        reader.replacements["127.0.0.1:40587"] = source

        run(rds, "postgres", "ALTER ROLE master NOREPLICATION; REVOKE rds_replication FROM rds_superuser")
        reader.run("--check", status=1)
        run(rds, "postgres", "ALTER ROLE master REPLICATION; GRANT rds_replication TO master")
        reader.replacements["berjrncf"] = re.search(r"(\w+) +publication warehouse", reader.run("--app-secret"))[1]

        address = reader.cluster().service_address()
        reader.replacements["127.224.0.10"] = address
        run(rds, "shop", "INSERT INTO orders (number) VALUES (1)", "app")
        reader.run("pgherd import acid-shop --confirm")
        assert reader.sql(COUNT) == 1
        reader.replacements["SOURCE_HOST -U OWNER"] = f"{rds.host} -p {rds.port} -U master"
        reader.run("SOURCE_HOST")
        run(rds, "shop", "INSERT INTO orders (number) VALUES (2)", "app")

        run(rds, "postgres", "DROP DATABASE shop WITH (FORCE)")
        reader.replacements |= {"new.example.org": source, "shop.example.org": address}
        # The import has added master to spec.users, so admin is its member. At the target, master cannot grant itself.
        accepting = re.search(r"to accept them: (.+)", reader.run("pgherd export acid-shop --to"))[1]
        reader.shell(accepting)
        reader.run("pgherd export acid-shop --confirm")
        assert run(rds, "shop", COUNT) == [(1,)]

        reader.delete("acid-shop")
        url = f"postgresql://master:{IN_URL}@{source}/shop"
        reader.shell(f"kubectl create secret generic old-server --from-literal url={url}")
        reader.run("secretName: old-server")
        eventually(lambda: "ready to switch" in reader.shell("pgherd status acid-shop"), "the copy is complete")
        assert reader.sql(COUNT) == 1


def test_move_with_a_standby() -> None:
    with reading("move-with-a-standby.md") as reader:
        with running_server(17) as old:
            run(old, "postgres", orders(3) + "CREATE ROLE standby REPLICATION LOGIN PASSWORD 'REPLICATION_PASSWORD'")
            reader.replacements |= {
                "SUPERUSER_PASSWORD": shlex.quote(SUPERUSER_PASSWORD.reveal()),
                "old.example.org": old.host,
                "5432": str(old.port),
            }
            reader.run("kind: postgresql")
            reader.wait_for_status("keeps up with its source")
            reader.reach("pgherd promote")
        reader.run("pgherd promote")
        assert reader.sql(f"{COUNT} WHERE NOT pg_is_in_recovery()", database="postgres") == 3


def test_coming_from() -> None:
    """A plain PostgreSQL takes the place of the old installation."""
    with running_server(18, LOGICAL) as old, reading("coming-from.md") as reader:
        run(old, "postgres", "CREATE ROLE shop LOGIN PASSWORD 'PASSWORD'")
        run(old, "postgres", "CREATE DATABASE shop OWNER shop")
        run(old, "shop", "SET ROLE shop;" + orders(3))
        reader.shell(IDLE_APPLICATION)
        reader.shell(f"export OLD_HOST={old.host} PGPASSWORD={shlex.quote(SUPERUSER_PASSWORD.reveal())}")
        reader.replacements |= ONE_MEMBER | {"$OLD_HOST:5432": f"$OLD_HOST:{old.port}"}
        reader.reach("--switch")
        address = reader.cluster().service_address()
        reader.replacements["acid-shop.default.svc"] = address
        reader.run("--confirm")

        url = reader.shell("kubectl exec deployment/shop -- printenv DATABASE_URL").strip()
        assert "@acid-shop.default.svc" in url
        with psycopg.connect(url, hostaddr=address) as session:
            assert session.execute(COUNT).fetchone() == (3,)
