"""Increments of servers before 17.12 and 18.7 stay restorable, but no restore relies on them if it need not."""

from dataclasses import replace

import pytest

from pgarchive import recovery
from pgarchive.__main__ import main
from pgarchive.archive import read_contents
from pgarchive.backup import backup
from pgarchive.choose import Target, all_windows, choose
from pgarchive.expiry import retention
from pgarchive.restore import restore
from pgarchive.target_search import find
from pgherd_instance.jobs.backup.soundness import Soundness
from tests.pgarchive.databases import forced_increment, place, restore_command, source
from tests.pgarchive.timelines import contents, full_backup, increment_on, time_of
from tests.support.servers.postgresql_server import pinned, using_current


def chain_of(*versions):
    chain = [replace(full_backup(2), server_version=versions[0])]
    for number, version in enumerate(versions[1:], 2):
        chain.append(replace(increment_on(chain[-1], 2 * number), server_version=version))
    return chain


@pytest.mark.parametrize(
    ("versions", "trusted"),
    [
        ((170012, 170012, 170013), 3),
        ((170011, 170011, 170011), 1),
        ((180006, 180007), 1),
        ((180007, 180007, 180006, 180007), 2),
        ((160004, 160004), 2),
    ],
)
def test_a_chain_is_trusted_up_to_the_first_increment_with_an_old_link(versions, trusted):
    chain = chain_of(*versions)
    choice = choose(contents(chain, range(12)), Target())
    assert (choice.chain, choice.doubt) == (tuple(chain[:trusted]), "")


def test_an_increment_is_the_last_resort_after_a_gap():
    chain = chain_of(170011, 170011)
    archive = contents(chain, {*range(12)} - {3})
    choice = choose(archive, Target())
    assert choice.chain == tuple(chain)
    assert "the data may be corrupt" in choice.report
    assert all_windows(archive)[-1].backup == chain[-1].name


def test_the_leader_replaces_the_chain_and_retention_keeps_its_wal():
    archive = contents([full_backup(1), *chain_of(170011, 170011, 170011)], range(1, 200))
    found = Soundness(archive, time_of(200))
    assert not found.broken
    assert "PostgreSQL 17.11 can lack changes, which 17.12 fixes" in found.why_full_backup
    assert retention.expire(archive, retention.Policy.of_number_to_retain(2), time_of(200)) == retention.Deletion()


@pytest.mark.cluster
def test_an_archive_through_the_minor_update(monkeypatch, tmp_path):
    monkeypatch.setenv("POSTGRESQL_17", str(pinned(17)))
    with source(17, "--wal-segsize=1") as original:
        database, archive = original.database, original.archive

        def back_up():
            return backup.back_up(archive, database.data, database.conninfo, backup.Policy())

        def restore_and_count(target):
            choice, limit = find(archive, read_contents(archive), target)
            with place(17) as copy:
                restore.restore(archive, choice.chain, copy.data, restore.Options(sync=False))
                recovery.write(copy.data, recovery.settings(choice, limit, restore_command(original.root)))
                with copy.running() as session:
                    copy.recovered()
                    ((rows,),) = session.execute("SELECT count(*) FROM event")
            return choice.chain[-1].name, bool(choice.doubt), rows

        with database.running(**original.archiving, summarize_wal="on") as session:
            back_up()
            full = back_up()
            assert "which 17.12 fixes" in full.no_increment
            session.execute("CREATE TABLE event AS SELECT generate_series(1, 1000)")
            released = forced_increment(original, full)
        assert restore_and_count(Target()) == (full.name, False, 1000)
        assert restore_and_count(Target(backup=released.name)) == (released.name, True, 1000)

        monkeypatch.setenv("WALG_FILE_PREFIX", str(original.root))
        assert main(["wal-g", "backup-fetch", str(tmp_path / "data"), "LATEST"]) == 0
        assert full.name.removeprefix("base_") in (tmp_path / "data/backup_label").read_text()

        with using_current(17):
            with database.running(**original.archiving, summarize_wal="on") as session:
                assert "began before the update" in back_up().no_increment
                session.execute("INSERT INTO event VALUES (0)")
                increment = back_up()
            assert increment.parent
            assert restore_and_count(Target()) == (increment.name, False, 1001)
