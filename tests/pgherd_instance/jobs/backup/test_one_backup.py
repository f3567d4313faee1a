"""Only one member takes a scheduled backup, however long it takes."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta

import pytest

from pgarchive import sentinel
from pgarchive.archive import backups
from pgarchive.backup import backup, full
from pgarchive.backup.draft import Draft
from pgarchive.names import BackupName
from pgherd_instance.jobs.backup.base_backups import TakenByAnother, giving_way
from tests.pgarchive.databases import Source, source
from tests.pgarchive.servers import MAJOR
from tests.support.host.schedules import in_half_a_day

pytestmark = pytest.mark.system


@pytest.fixture
def original() -> Iterator[Source]:
    with source(MAJOR, "--wal-segsize=1") as made, made.database.running(**made.archiving):
        yield made


def test_an_overdue_backup_gives_way_to_one_of_another_member_but_not_to_its_own(original: Source) -> None:
    archive, database = original.archive, original.database

    def take() -> sentinel.Backup:
        policy = giving_way(backup.Policy(copy=full.Options(maker="acid-0")), archive, in_half_a_day())
        return backup.back_up(archive, database.data, database.conninfo, policy)

    first = take()
    with pytest.raises(TakenByAnother):
        take()
    old, name = replace(first, started=first.started - timedelta(days=9)), BackupName.parse(first.name)
    archive.store.write(name.sentinel, [sentinel.sentinel(old)])
    archive.store.write(f"{name.directory}/metadata.json", [sentinel.metadata(old)])
    unfinished = BackupName("000000010000000000000001")
    with Draft(archive, unfinished, maker="acid-1"), pytest.raises(TakenByAnother):
        take()
    # An eviction leaves the same objects as a backup that still runs.
    with Draft(archive, unfinished, maker="acid-0"):
        take()
    assert len(backups(archive)) == 2
