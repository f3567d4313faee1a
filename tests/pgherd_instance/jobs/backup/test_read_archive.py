"""Archives of a cluster are read without a server: its own, and those of deleted clusters of the same name."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from uuid import UUID

import pytest

from pgarchive.history import History
from pgherd.client.recovery.archive import content_of, locate_archive
from pgherd_instance.jobs.backup import read_archive
from pgherd_instance.system.errors import InstanceError
from tests.pgarchive.stored_upgrade import ROLLED_BACK, store_rolled_back_upgrade, store_version
from tests.pgarchive.timelines import time_of
from tests.support.host.addresses import free_port
from tests.support.servers.postgresql_server import binaries
from tests.support.stores.google_storage import BUCKET, google_storage
from tests.support.stores.object_stores import S3_KEYS
from tests.support.stores.scripted_store import scripted_store


@pytest.fixture
def bucket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the directory of all clusters, for a pod that has PostgreSQL 17 and 18."""
    (tmp_path / "spilo").mkdir()
    given = {"SCOPE": "acid-x", "WAL_S3_BUCKET": "on-this-machine", "PGHERD_BUCKETS": str(tmp_path), "HOSTNAME": "x"}
    for name, value in {**given, "POD_IP": "127.0.0.1", "PGHERD_POD_ROOT": str(tmp_path)}.items():
        monkeypatch.setenv(name, value)
    (tmp_path / "usr/lib/postgresql").mkdir(parents=True)
    for major in (17, 18):
        (tmp_path / f"usr/lib/postgresql/{major}").symlink_to(binaries(major))
    return tmp_path / "spilo"


def test_no_request_is_repeated_or_concerns_an_unused_version(
    bucket: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    store_version(bucket / "acid-x/wal", 10, [10, 11])
    with google_storage() as storage, scripted_store(storage.address) as proxy:
        for file in filter(Path.is_file, bucket.rglob("*")):
            storage.objects[str(file.relative_to(bucket.parent))] = file.read_bytes()
        monkeypatch.delenv("WAL_S3_BUCKET")
        monkeypatch.delenv("PGHERD_BUCKETS")
        monkeypatch.setenv("WAL_GS_BUCKET", BUCKET)
        monkeypatch.setenv("GCS_ENDPOINT", proxy.address)
        assert read_archive.main([]) == 0
    assert [entry["major"] for entry in json.loads(capsys.readouterr().out)] == ["17"]
    asked = [str((call.identity, call.query.get("prefix"))) for call in proxy.calls]
    assert len(asked) == len(set(asked)) <= 21
    assert not any("/18/" in one for one in asked)


@pytest.mark.parametrize("arguments", [[], ["--deleted"]], ids=["running", "deleted"])
@pytest.mark.parametrize("history", [ROLLED_BACK, History()], ids=["recorded", "not recorded"])
def test_the_archive_with_the_newest_data_wins_over_the_one_with_the_newest_backup(
    bucket: Path, capsys: pytest.CaptureFixture[str], history: History, arguments: list[str]
) -> None:
    """The archive of version 18 remains from a rolled-back upgrade."""
    store_rolled_back_upgrade(bucket / "acid-x/wal", history)
    assert read_archive.main(arguments) == 0
    current, other = map(content_of, json.loads(capsys.readouterr().out))
    assert (current.major, other.major) == (17, 18)
    both = replace(current, others=[other])
    assert [locate_archive(both, time_of(hour)).major for hour in (15, 24, 30)] == [17, 18, 17]
    assert not any(window.covers(time_of(24)) for window in current.windows)


@pytest.mark.parametrize("is_used", [True, False], ids=["used bucket", "unused bucket"])
def test_an_unknown_cluster_name(bucket: Path, capsys: pytest.CaptureFixture[str], *, is_used: bool) -> None:
    if not is_used:
        bucket.rmdir()
    assert read_archive.main(["--deleted"]) == 0
    assert json.loads(capsys.readouterr().out) == []


def test_the_earlier_copies_of_a_name_are_listed(
    bucket: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    earlier, own = (str(UUID(int=number)) for number in (1, 2))
    monkeypatch.setenv("COPY_WAL_BUCKET_SCOPE_SUFFIX", f"/{own}")
    monkeypatch.setenv("COPY_WAL_S3_BUCKET", "on-this-machine/offsite")
    for path in (f"{earlier}/wal", "wal"):
        store_rolled_back_upgrade(bucket.parent / "offsite/spilo/acid-x" / path, ROLLED_BACK)
    (bucket.parent / f"offsite/spilo/acid-x/{own}/wal").mkdir(parents=True)
    assert read_archive.main(["--deleted", "--copy"]) == 0
    listed = json.loads(capsys.readouterr().out)
    assert [(entry["uid"], entry["major"]) for entry in listed] == [(earlier, "17"), (earlier, "18")]


def test_the_copy_is_listed_by_itself_and_an_unreachable_one_is_named_at_once(
    bucket: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    uid = str(UUID(int=1))
    monkeypatch.setenv("COPY_WAL_BUCKET_SCOPE_SUFFIX", f"/{uid}")
    monkeypatch.setenv("COPY_WAL_S3_BUCKET", "on-this-machine/offsite")
    store_rolled_back_upgrade(bucket.parent / f"offsite/spilo/acid-x/{uid}/wal", ROLLED_BACK)
    assert read_archive.main(["--copy"]) == 0
    listed = json.loads(capsys.readouterr().out)
    assert [(entry["uid"], entry["major"]) for entry in listed] == [(uid, "17"), (uid, "18")]

    closed = {"WAL_S3_BUCKET": "offsite", "AWS_ENDPOINT": f"http://127.0.0.1:{free_port('127.0.0.1')}", **S3_KEYS}
    for name, value in closed.items():
        monkeypatch.setenv(f"COPY_{name}", value)
    monkeypatch.setattr(read_archive, "FOR_COPY", 0.1)
    with pytest.raises(InstanceError, match=r"did not answer.*spec\.backup\.copy\.endpoint"):
        read_archive.main(["--copy"])
