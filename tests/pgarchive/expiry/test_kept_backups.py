"""A permanent backup outlives the retention in both stores, can be restored from each, and expires once released."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from pgarchive import recovery, target_search
from pgarchive.archive import Archive, backups, open_archive, read_contents
from pgarchive.backup import backup, full
from pgarchive.choose import Impossible, Target, all_windows
from pgarchive.copy import comparison
from pgarchive.expiry import removal, retention
from pgarchive.expiry.release import release
from pgarchive.restore import restore
from pgherd_instance.jobs.backup.archive_status import summary_of
from tests.pgarchive.databases import place, source
from tests.pgarchive.timelines import contents, full_backup

ONLY_THE_NEWEST = retention.Policy(1, timedelta())


def expire(archive: Archive) -> list[str]:
    listed = read_contents(archive)
    removal.remove(archive, listed, retention.expire(listed, ONLY_THE_NEWEST, datetime.now(UTC)))
    return [one.name for one in backups(archive)]


def rows_at(archive: Archive, time: datetime) -> list[int]:
    found = target_search.find(archive, read_contents(archive), Target(time=time))
    assert not isinstance(found, Impossible), found
    with place(18) as copy:
        restore.restore(archive, found[0].chain, copy.data, restore.Options(sync=False))
        (wal := copy.folder / "wal").mkdir()
        for file in archive.wal.names():
            archive.wal.fetch(file, wal / file)
        recovery.write(copy.data, recovery.settings(*found, f"cp {wal}/%f %p"))
        with copy.running(archive_mode="off") as session:
            copy.recovered()
            return [number for (number,) in session.execute("SELECT n FROM event ORDER BY n")]


@pytest.mark.cluster
def test_a_kept_backup_is_restored_from_both_stores_after_its_wal_has_expired(tmp_path: Path) -> None:
    of_copy = {"WALG_FILE_PREFIX": str(tmp_path)}
    with source(18, "--wal-segsize=1") as original:
        database, first, copy, made = original.database, original.archive, open_archive(of_copy), []
        with database.running(**original.archiving) as session:
            session.execute("CREATE TABLE event (n integer)")
            for number in range(3):
                session.execute("INSERT INTO event VALUES (%s)", [number])
                policy = backup.Policy(increments=0, copy=full.Options(permanent=number == 0))
                made.append(backup.back_up(first, database.data, database.conninfo, policy))
            session.execute("INSERT INTO event VALUES (3)")
        kept, _, newest = made
        # The copy begins after the kept backup.
        comparison.catch_up(first, copy, ONLY_THE_NEWEST)
        for archive in (first, copy):
            assert expire(archive) == [kept.name, newest.name]
            assert [window.kept for window in all_windows(read_contents(archive))] == [True, False]
            assert rows_at(archive, kept.finished) == [0]

        for variables in ({"WALG_FILE_PREFIX": str(original.root)}, of_copy):
            assert (release(variables, newest.name), release(variables, kept.name)) == (False, True)
            assert expire(open_archive(variables)) == [newest.name]


def test_the_gap_after_a_kept_backup_is_no_damage() -> None:
    kept, newest = full_backup(2, permanent=True), full_backup(8)
    facts = summary_of(contents([kept, newest], [2, 8, 9]), "")
    assert (facts["permanent"], facts["since"], facts.get("gaps")) == (kept.name, facts["backup"], None)


def test_a_gap_without_a_later_backup_is_damage() -> None:
    (window,) = all_windows(contents([full_backup(2, permanent=True)], [2, 8, 9]))
    assert (window.kept, window.missing) == (False, "000000010000000000000003")
