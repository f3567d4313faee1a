"""Files must be on disk before a restored directory may be started."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from pgarchive.durability import sync_tree


def test_all_files_and_folders_are_synced_also_those_of_tablespaces(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    data, tablespace = tmp_path / "data", tmp_path / "tablespace"
    for folder in (data / "base" / "5", data / "pg_tblspc", tablespace / "PG_18"):
        folder.mkdir(parents=True)
    (data / "pg_tblspc" / "16384").symlink_to(tablespace)
    for number in range(50):
        (data / "base" / "5" / str(number)).touch()
        (tablespace / "PG_18" / str(number)).touch()
    synced, fsync = [], os.fsync

    def noted(descriptor: int) -> None:
        fsync(descriptor)
        synced.append(os.fstat(descriptor).st_ino)

    monkeypatch.setattr(os, "fsync", noted)
    sync_tree(data, threads=3)

    there = [data, *data.rglob("*"), *tablespace.rglob("*")]
    assert sorted(synced) == sorted(path.stat().st_ino for path in there)
