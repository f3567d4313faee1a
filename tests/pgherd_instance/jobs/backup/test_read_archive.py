"""Archives of a cluster are read without a server: its own, and those of deleted clusters of the same name."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from pgherd_instance.jobs.backup import read_archive


def test_the_archive_with_the_newest_data_wins_over_the_one_with_the_newest_backup() -> None:
    """The archive of version 18 remains from a rolled-back upgrade."""
    taken_back = {
        "backups": [{"finished": "2026-12-23T08:30:00+00:00"}],
        "windows": [{"end": "2026-12-23T08:31:00+00:00"}],
    }
    serves = {"backups": [{"finished": "2026-12-23T08:20:00+00:00"}], "windows": [{"end": "2026-12-23T09:14:00+00:00"}]}
    assert max([taken_back, serves], key=read_archive.newest) is serves


def test_an_unknown_cluster_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "spilo").mkdir()
    given = {"SCOPE": "acid-x", "WAL_S3_BUCKET": "on-this-machine", "PGHERD_BUCKETS": str(tmp_path), "HOSTNAME": "x"}
    for name, value in {**given, "POD_IP": "127.0.0.1", "PGHERD_POD_ROOT": str(tmp_path)}.items():
        monkeypatch.setenv(name, value)
    assert read_archive.main(["--deleted"]) == 0
    assert json.loads(capsys.readouterr().out) == []
