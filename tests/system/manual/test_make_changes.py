"""The pages on changes of a cluster and of a schema."""

from __future__ import annotations

import json
from pathlib import Path

from tests.support.clients import migration_tools
from tests.support.host.schedules import in_half_a_day
from tests.support.kube.api_client import eventually
from tests.system.manual.reader import MARKS, Reader, reading
from tests.system.manual.shop import (
    COUNT,
    PLAIN,
    orders,
    webshop,
)

pytestmark = MARKS


def test_changes() -> None:
    with reading("changes.md") as reader:
        change_the_manifest(reader)
        operate(reader)
        make_mistakes(reader)


def test_scripts() -> None:
    with reading("scripts.md") as reader:
        reader.turn_to("acid-shop", **PLAIN)
        reader.write("clusters/acid-shop.yaml", reader.manifest())
        reader.shell("pgherd apply -f clusters/ --wait")
        reader.run("max_connections=150", wait=False)
        assert reader.sql("SHOW max_connections") == "150"


def test_fleet() -> None:
    with reading("fleet.md") as reader:
        for name in ("acid-ledger", "acid-wiki", "acid-shop"):
            reader.turn_to(name, **PLAIN, numberOfInstances=2 if name == "acid-shop" else 1)
            reader.write(f"clusters/{name}.yaml", reader.manifest())
        reader.configure(backup_proof_schedule="* * * * *")
        reader.shell("pgherd apply -f clusters/ --wait")
        reader.sql("CREATE ROLE contractor LOGIN SUPERUSER", "acid-ledger")

        def is_audited() -> bool:
            audits = json.loads(reader.shell("pgherd get -A --audit -o json"))
            is_read = all(one["lastProof"] and one["unknown"] == ["memory"] for one in audits)
            return is_read and bool(audits[0]["undeclaredSuperusers"])

        eventually(is_audited, "each status has its proof, and one the superuser")
        reader.configure(backup_proof_schedule=in_half_a_day())
        reader.shell("pgherd wait -A")
        reader.reach("sh roll.sh")
        reader.run("sh roll.sh", wait=False, status=1)
        for name in ("acid-ledger", "acid-wiki", "acid-shop"):
            assert reader.sql("SHOW work_mem", name) == "16MB"
            assert ("dockerImage" in reader.cluster(name).resource["spec"]) == (name == "acid-wiki")
        reader.run("is rolled out", wait=False)
        reader.reach("kubectl patch opconfig")
        before = reader.cluster().uids()
        reader.run("kubectl patch opconfig", wait=False)
        reader.run("pgherd wait -A", wait=False)
        assert set(reader.cluster().uids().values()).isdisjoint(before.values())
        assert "enable_shm_volume" in reader.shell("pgherd history acid-ledger")


def test_history() -> None:
    with reading("history.md") as reader:
        reader.turn_to("acid-shop", **PLAIN, numberOfInstances=2)
        shop = reader.create()
        reader.shell("""pgherd set acid-shop 'env=[{"name": "TZ", "value": "UTC"}]' --yes""")
        for _ in range(2):
            reader.wait_for_rollout()
            shop.wait_settled(members=2)
            reader.shell("pgherd switchover acid-shop --yes")
        reader.wait_for_rollout()
        reader.run("pgherd history")


def test_deletion() -> None:
    with reading("deletion.md") as reader:
        reader.turn_to("acid-shop", **PLAIN, numberOfInstances=1)
        reader.create()
        reader.wait_for_condition("BackedUp")
        reader.sql(orders(3))
        reader.run("pgherd delete acid-shop --dry-run")
        assert reader.sql(COUNT) == 3
        reader.run("pgherd delete")
        eventually(lambda: not reader.cluster().children("persistentvolumeclaims"), "the volumes are deleted")
        delete_a_claim(reader)


def change_the_manifest(reader: Reader) -> None:
    reader.turn_to("acid-shop", **PLAIN, numberOfInstances=2)
    shop = reader.create()
    if shop.primary() != "acid-shop-0":  # either member can win the bootstrap, and the page shows this one
        reader.shell("pgherd switchover acid-shop --yes")
        shop.wait_settled(members=2)
    reader.sql(orders(3))
    reader.write("shop.yaml", reader.manifest(env=[{"name": "TZ", "value": "UTC"}]))
    reader.run("pgherd plan", status=2)
    reader.run("pgherd apply")
    assert shop.primary() == "acid-shop-1"
    reader.run("work_mem=64MB")
    reader.wait_for_sql("SHOW work_mem", "64MB")
    reader.run("work_mem-")
    reader.wait_for_sql("SHOW work_mem", "4MB")
    reader.run("pgherd scale")
    assert len(shop.pods()) == 3
    reader.change(numberOfInstances=2)
    reader.wait_for_rollout()
    reader.run("pgherd hibernate")
    eventually(lambda: not shop.pods(), "the pods have stopped")
    reader.run("pgherd wake")


