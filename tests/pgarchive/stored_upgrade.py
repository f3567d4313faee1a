"""The stored archives of a cluster that ran PostgreSQL 17, then 18 from hour 19 to hour 26, and then 17 again."""

from __future__ import annotations

import os
from pathlib import Path

from pgarchive import sentinel, switches
from pgarchive.archive import open_archive
from pgarchive.history import TICK, Generation, History, SwitchKind
from pgarchive.names import WAL_DIRECTORY, BackupName, Segment
from tests.pgarchive.timelines import full_backup, time_of

OLD, NEW = Generation("17", 17), Generation("18", 18)
UPGRADED = History.begin(OLD, time_of(1)).after(SwitchKind.IN_PLACE, OLD, NEW, time_of(19) + TICK)
ROLLED_BACK = UPGRADED.after(SwitchKind.ROLLBACK, NEW, OLD, time_of(26))


def store_rolled_back_upgrade(root: Path, history: History) -> None:
    """Write the version directories below ``root``. The segments have their upload times, and no content."""
    for generation, first, hours in ((OLD, 10, [*range(10, 20), *range(27, 37)]), (NEW, 21, range(21, 26))):
        directory = root / str(generation.major)
        (directory / WAL_DIRECTORY).mkdir(parents=True)
        archive = open_archive({"WALG_FILE_PREFIX": str(directory)})
        backup = full_backup(first, generation=generation)
        archive.store.write(BackupName.parse(backup.name).sentinel, [sentinel.sentinel(backup)])
        for number, hour in enumerate(hours, first):
            file = directory / WAL_DIRECTORY / f"{Segment(1, number)}.lz4"
            file.touch()
            os.utime(file, (time_of(hour).timestamp(),) * 2)
        if generation == OLD:
            switches.upload(archive.stores, history)
