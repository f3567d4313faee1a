"""The archiver requests a check when the newest chain or its WAL changes in the store."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import pytest

from pgarchive import damage, inventory
from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.archiver.chain_watch import PAGE, SEGMENTS, ChainWatch
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.expiry import renewal
from pgarchive.inventory import Inventory
from pgarchive.names import SEGMENT_SIZE, BackupName, Segment
from pgherd_instance.system.volume import VolumeLayout

FULL = BackupName(str(Segment(1, 2)))
NEWEST = BackupName(str(Segment(1, 4)), FULL.start)
PART = f"{FULL.directory}/tar_partitions/part_001.tar.lz4"
HISTORY = "wal_005/00000002.history.lz4"


def wal(number: int) -> str:
    """Timeline 2 begins in segment 6."""
    return f"wal_005/{Segment(1 if number < 6 else 2, number)}.lz4"


@dataclass
class Leader:
    data: Path
    folder: Path
    archive: Archive
    watch: ChainWatch

    def store(self, *names: str) -> None:
        for file in map(self.folder.joinpath, names):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.touch()

    def complete(self, number: int, state: str) -> None:
        (self.data / f"pg_wal/{Segment(2, number)}").touch()
        (self.data / f"pg_wal/archive_status/{Segment(2, number)}.{state}").touch()

    def requests_check(self) -> bool:
        request = VolumeLayout(self.data).check_needed
        request.unlink(missing_ok=True)
        self.watch.step()
        return request.exists()


@pytest.fixture
def leader(tmp_path: Path) -> Leader:
    data, folder = tmp_path / "data", tmp_path / "archive"
    (data / "pg_wal/archive_status").mkdir(parents=True)
    (data / "pg_wal/00000002.history").write_text("1\t0/6000100")
    archive = open_archive({"WALG_FILE_PREFIX": str(folder)})
    leader = Leader(data, folder, archive, ChainWatch(data, archive.wal))
    leader.store(FULL.sentinel, NEWEST.sentinel, PART, HISTORY, *map(wal, range(2, 9)))
    leader.complete(8, "done")
    sentinels = inventory.digest_of_sentinels(archive.store)
    chain = inventory.digests_of_backups(archive.store, [str(FULL), str(NEWEST)])
    inventory.write(data, Inventory(str(archive.store), sentinels, chain, SEGMENT_SIZE))
    return leader


@pytest.mark.parametrize("lost", [FULL.sentinel, NEWEST.sentinel, PART, HISTORY, wal(4), wal(6), wal(8)])
def test_a_lost_object_causes_one_check(leader: Leader, lost: str) -> None:
    assert not leader.requests_check()
    (leader.folder / lost).unlink()
    assert leader.requests_check()
    assert not leader.requests_check()


def test_a_loss_is_noticed_among_more_objects_than_one_request_lists(leader: Leader) -> None:
    older = BackupName(str(Segment(1, 1)))
    leader.store(*(f"{older.directory}/tar_partitions/part_{number}.tar.lz4" for number in range(PAGE)))
    assert not leader.requests_check()
    (leader.folder / PART).unlink()
    assert leader.requests_check()


def test_a_timeline_without_a_complete_segment_gets_its_history_file_back(leader: Leader) -> None:
    archive, pg_wal = leader.archive, leader.data / "pg_wal"
    (pg_wal / "00000003.history").write_text("1\t0/6000100\n2\t0/9000100")
    (pg_wal / f"archive_status/{Segment(3, 9)}.ready").touch()
    (pg_wal / "archive_status/00000003.history.ready").touch()
    assert not leader.requests_check()
    (pg_wal / "archive_status/00000003.history.ready").unlink()
    assert leader.requests_check()
    own = WalDirectory(leader.data, "").timeline(3)
    renewal.renew_histories(archive, read_contents(archive), pg_wal, own)
    assert archive.wal.timeline(3) == own


def test_a_proof_causes_a_check(leader: Leader) -> None:
    leader.store(f"{NEWEST.directory}/proof.json")
    assert leader.requests_check()


def test_uploads_in_progress_cause_no_check(leader: Leader) -> None:
    leader.complete(9, "ready")
    leader.complete(10, "ready")
    leader.store(wal(10), f"{BackupName(str(Segment(2, 9))).directory}/maker")
    assert not leader.requests_check()


def test_a_backup_history_file_does_not_hide_its_segment(leader: Leader) -> None:
    leader.store(*map(wal, range(9, 31)), f"wal_005/{Segment(2, 30)}.00000028.backup.lz4")
    leader.complete(30, "done")
    assert not leader.requests_check()


def test_much_wal_takes_several_steps(leader: Leader) -> None:
    leader.store(*map(wal, range(9, SEGMENTS + 9)))
    leader.complete(SEGMENTS + 9, "done")
    assert [leader.requests_check() for _ in range(2)] == [False, True]


def test_recorded_damage_causes_a_check_and_ends_with_a_repair(leader: Leader) -> None:
    archive = leader.archive
    damage.record(archive, str(FULL), "a changed byte")
    assert leader.requests_check()
    assert damage.read(archive, str(FULL), archive.store.tree(FULL.directory)) == "a changed byte"
    archive.store.write(PART, [b"repaired"])
    assert damage.read(archive, str(FULL), archive.store.tree(FULL.directory)) == ""
