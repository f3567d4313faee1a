"""Files must be on disk before a restored directory may be started."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgarchive.system.durability import has_syncfs, sync_tree


@pytest.fixture
def without_device() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        yield Path(folder)


def test_one_call_syncs_a_file_system_on_a_block_device(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if not has_syncfs(tmp_path):
        pytest.skip("the temporary folder is not on a block device")
    monkeypatch.setattr(os, "fsync", lambda _: pytest.fail("a file was synced by itself"))
    (tmp_path / "file").touch()
    sync_tree(tmp_path, threads=3)


def test_each_file_is_synced_if_a_tablespace_has_no_block_device(
    tmp_path: Path, without_device: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    data, tablespace = tmp_path / "data", without_device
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
