"""The pages of the section "Protect data"."""

from __future__ import annotations

import re
from zoneinfo import ZoneInfo

from pgarchive.store import open_store
from tests.support.kube.api_client import eventually
from tests.support.servers.etcd_server import etcd_server
from tests.support.stores.object_stores import AZURE_ACCOUNT, AZURE_KEY, S3_KEYS, Servers
from tests.support.stores.object_stores import BUCKET as CONTAINER
from tests.system.manual.reader import MARKS, Reader, passed_second, reading
from tests.system.manual.shop import (
    COUNT,
    ONE_MEMBER,
    PLAIN,
    PREPARED,
    bucket,
    has_backup,
    orders,
)

pytestmark = MARKS

UID = "b0a32f54-1fa2-449e-992e-4808cc1bcd17"
TIME = "2026-12-17T13:57:40+01:00"


def test_availability() -> None:
    with reading("availability.md") as reader:
        reader.turn_to("acid-shop", **PLAIN)
        reader.run("spreadMembers")
        reader.wait_for_sql(
            "SELECT array_agg(sync_state ORDER BY sync_state) FROM pg_stat_replication", ["async", "sync"]
        )
        reader.run("enable_pod_antiaffinity", wait=False)
        shop = reader.cluster()
        eventually(lambda: "requiredDuring" in str(shop.children("statefulsets", "apps/v1")), "nodes are not shared")


def test_etcd() -> None:
    with etcd_server(tls=True, login=True) as etcd, reading("etcd.md") as reader:
        for name, source in {"ca.crt": "ca.crt", "tls.crt": "client.crt", "tls.key": "client.key"}.items():
            reader.write(name, (etcd.folder / source).read_text())
        reader.write("password", etcd.password)
        reader.replacements[",".join(f"etcd-{n}.etcd.etcd.svc:2379" for n in range(3))] = etcd.host
        reader.run("etcd_host")
        reader.create()
        assert any(key.endswith("/leader") for key in etcd.keys("/pgherd/default/"))

        reader.shell("pgherd local reset")
        reader.replacements["make up"] = "pgherd up --empty"
        reader.run("PGHERD_ETCD")
        assert re.search(r"etcd +running", reader.shell("pgherd local status"))


def test_backup() -> None:
    count = "SELECT count(*) FROM data.orders"
    with reading("backup.md") as reader:
        reader.create(**PREPARED)
        reader.wait_for_condition("BackedUp")
        reader.sql(orders(3), user="shop_owner_user")  # after the first backup, so that its replay has a commit
        reader.run("pgherd backup ")
        reader.replacements["--at 16:29:56"] = f"--at {passed_second().isoformat()}"
        reader.sql("DROP TABLE data.orders")

        assert " 3\n" in reader.run(count)
        reader.run("pgherd recover")
        assert reader.sql(count, user="shop_reader_user") == 3
        reader.delete("acid-shop-look")

        reader.sql("DELETE FROM data.orders")
        max(reader.home.glob("localkube/archives/**/part_001.*")).unlink()
        from_a_damaged_archive = reader.run("pgherd restore")
        assert reader.sql(count, "acid-shop-then") == 3
        reader.delete("acid-shop-then")
        reader.run("--in-place")
        assert reader.sql(count) == 3
        reader.run("the previous data again")
        assert reader.sql(count) == 0
        reader.compare("passed over a backup", from_a_damaged_archive)

        reader.shell(
            f"kubectl create secret generic backup-keys --from-literal first=none --from-literal second={'k' * 32}"
        )
        reader.run("WALG_LIBSODIUM_KEY")
        reader.shell("pgherd backup acid-shop")
        use_pgarchive(reader)


def use_pgarchive(reader: Reader) -> None:
    reader.replacements |= {
        "pgarchive": "kubectl exec acid-shop-0 -- pgarchive",
        "/new/data": "restored",
        "2026-12-17 13:57:40": f"{passed_second().astimezone(ZoneInfo('Europe/Berlin')):%F %T}",
    }
    reader.sql("DROP TABLE data.orders")
    segment = reader.sql("SELECT pg_walfile_name(pg_switch_wal())")
    reader.wait_for_sql(f"SELECT last_archived_wal >= '{segment}' FROM pg_stat_archiver")
    reader.run("pgarchive restore")
    assert "18" in reader.shell("kubectl exec acid-shop-0 -- cat restored/PG_VERSION")


def test_disaster() -> None:
    with reading("disaster.md") as reader, bucket(reader):
        reader.replacements |= ONE_MEMBER
        reader.copy("examples/production.yaml")
        reader.shell("kubectl create secret generic shop-backups --from-env-file bucket-keys.env")
        reader.run("recover: true")
        reader.wait_for_condition("BackedUp")
        reader.sql(orders(3), database="postgres")

        reader.shell("pgherd local reset && pgherd up --empty")
        reader.run("kubectl wait")
        assert reader.sql(COUNT, database="postgres") == 3
        reader.wait_for_condition("BackedUp")

        reader.reach("clone:")
        lost = reader.cluster().resource
        reader.replacements |= {UID: lost["metadata"]["uid"], "latest": f'"{passed_second().isoformat()}"'}
        reader.sql("DELETE FROM orders", database="postgres")
        reader.delete("acid-shop")
        reader.turn_to("acid-shop", backup=lost["spec"]["backup"])
        reader.run("clone:")
        assert reader.sql(COUNT, database="postgres") == 3


