"""The store invariants, on each kind of store."""

from __future__ import annotations

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pgarchive.errors import AlreadyStored, ConfigurationError, Missing, Unavailable
from pgarchive.location import locate
from pgarchive.store import Store, open_store
from pgarchive.store.directory import INCOMING, DirectoryStore

LARGE = 20 << 20


def content(store: Store, name: str) -> bytes:
    return b"".join(store.read(name))


def test_an_object_is_read_completely_or_by_range(store: Store) -> None:
    store.write("a/b", [b"0123", b"456789"])
    assert content(store, "a/b") == b"0123456789"
    assert b"".join(store.read("a/b", 3)) == b"3456789"
    assert b"".join(store.read("a/b", 3, 4)) == b"3456"
    store.write("a/b", [b"new"])
    assert content(store, "a/b") == b"new"


def test_a_large_object_arrives_complete(store: Store) -> None:
    block = os.urandom(1 << 20)
    store.write("large", (block for _ in range(LARGE >> 20)))
    assert content(store, "large") == block * (LARGE >> 20)
    stored = store.stat("large")
    assert stored is not None
    assert stored.size == LARGE


def test_create_replaces_nothing(store: Store) -> None:
    store.create("wal/one", [b"first"])
    with pytest.raises(AlreadyStored, match="wal/one"):
        store.create("wal/one", [b"second"])
    assert content(store, "wal/one") == b"first"


def test_only_one_of_many_concurrent_creates_succeeds(store: Store) -> None:
    def create(number: int) -> int | None:
        try:
            store.create("contested", [str(number).encode()])
        except AlreadyStored:
            return None
        return number

    with ThreadPoolExecutor(8) as threads:
        winners = [number for number in threads.map(create, range(8)) if number is not None]
    assert [str(winner).encode() for winner in winners] == [content(store, "contested")]


@pytest.mark.parametrize("is_expected", [False, True])
def test_the_first_existing_name_is_found(store: Store, is_expected: bool) -> None:
    def find() -> str | None:
        found = store.find(["wal/05.lz4", "wal/05.zst", "wal/05.br", "wal/05"], is_expected=is_expected)
        return found and found.name

    assert find() is None
    for neighbour in ("04.zst", "05.0028.backup.lz4", "05.partial.lz4", "06"):
        store.write(f"wal/{neighbour}", [b"x"])
    assert find() is None
    for name in ("wal/05", "wal/05.br", "wal/05.zst", "wal/05.lz4"):
        store.write(name, [b"x"])
        assert find() == name


def test_a_missing_object(store: Store) -> None:
    with pytest.raises(Missing):
        store.read("nothing")
    assert store.stat("nothing") is None
    assert store.listing("nowhere").objects == ()
    assert list(store.tree("nowhere")) == []
    store.delete(["nothing"])


def test_a_listing_contains_only_its_folder(store: Store) -> None:
    for name in ("base/b/part", "base/b.json", "base/a/x/part", "base/c", "base2/d"):
        store.write(name, [b"."])
    listing = store.listing("base")
    assert [stored.name for stored in listing.objects] == ["base/b.json", "base/c"]
    assert listing.directories == ("base/a", "base/b")
    names = ["base/a/x/part", "base/b.json", "base/b/part", "base/c"]
    assert sorted(stored.name for stored in store.tree("base")) == names
    store.delete(names[:3])
    assert [stored.name for stored in store.tree("base")] == names[3:]


def test_a_listing_can_start_after_a_name(store: Store) -> None:
    for name in ("1", "1.lz4", "2.lz4", "3"):
        store.write(f"wal/{name}", [b"."])
    assert [stored.name for stored in store.tree("wal", after="wal/1")] == ["wal/1.lz4", "wal/2.lz4", "wal/3"]


@pytest.mark.parametrize("size", [10, LARGE])
def test_a_failed_upload_leaves_nothing(store: Store, size: int) -> None:
    def breaking() -> Iterator[bytes]:
        for _ in range(0, size, 1 << 20):
            yield bytes(min(size, 1 << 20))
        raise KeyError("the reader of the content failed")

    with pytest.raises(KeyError):
        store.write("broken", breaking())
    assert list(store.tree("")) == []


def test_an_unmounted_folder_is_not_an_empty_archive(tmp_path: Path) -> None:
    store = DirectoryStore(tmp_path / "not-mounted")
    with pytest.raises(Unavailable, match="mount"):
        store.write("one", [b""])
    with pytest.raises(Unavailable, match="mount"):
        store.listing("wal_005")
    with pytest.raises(Unavailable, match="mount"):
        store.read("wal_005/one")
    assert not (tmp_path / "not-mounted").exists()


def test_leftovers_of_a_killed_writer_are_removed_after_a_day(tmp_path: Path) -> None:
    store = DirectoryStore(tmp_path)
    store.write("one", [b"1"])
    old, new = tmp_path / INCOMING / "old", tmp_path / INCOMING / "new"
    old.write_bytes(b"")
    new.write_bytes(b"")
    os.utime(old, (0, 0))
    store.write("two", [b"2"])
    assert not old.exists()
    assert new.exists()


def test_a_store_that_does_not_answer_is_named_without_its_token() -> None:
    variables = {
        "WALG_AZ_PREFIX": "azure://container/path",
        "AZURE_STORAGE_ACCOUNT": "account",
        "AZURE_STORAGE_SAS_TOKEN": "sv=2021&sig=secretsecret",
        "AZURE_STORAGE_ENDPOINT": "http://127.0.0.1:9",
    }
    with pytest.raises(Unavailable, match="azure://container/path") as raised:
        open_store(variables, patience=0).read("one")
    assert "secretsecret" not in str(raised.value)


def test_variables_of_s3() -> None:
    keys = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "clear-text"}
    amazon = locate({"WALE_S3_PREFIX": "s3://bucket/spilo/a/wal/18/", "AWS_REGION": "eu-central-1", **keys})
    assert str(amazon) == "s3://bucket/spilo/a/wal/18"
    assert amazon.options["virtual_hosted_style_request"] is True
    assert "clear-text" not in repr(amazon)
    own = locate({"WALG_S3_PREFIX": "s3://bucket", "WALE_S3_ENDPOINT": "http+path://minio:9000", **keys})
    assert own.options["endpoint"] == "http://minio:9000"
    assert own.options["virtual_hosted_style_request"] is False
    hosted = locate({"WALG_S3_PREFIX": "s3://b", "AWS_ENDPOINT": "https://minio", "AWS_S3_FORCE_PATH_STYLE": "false"})
    assert hosted.options["endpoint"] == "https://b.minio"


def test_google_storage_without_tls_gets_no_machine_token() -> None:
    variables = {"WALG_GS_PREFIX": "gs://bucket/path", "GCS_ENDPOINT": "http://127.0.0.1:1"}
    assert locate(variables).options["bearer_token"] == "anonymous"
    assert "bearer_token" not in locate({"WALG_GS_PREFIX": "gs://bucket/path"}).options


def test_variables_without_a_store_are_refused_with_a_fix() -> None:
    with pytest.raises(ConfigurationError, match="WALG_S3_PREFIX is not set; set it"):
        locate({})
    with pytest.raises(ConfigurationError, match="WALG_SSH_PREFIX names a kind of store that is not supported"):
        locate({"WALG_SSH_PREFIX": "ssh://host/path"})
    with pytest.raises(ConfigurationError, match="WALG_S3_PREFIX is 'bucket'; write it as s3://bucket/path"):
        locate({"WALG_S3_PREFIX": "bucket"})
