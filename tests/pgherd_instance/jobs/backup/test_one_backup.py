"""Only one member takes a scheduled backup, however long it takes."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta

import pytest

from pgarchive import backup, full, sentinel
from pgarchive.archive import backups
from pgarchive.draft import Draft
from pgarchive.names import BackupName
from pgherd_instance.jobs.backup.base_backups import TakenByAnother, giving_way
from tests.pgarchive.databases import Source, source
from tests.pgarchive.servers import MAJOR
from tests.support.host.polling import eventually
from tests.support.host.schedules import in_half_a_day

pytestmark = pytest.mark.system


@pytest.fixture
def original() -> Iterator[Source]:
    with source(MAJOR, "--wal-segsize=1") as made, made.database.running(**made.archiving):
        yield made


def test_an_overdue_backup_gives_way_to_one_that_has_begun_meanwhile(original: Source) -> None:
    archive, database = original.archive, original.database

    def take() -> sentinel.Backup:
        policy = giving_way(backup.Policy(), archive, in_half_a_day())
        return backup.back_up(archive, database.data, database.conninfo, policy)

    first = take()
    with pytest.raises(TakenByAnother):
        take()
    old, name = replace(first, started=first.started - timedelta(days=9)), BackupName.parse(first.name)
    archive.store.write(name.sentinel, [sentinel.sentinel(old)])
    archive.store.write(f"{name.directory}/metadata.json", [sentinel.metadata(old)])
    with Draft(archive, BackupName("000000010000000000000001")), pytest.raises(TakenByAnother):
        take()
    take()
    assert len(backups(archive)) == 2


@pytest.mark.long
def test_a_backup_keeps_its_claim_while_the_pages_are_checked(original: Source) -> None:
    database, stopped = original.database, []
    with (database.data / "slow").open("wb") as file:
        file.truncate(64 << 30)

    def hold_the_check(_: BackupName) -> None:
        with database.connect() as connection:
            [(pid,)] = eventually(lambda: connection.execute("SELECT pid FROM pg_stat_replication").fetchall())
        os.kill(pid, signal.SIGSTOP)
        stopped.append(pid)
        os.truncate(database.data / "slow", 0)

    options = full.Options(renewal=0.1, after_claim=hold_the_check)
    with ThreadPoolExecutor(1) as thread:
        made = thread.submit(full.back_up, original.archive, database.data, database.conninfo, options)
        try:
            eventually(lambda: made.done() or len(list(original.root.glob("*/*/maker-*"))) > 1)
            assert not made.done(), made.result()
        finally:
            for pid in stopped:
                os.kill(pid, signal.SIGCONT)
    assert backups(original.archive)[0].name == made.result().name
