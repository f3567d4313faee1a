"""The stored archives of a cluster that ran PostgreSQL 17, then 18 from hour 19 to hour 26, and then 17 again."""

from __future__ import annotations

import os
import struct
from collections.abc import Iterable
from datetime import UTC, datetime
from functools import cache
from pathlib import Path

import lz4.frame
from google_crc32c import value as crc32c

from pgarchive import sentinel, switches
from pgarchive.archive import open_archive
from pgarchive.codec import tar
from pgarchive.history import TICK, Generation, History, SwitchKind
from pgarchive.names import SEGMENT_SIZE, WAL_DIRECTORY, BackupName, Segment
from pgarchive.wal_records import PAGE
from tests.pgarchive.timelines import full_backup, time_of

OLD, NEW = Generation("17", 17), Generation("18", 18)
UPGRADED = History.begin(OLD, time_of(1)).after(SwitchKind.IN_PLACE, OLD, NEW, time_of(19) + TICK)
ROLLED_BACK = UPGRADED.after(SwitchKind.ROLLBACK, NEW, OLD, time_of(26))


def store_rolled_back_upgrade(root: Path, history: History) -> None:
    """Write the version directories below ``root``. Each segment has one commit, at the time of its upload."""
    for generation, first, hours in ((OLD, 10, [*range(10, 20), *range(27, 37)]), (NEW, 21, range(21, 26))):
        store_version(root, first, hours, generation)
    switches.upload(open_archive({"WALG_FILE_PREFIX": str(root / str(OLD.major))}).stores, history)


def store_version(root: Path, first: int, hours: Iterable[int], generation: Generation = OLD) -> None:
    """Write one version's directory, with a backup in segment ``first``, and one segment for each hour."""
    directory = root / str(generation.major)
    (directory / WAL_DIRECTORY).mkdir(parents=True)
    archive = open_archive({"WALG_FILE_PREFIX": str(directory)})
    backup = full_backup(first, generation=generation)
    part = f"{BackupName.parse(backup.name).directory}/tar_partitions/part_001.tar"
    archive.store.write(part, [tar.END])
    archive.store.write(BackupName.parse(backup.name).sentinel, [sentinel.sentinel(backup)])
    for number, hour in enumerate(hours, first):
        file = directory / WAL_DIRECTORY / f"{Segment(1, number)}.lz4"
        file.write_bytes(_compressed_segment(number, time_of(hour)))
        os.utime(file, (time_of(hour).timestamp(),) * 2)


def _compressed_segment(number: int, commit: datetime) -> bytes:
    data = struct.pack("<BBq", 255, 8, (commit - datetime(2000, 1, 1, tzinfo=UTC)) // TICK)
    header = struct.pack("<IIQBBxx", 24 + len(data), 1000, 0, 0, 1)
    page = struct.pack("<8xQ24x", number * SEGMENT_SIZE) + header + struct.pack("<I", crc32c(data + header)) + data
    return lz4.frame.compress(page.ljust(PAGE, b"\0")) + _unwritten_pages()


@cache
def _unwritten_pages() -> bytes:
    return lz4.frame.compress(bytes(SEGMENT_SIZE - PAGE))