def test_second_store() -> None:
    with reading("second-store.md") as reader, bucket(reader) as endpoint, Servers() as far:
        address = far.variables("azure", "")["AZURE_STORAGE_ENDPOINT"]
        reader.replacements |= {
            "destination: azure://shop-offsite": f"endpoint: {address}\n      destination: azure://{CONTAINER}",
            "azure://shop-offsite": f"azure://{CONTAINER}",
            "shopoffsite": AZURE_ACCOUNT,
        }
        reader.shell("kubectl create secret generic shop-backups --from-env-file bucket-keys.env")
        reader.shell(f"kubectl create secret generic shop-offsite --from-literal AZURE_STORAGE_ACCESS_KEY={AZURE_KEY}")
        reader.run("copy:")
        reader.wait_for_status("The copy reaches")
        reader.run("copy: any point in time")

        lost = reader.cluster().resource
        reader.delete("acid-shop")
        eventually(lambda: not reader.cluster().pods(), "the cluster is gone")
        first = open_store({"WALG_S3_PREFIX": "s3://shop-backups/spilo", "AWS_ENDPOINT": endpoint, **S3_KEYS})
        first.delete([stored.name for stored in first.tree("")])
        reader.create(backup=lost["spec"]["backup"])
        reader.compare("continues the copy", reader.cluster().condition("Recovered")["message"])


def test_object_stores() -> None:
    with reading("object-stores.md") as reader, bucket(reader) as endpoint:
        backups = reader.run("pgherd backups")
        assert re.search(r":\d\d +base_", backups), "the column VERIFIED has a time"
        assert has_backup(endpoint)
        reader.shell("kubectl create secret generic pod-environment")
        assert "default/acid-shop" in reader.run("--take-over")


def test_clones() -> None:
    with reading("clones.md") as reader:
        shop = reader.create(**PLAIN)
        reader.wait_for_condition("BackedUp")
        reader.shell("pgherd clone acid-shop --as acid-staging --writable")
        reader.sql(orders(3), user="shop")
        reader.replacements |= {UID: shop.resource["metadata"]["uid"], TIME: passed_second().isoformat()}
        reader.sql("INSERT INTO orders DEFAULT VALUES")
        reader.run("--refresh")
        assert reader.sql(COUNT, "acid-staging", user="shop") == 4
        reader.delete("acid-staging")

        reader.turn_to("acid-copy")
        reader.run("clone:")
        assert reader.sql(COUNT) == 3


def test_standbys() -> None:
    with reading("standbys.md") as reader:
        reader.turn_to("acid-a")
        reader.create(**PLAIN)
        reader.sql(orders(3), user="shop")
        reader.turn_to("acid-b")
        reader.run("kind: postgresql")
        reader.wait_for_status("keeps up with its source")
        reader.run("standby_primary_slot_name")
        reader.wait_for_sql("SELECT slot_name FROM pg_stat_wal_receiver", "acid_b")
        interrupt_a_standby(reader)

        reader.run("--to-cluster")
        reader.sql("INSERT INTO orders DEFAULT VALUES", "acid-b")
        reader.wait_for_sql(COUNT, 4, cluster="acid-a")
        reader.reach("delay: 4h")
        reader.shell("pgherd switchover acid-b --to-cluster acid-a --yes")
        stop_before_a_mistake(reader)
        stop_the_source_first(reader)


def interrupt_a_standby(reader: Reader) -> None:
    reader.sql("ALTER ROLE standby VALID UNTIL '2000-01-01'", "acid-a")
    reader.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication", "acid-a")
    reader.compare_status("rejects the password")
    reader.sql("ALTER ROLE standby VALID UNTIL 'infinity'", "acid-a")
    reader.wait_for_condition("Replicating")


def stop_before_a_mistake(reader: Reader) -> None:
    reader.turn_to("acid-late")
    reader.run("delay: 4h")
    reader.wait_for_sql("SHOW recovery_min_apply_delay", "4h")
    reader.sql("INSERT INTO orders DEFAULT VALUES", "acid-a")
    reader.replacements[TIME] = passed_second().isoformat()
    reader.sql("DELETE FROM orders", "acid-a")
    reader.run("stop_at=")
    reader.wait_for_status("has stopped before")
    assert " 5\n" in reader.run("pgherd psql", typing=f"{COUNT};\n")
    reader.run("pgherd promote")
    assert reader.sql(f"{COUNT} WHERE NOT pg_is_in_recovery()") == 5
    reader.delete("acid-late")


def stop_the_source_first(reader: Reader) -> None:
    reader.turn_to("acid-a")
    reader.sql("INSERT INTO orders DEFAULT VALUES")
    reader.run("pgherd hibernate")
    reader.compare_status("Its commits end at")
    reader.replacements["0/5000028"] = reader.cluster().condition("Ready")["message"].rpartition(" ")[2]
    # The command refuses if the age of the data changes between its question and the answer.
    reader.turn_to("acid-b")
    reader.wait_for_status("acid-b-0 does not")
    reader.run("pgherd promote acid-b")
    assert reader.sql(f"{COUNT} WHERE NOT pg_is_in_recovery()", "acid-b") == 1


def test_retire() -> None:
    with reading("retire.md") as reader:
        shop = reader.create(**PREPARED, resources={"limits": {"cpu": "1", "memory": "1Gi"}})
        reader.wait_for_condition("BackedUp")
        reader.sql(orders(3), user="shop_owner_user")
        retired = shop.resource
        reader.replacements[UID[:8]] = (uid := retired["metadata"]["uid"])[:8]
        reader.replacements[UID] = uid
        reader.run("pgherd restore acid-shop --at latest")
        assert reader.sql("SELECT count(*) FROM data.orders", user="shop_reader_user") == 3
        assert shop.resource["spec"]["resources"] == retired["spec"]["resources"]
        reader.wait_for_condition("BackedUp")
        reader.run("--archive")
        assert not [file for file in reader.home.glob(f"localkube/archives/spilo/*/{uid}/**/*") if file.is_file()]
