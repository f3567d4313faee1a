"""A replica without a leader reports a backup only if an empty member would restore that one."""

from __future__ import annotations

from pathlib import Path

import pytest

from pgarchive import sentinel, switches
from pgarchive.archive import open_archive
from pgarchive.history import Generation, History, SwitchKind
from pgarchive.names import BackupName
from pgherd_instance.generations.stranded import backup_state
from tests.pgarchive.timelines import full_backup, time_of

OLD, NEW = Generation("1", 18), Generation("2", 18)
RESTORED = History.begin(OLD, time_of(1)).after(SwitchKind.RESTORE, OLD, NEW, time_of(15))
ROLLED_BACK = RESTORED.after(SwitchKind.ROLLBACK, NEW, OLD, time_of(25))


@pytest.mark.parametrize(
    ("history", "old", "new"),
    [(RESTORED, "missing", "exists"), (ROLLED_BACK, "exists", "missing")],
    ids=["the rollback has not reached the archive", "it has"],
)
def test_only_a_backup_of_the_latest_data_counts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, history: History, old: str, new: str
) -> None:
    (directory := tmp_path / "wal/18").mkdir(parents=True)
    variables = {"WALG_FILE_PREFIX": str(directory)}
    monkeypatch.setenv("WALG_FILE_PREFIX", str(directory))
    archive = open_archive(variables)
    for backup in (full_backup(10, generation=OLD), full_backup(20, timeline=65538, generation=NEW)):
        archive.store.write(BackupName.parse(backup.name).sentinel, [sentinel.sentinel(backup)])
    switches.upload(archive.stores, history)
    assert [backup_state(variables, data.identifier) for data in (OLD, NEW)] == [old, new]
