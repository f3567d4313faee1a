"""WAL moves between the volumes intact, wherever the process dies, and only WAL without an owner is deleted."""

from __future__ import annotations

import itertools
import os
import shutil
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from pgherd_instance.postgres.wal_placement import basebackup_options, place_all, place_wal, repair
from pgherd_instance.system.volume import VolumeLayout
from pgherd_instance.system.wal_volume import WalVolume, is_lost
from pgjobs.wal_volume import MOUNT, VARIABLE
from tests.pgarchive.databases import place
from tests.pgherd_instance.small_disks import small_disk
from tests.support.host.scratch import scratch_folder

FILES = {"segment": b"commits", "archive_status/segment.ready": b""}
CHANGES = {"open", "os.mkdir", "os.remove", "os.rename", "os.rmdir", "os.symlink"}
KILLED = 9
forks = pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")


@pytest.fixture
def tmp_path() -> Iterator[Path]:
    """Use the memory, because each move flushes every file."""
    folder = scratch_folder("pgw-")
    yield folder
    shutil.rmtree(folder)


@pytest.fixture(autouse=True)
def volume(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WalVolume:
    monkeypatch.setenv("PGHERD_POD_ROOT", str(tmp_path))
    monkeypatch.setenv(VARIABLE, "use")
    Path(f"{tmp_path}{MOUNT}/pgroot").mkdir(parents=True)
    return WalVolume.of_pod()


@pytest.fixture
def layout(tmp_path: Path) -> VolumeLayout:
    return VolumeLayout(with_wal(tmp_path / "pgroot/data"))


def with_wal(data: Path) -> Path:
    (data / "pg_wal/archive_status").mkdir(parents=True)
    for name, content in FILES.items():
        (data / "pg_wal" / name).write_bytes(content)
    return data


def wal_of(data: Path) -> dict[str, bytes]:
    wal = (data / "pg_wal").resolve()
    return {str(file.relative_to(wal)): file.read_bytes() for file in wal.rglob("*") if file.is_file()}


def dies(work: Callable[[], object], step: int) -> bool:
    """Run it in a process that ends, without any cleanup, before its ``step``-th access to a file."""
    if not (child := os.fork()):
        steps = itertools.count()
        sys.addaudithook(lambda event, _: event in CHANGES and next(steps) == step and os._exit(KILLED))
        try:
            work()
        finally:
            os._exit(0)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == KILLED


def kill_at_each_step(layout: VolumeLayout, volume: WalVolume, monkeypatch: pytest.MonkeyPatch) -> None:
    original = wal_of(layout.data)
    for step in itertools.count():
        deaths = 0
        for stage in ("use", "vacate"):
            monkeypatch.setenv(VARIABLE, stage)
            deaths += dies(lambda: place_wal(layout.data), step)
            assert not (layout.data / "pg_wal").exists() or wal_of(layout.data) == original
            volume.collect(layout, streams=True)
            repair(layout)
            assert wal_of(layout.data) == original
            assert place_wal(layout.data) == ""
            assert [entry.name for entry in layout.data.glob("pg_wal*")] == ["pg_wal"]
            assert volume.directories() == ([(layout.data / "pg_wal").resolve()] if stage == "use" else [])
        if not deaths:
            assert step > 20
            return


@forks
@pytest.mark.system
def test_a_move_can_die_at_each_step(layout, volume, monkeypatch):
    kill_at_each_step(layout, volume, monkeypatch)


@forks
@pytest.mark.system
@pytest.mark.long
@pytest.mark.parametrize("major", [12, 18])
def test_a_crashed_server_recovers_from_moved_wal(major, volume, monkeypatch):
    with place(major) as database:
        database.program("initdb", "-D", database.data, "-U", "postgres", "--no-sync", "--wal-segsize=1")
        with database.running(min_wal_size="2MB", max_wal_size="4MB") as server:
            server.execute("CHECKPOINT")
            server.execute("CREATE TABLE only_in_wal AS SELECT 42")
            assert "still running" in place_wal(database.data)
            database.stop("immediate")
        kill_at_each_step(VolumeLayout(database.data), volume, monkeypatch)
        monkeypatch.setenv(VARIABLE, "use")
        assert place_wal(database.data) == ""
        with database.running() as server:
            assert server.execute("TABLE only_in_wal").fetchall() == [(42,)]


def test_wal_follows_its_data_through_a_swap_and_back_to_the_data_volume(layout, volume, monkeypatch):
    for directory in (layout.data, with_wal(layout.new), with_wal(layout.staging)):
        place_wal(directory)
    layout.data.rename(layout.previous("1"))
    layout.new.rename(layout.data)
    shutil.rmtree(layout.staging)
    volume.collect(layout)
    assert len(volume.directories()) == 2
    monkeypatch.setenv(VARIABLE, "vacate")
    place_all(layout)
    assert volume.directories() == []
    assert wal_of(layout.data) == wal_of(layout.previous("1")) == FILES


def test_the_wal_of_a_lost_data_volume_stays_until_the_member_streams(layout, volume):
    place_wal(layout.data)
    shutil.rmtree(layout.root)
    place_wal(with_wal(layout.data))
    volume.collect(layout)
    assert len(volume.directories()) == 2
    volume.collect(layout, streams=True)
    assert volume.directories() == [(layout.data / "pg_wal").resolve()]


@pytest.mark.parametrize("stage", ["use", "vacate", ""])
def test_lost_wal_is_never_replaced_by_an_empty_directory(stage, layout, volume, monkeypatch):
    place_wal(layout.data)
    place_wal(with_wal(layout.staging))
    shutil.rmtree(volume.root)
    monkeypatch.setenv(VARIABLE, stage)
    repair(layout)
    place_all(layout)
    assert is_lost(layout.data)
    assert not layout.staging.exists()


def test_a_copy_keeps_its_directory_before_it_has_a_link(layout, volume):
    directory = Path(basebackup_options(layout.staging)[0].removeprefix("--waldir="))
    directory.mkdir()
    volume.collect(layout)
    assert directory.exists()


def test_a_link_of_the_user_stays_without_the_field(layout, tmp_path, monkeypatch):
    monkeypatch.delenv(VARIABLE)
    (layout.data / "pg_wal").symlink_to((layout.data / "pg_wal").rename(tmp_path / "own"))
    repair(layout)
    place_all(layout)
    assert (layout.data / "pg_wal").readlink() == tmp_path / "own"


def test_wal_that_does_not_fit_stays(layout, volume):
    with small_disk(volume.root.parent, 8) as is_mounted:
        if not is_mounted:
            pytest.skip("mounting a small file system needs root")
        assert "spec.walVolume.size" in place_wal(layout.data)
    assert wal_of(layout.data) == FILES
