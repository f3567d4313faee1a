"""A pod without a cluster finds the archives of a namespace, and deletes one only if nothing uses it."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from uuid import UUID

import pytest

from pgarchive.expiry import erasure
from pgarchive.ownership import description, heartbeat, record
from pgarchive.store import Store, open_store
from pgherd.client.recovery.deleted import described
from pgherd.client.recovery.retired import restore_of
from pgherd_instance.jobs.backup import deleted_archives
from tests.pgarchive.stored_upgrade import ROLLED_BACK, store_rolled_back_upgrade, store_version
from tests.support.servers.postgresql_server import binaries

SHOP, WIKI, LIVE, OTHER = (str(UUID(int=number)) for number in range(1, 5))


@pytest.fixture
def bucket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    given = {"SCOPE": "any-0123456789ab", "POD_NAMESPACE": "prod", "HOSTNAME": "x", "POD_IP": "127.0.0.1"}
    given |= {"WAL_S3_BUCKET": "on-this-machine", "PGHERD_BUCKETS": str(tmp_path), "PGHERD_POD_ROOT": str(tmp_path)}
    for name, value in {**given, "WAL_BUCKET_SCOPE_PREFIX": ""}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.delenv("KUBECONFIG", raising=False)
    (tmp_path / "usr/lib/postgresql").mkdir(parents=True)
    for major in (17, 18):
        (tmp_path / f"usr/lib/postgresql/{major}").symlink_to(binaries(major))
    return tmp_path / "spilo"


def archive(bucket: Path, name: str, uid: str, namespace: str = "prod", site: str = "") -> Store:
    store_version(root := bucket / name / uid / "wal", 10, [10, 11])
    store = open_store({"WALG_FILE_PREFIX": str(root)})
    if namespace:
        record.write(store, record.Record(record.Cluster(namespace, name, uid, site)))
    return store


@pytest.fixture
def shop(bucket: Path, monkeypatch: pytest.MonkeyPatch) -> Store:
    monkeypatch.setenv("SCOPE", "acid-shop")
    return archive(bucket, "acid-shop", SHOP)


def files(folder: Path) -> set[Path]:
    return {file for file in folder.rglob("*") if file.is_file()}


def found(**options: bool) -> list[tuple[str, str]]:
    stored = deleted_archives.find(**{"every_name": True, "every_namespace": False, **options}, existing={LIVE})
    return [(one["name"], one["uid"]) for one in stored]


def test_all_names_of_the_namespace_are_found(bucket: Path) -> None:
    assert found() == []
    for name, uid, namespace in (("shop", SHOP, "prod"), ("shop", LIVE, "prod"), ("shop", OTHER, "staging")):
        archive(bucket, name, uid, namespace)
    archive(bucket, "spilo-made", "", namespace="")
    assert found() == [("shop", SHOP), ("spilo-made", "")]
    assert found(every_namespace=True) == [("shop", SHOP), ("shop", OTHER), ("spilo-made", "")]


def test_paths_that_begin_with_the_namespace_are_found(bucket: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("WAL_BUCKET_SCOPE_PREFIX")
    for name in ("prod-shop", "staging-shop"):
        archive(bucket, name, "", namespace="")
    assert found() == [("shop", "")]


def test_a_damaged_archive_hides_no_other(bucket: Path) -> None:
    archive(bucket, "shop", SHOP).write(description.OBJECT, [b"{"])
    archive(bucket, "wiki", WIKI)
    damaged, sound = map(described, deleted_archives.find(every_name=True, every_namespace=False, existing=()))
    assert "is not a JSON object" in (damaged.problem or "")
    assert (len(damaged.backups), len(sound.backups), sound.problem) == (1, 1, None)


@pytest.mark.usefixtures("shop")
def test_an_archive_without_a_manifest_can_be_restored() -> None:
    (stored,) = deleted_archives.find(every_name=False, every_namespace=False, existing=())
    planned = restore_of(described(stored), "prod", "latest", "acid-shop")
    spec = planned.manifest["spec"]
    assert spec["clone"] == {"cluster": "acid-shop", "uid": SHOP, "timestamp": "latest"}
    assert (spec["postgresql"], spec["numberOfInstances"]) == ({"version": "17"}, 1)
    assert planned.warnings[0].startswith("the archive has no manifest")


def test_only_the_named_archive_and_its_copy_are_deleted(bucket: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCOPE", "acid-shop")
    monkeypatch.setenv("COPY_WAL_S3_BUCKET", "on-this-machine/far")
    archive(bucket, "acid-shop", LIVE)
    # The archive of a copy may be below that of its source.
    archive(bucket / "acid-shop" / SHOP / "wal", "prod-acid-then", "")
    others = files(bucket.parent / "spilo")
    for root in (bucket / "acid-shop" / SHOP / "wal", bucket.parent / "far/spilo/acid-shop" / SHOP / "wal"):
        store_rolled_back_upgrade(root, ROLLED_BACK)
        store = open_store({"WALG_FILE_PREFIX": str(root)})
        record.write(store, record.Record(record.Cluster("prod", "acid-shop", SHOP)))
        description.store(store, {"manifest": {}})
    count = len(files(bucket) - others) + len(files(bucket.parent / "far"))
    assert deleted_archives.erase(SHOP) == {"objects": count, "copy_problem": ""}
    assert (files(bucket), files(bucket.parent / "far")) == (others, set())
    assert found(every_name=False) == []


@pytest.mark.parametrize(
    ("use", "refusal"),
    [
        (lambda root: root.delete([record.RECORD]), "names no owner"),
        (lambda root: record.take_over(root, record.Cluster("staging", "acid-shop")), "data of staging/acid-shop"),
        (lambda root: record.join(root, record.Cluster("prod", "acid-twin")), "data of prod/acid-twin"),
        (lambda root: record.take_over(root, record.Cluster("prod", "acid-shop", SHOP, "far")), "another Kubernetes"),
        (lambda root: root.write("17/holds/base_00000001000000000000000A.3600.a", [b""]), "may be reading"),
    ],
    ids=["no owner", "other namespace", "shared", "other site", "held"],
)
def test_an_archive_that_may_be_in_use_stays(bucket: Path, shop: Store, use, refusal: str) -> None:
    use(shop)
    before = files(bucket)
    with pytest.raises(erasure.InUse, match=refusal):
        deleted_archives.erase(SHOP)
    assert files(bucket) == before


@pytest.fixture
def beating(shop: Store) -> Iterator[None]:
    stop = threading.Event()

    def beat() -> None:
        while not stop.wait(0.1):
            heartbeat.send(shop, None)

    heartbeat.send(shop, None)
    (thread := threading.Thread(target=beat)).start()
    yield
    stop.set()
    thread.join()


@pytest.mark.usefixtures("beating")
def test_a_cluster_that_kubernetes_does_not_show_keeps_its_archive(bucket: Path) -> None:
    with pytest.raises(erasure.InUse, match="a running cluster still writes"):
        deleted_archives.erase(SHOP)
    assert list(bucket.rglob("*_sentinel.json"))


def test_an_old_heartbeat_delays_nothing(bucket: Path, shop: Store) -> None:
    heartbeat.send(shop, None)
    (file,) = bucket.rglob("heartbeats/*")
    os.utime(file, (time.time() - heartbeat.SILENT_AFTER,) * 2)
    deleted_archives.erase(SHOP)
    assert not files(bucket)


def test_an_interrupted_deletion_is_still_listed(bucket: Path, shop: Store) -> None:
    shop.delete([stored.name for stored in shop.tree("17")])
    assert found(every_name=False) == [("acid-shop", SHOP)]
    deleted_archives.erase(SHOP)
    assert not files(bucket)