def operate(reader: Reader) -> None:
    shop = reader.cluster()
    shop.wait_settled(members=2)
    if shop.primary() == "acid-shop-1":
        reader.shell("pgherd switchover acid-shop")
        shop.wait_settled(members=2)
    reader.run("pgherd switchover")
    assert shop.primary() == "acid-shop-1"
    reader.run("pgherd pause", wait=False)
    reader.shell(f"kubectl exec acid-shop-1 -- pg_ctl stop -D {reader.sql('SHOW data_directory')}")
    eventually(lambda: shop.patroni("acid-shop-0", "patroni").get("cluster_unlocked"), "there is no leader")
    reader.run("pgherd failover", wait=False)
    assert shop.writable("acid-shop-0")
    reader.shell("pgherd resume acid-shop")
    reader.change(numberOfInstances=1)
    reader.wait_for_rollout()


def make_mistakes(reader: Reader) -> None:
    reader.reach("did not start with it")  # the earlier steps wait for a rollout, which the mistake would stall
    reader.cluster().annotate("pgherd.io/check", "skip")
    reader.change(maintenanceWindows=None, dockerImage="pgherd/mistyped")
    reader.compare_status("did not start with it")
    reader.change(dockerImage=None)
    reader.wait_for_rollout()

    reader.sql("ALTER SYSTEM SET work_mem = '7MB'")
    reader.sql("SELECT pg_reload_conf()")
    grant = {"role": "shpo", "database": "shop", "schema": "public", "tables": ["*"], "privileges": ["SELECT"]}
    reader.change(grants=[grant])
    reader.compare_status("role shpo does not exist")
    reader.change(grants=None)
    reader.compare_status("is set by ALTER SYSTEM")


def delete_a_claim(reader: Reader) -> None:
    reader.reach("deletionProtection: true")
    shop = reader.create(numberOfInstances=1)
    reader.run("--yes", status=1)
    reader.reach("ClaimDeleted")
    reader.sql(orders(3))
    reader.shell("kubectl delete pvc pgdata-acid-shop-0 --wait=false")
    reader.compare_status("ClaimDeleted")
    reader.run("pgherd scale", wait=False)
    reader.run("pgherd move")
    assert "deletionTimestamp" not in shop.children("persistentvolumeclaims")["pgdata-acid-shop-0"]["metadata"]
    assert reader.sql(COUNT) == 3


def test_schema_changes() -> None:
    with reading("schema-changes.md") as reader:
        reader.create(**PLAIN, volume={"size": "5Gi"})
        install_tools(reader)
        reader.run("dbmate")
        rehearse(reader)
        reader.sql("DELETE FROM orders WHERE id > 3")
        with webshop(reader, "SELECT total FROM orders WHERE id = 1", clients=4, rate=50):
            migrate_behind_a_report(reader)
        reader.run("rehearsal.json")
        assert json.loads((reader.shell.folder / "rehearsal.json").read_text())
        assert reader.sql("SELECT to_regclass('django_orders')") is None
        reader.run("manage.py")
        assert reader.sql("SELECT to_regclass('django_orders')")


def install_tools(reader: Reader) -> None:
    for tool in (migration_tools.dbmate, migration_tools.alembic, migration_tools.django):
        executable, *_ = tool(reader.shell.folder, second=False)
        reader.shell.add_programs(Path(executable).parent)
    reader.shell("export DJANGO_SETTINGS_MODULE=settings")
    reader.write("manage.py", "from django.core import management\nmanagement.execute_from_command_line()")
    notes = "CREATE TABLE notes (id serial PRIMARY KEY, body text);"
    reader.write("db/migrations/001_notes.sql", f"-- migrate:up\n{notes}\n-- migrate:down\n")


def write_revision(reader: Reader, operation: str) -> None:
    reader.write("versions/first.py", migration_tools.ALEMBIC_STEP.format("first", None, operation))


def rehearse(reader: Reader) -> None:
    reader.sql(
        orders(2_000_000) + "CREATE TABLE chores AS SELECT 'LOCK notes; SELECT pg_sleep(0.1)' AS cmd", user="shop"
    )
    reader.shell("pgherd backup acid-shop")
    write_revision(reader, "alter_column('orders', 'total', type_=sa.BigInteger)")
    reader.run("pgherd rehearse", status=1)
    assert reader.sql("SELECT pg_typeof(total)::text FROM orders LIMIT 1") == "integer"

    reader.write("chores.sql", "DO $$ BEGIN EXECUTE (SELECT cmd FROM chores); END $$;\n")
    reader.run("chores.sql")
    reader.delete("pr-412")


def migrate_behind_a_report(reader: Reader) -> None:
    with reader.cluster().connect(database="shop", user="shop") as report:
        report.execute("SET application_name = report")
        report.execute("BEGIN; SELECT FROM orders LIMIT 1")
        write_revision(reader, "add_column('orders', sa.Column('note', sa.Text))")
        reader.run("--max-wait", on={"pgherd: waiting for": report.rollback})
        assert reader.sql("SELECT count(note) FROM orders") == 0

        insert = "INSERT INTO notes (body) VALUES ('welcome');"
        reader.write("change.sql", f"{insert}\nALTER TABLE notes ADD COLUMN author txet;\n")
        reader.run("-f change.sql", status=1)
        reader.run("change.sql --from-line")
        assert reader.sql("SELECT count(*) FROM notes WHERE author IS NULL") == 1

        report.execute(
            "CREATE FUNCTION double_prices() RETURNS void LANGUAGE sql AS 'UPDATE orders SET total = total * 2'"
        )
        report.execute("BEGIN; SELECT FROM orders LIMIT 1")
        reader.run("double_prices", status=1)
        assert reader.sql("SELECT total FROM orders WHERE id = 1") == 2
