"""Archives of a cluster are read without a server: its own, and those of deleted clusters of the same name."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from pgarchive.history import History
from pgherd.client.recovery.archive import content_of, locate_archive
from pgherd_instance.jobs.backup import read_archive
from tests.pgarchive.stored_upgrade import ROLLED_BACK, store_rolled_back_upgrade
from tests.pgarchive.timelines import time_of
from tests.support.servers.postgresql_server import binaries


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


@pytest.mark.usefixtures("bucket")
def test_an_unknown_cluster_name(capsys: pytest.CaptureFixture[str]) -> None:
    assert read_archive.main(["--deleted"]) == 0
    assert json.loads(capsys.readouterr().out) == []
