"""Base backups of real servers, restored and verified before the first start.

Replay hides a broken restore, because page images in the WAL bring lost files back. So each directory is checked with
``pg_verifybackup``, or compared with an idle source, before a server starts on it.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from pgarchive import recovery, sentinel, server
from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.archiver.recovery import fetching
from pgarchive.archiver.standby import is_settled
from pgarchive.archiver.wal_directory import MARKS, URGED, WalDirectory
from pgarchive.backup import backup, full
from pgarchive.backup.backup import NotArchived
from pgarchive.backup.draft import Draft
from pgarchive.backup.full import Options
from pgarchive.choose import Choice, Target, choose
from pgarchive.codec import tar
from pgarchive.expiry.removal import remove
from pgarchive.expiry.retention import keep
from pgarchive.names import SEGMENT_SIZE, BackupName, Segment
from pgarchive.restore import restore
from pgarchive.restore.verify import problems
from pgarchive.sentinel import Backup
from pgarchive.server import ServerError
from pgarchive.system.progress import listening
from pgarchive.target_search import find
from pgherd_instance.postgres.replay import reporting_progress
from tests.pgarchive.databases import Database, Source, forced_increment, place, restore_command, source
from tests.support.host.polling import PATIENCE
from tests.support.kube.api_client import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.usefixtures("current_17")]

SMALL_PARTS = Options(threads=3, part_size=4 << 20)
FULL = backup.Policy(increments=0, copy=SMALL_PARTS)


def restored(source: Source, target: Target, database: Database, places: dict[str, Path] | None = None) -> Choice:
    choice = choose(read_contents(source.archive), target)
    assert isinstance(choice, Choice), choice
    restore.restore(source.archive, choice.chain, database.data, restore.Options(places=places or {}, sync=False))
    return choice


@pytest.mark.parametrize("major", [13, *(pytest.param(major, marks=pytest.mark.long) for major in range(14, 20))])
def test_a_full_backup_is_verified_and_starts(major: int) -> None:
    with source(major) as original, place(major) as copy:
        with original.database.running(**original.archiving) as connection:
            connection.execute(
                "CREATE TABLE event AS SELECT n, repeat('x', 500) AS pad FROM generate_series(1, 20000) n"
            )
            made = backup.back_up(original.archive, original.database.data, original.database.conninfo, FULL)
            connection.execute("DELETE FROM event WHERE n > 10")
            connection.execute("SELECT pg_switch_wal()")
        folder = f"basebackups_005/{made.name}/tar_partitions"
        assert len(original.archive.store.listing(folder).objects) > 4
        # Other programs store these files, and so did the increments of earlier versions.
        signals = [tar.small_file(f"/{name}", b"") for name in ("standby.signal", "recovery.signal", "postmaster.pid")]
        original.archive.store.write(f"{folder}/part_099.tar", [*signals, tar.END])

        choice = restored(original, Target(), copy)
        proof = copy.program("pg_verifybackup", "--no-parse-wal", copy.data)
        assert proof.returncode == 0, proof.stderr
        recovery.write(copy.data, recovery.settings(choice, Target(), restore_command(original.root)))
        with copy.running() as connection:
            copy.recovered()
            assert connection.execute("SELECT count(*) FROM event").fetchone() == (10,)


def test_a_backup_in_an_object_store_is_restored_unchanged(variables: dict[str, str]) -> None:
    if "WALG_FILE_PREFIX" in variables:
        pytest.skip("a folder is what all other tests use")
    archive = open_archive(variables)
    with source(18) as original, place(18) as copy:
        with original.database.running(**original.archiving) as connection:
            connection.execute("CREATE TABLE event AS SELECT n, random() FROM generate_series(1, 300000) n")
            made = full.back_up(
                archive, original.database.data, original.database.conninfo, Options(part_size=32 << 20)
            )
        restore.restore(archive, [made], copy.data, restore.Options(sync=False))
        proof = copy.program("pg_verifybackup", "--no-parse-wal", copy.data)
        assert proof.returncode == 0, proof.stderr
        found = [problem for problem in problems(archive, read_contents(archive), made, 2) if "WAL file" not in problem]
        assert found == []


CHAIN = backup.Policy(copy=SMALL_PARTS)
_NOT_COMPARED = {"pg_control", "pg_internal.init", "backup_manifest", "postmaster.opts"}
"""Files that the source writes after the backup, or that a restore writes."""


def relations(data: Path) -> dict[str, bytes]:
    """Return all files of databases and shared catalogs, including those in tablespaces."""
    directories = [data / "base", data / "global", *(data / "pg_tblspc").iterdir()]
    files = (file for folder in directories for file in folder.rglob("*") if file.is_file())
    return {str(file.relative_to(data)): file.read_bytes() for file in files if file.name not in _NOT_COMPARED}


@pytest.mark.parametrize(
    "major", [pytest.param(17, marks=pytest.mark.long), 18, pytest.param(19, marks=pytest.mark.long)]
)
def test_a_restored_chain_equals_the_idle_source_byte_for_byte(major: int) -> None:
    with source(major) as original, place(major) as copy:
        database, archive = original.database, original.archive
        (database.folder / "space").mkdir(mode=0o700)
        with database.running(**original.archiving, summarize_wal="on") as connection:
            connection.execute(f"CREATE TABLESPACE fast LOCATION '{database.folder}/space'")
            for table in ("cut", "regrown", "dropped", "untouched", "changed", "vacuumed"):
                connection.execute(
                    f"CREATE TABLE {table} AS SELECT n, repeat('x', 400) AS pad FROM generate_series(1, 5000) n"
                )
            connection.execute("CREATE TABLE apart TABLESPACE fast AS SELECT n FROM generate_series(1, 10000) n")
            made = [backup.back_up(archive, database.data, database.conninfo, CHAIN)]

            connection.execute("DELETE FROM cut WHERE n > 100")
            connection.execute("VACUUM cut")
            connection.execute("TRUNCATE regrown")
            connection.execute("DELETE FROM vacuumed WHERE n > 2000")
            connection.execute("VACUUM vacuumed")
            connection.execute("UPDATE changed SET pad = 'y' WHERE n % 500 = 0")
            connection.execute("UPDATE apart SET n = 0 WHERE n % 1000 = 0")
            made.append(forced_increment(original, made[-1], SMALL_PARTS))

            connection.execute("INSERT INTO regrown SELECT n, 'z' FROM generate_series(1, 30000) n")
            connection.execute("INSERT INTO vacuumed SELECT n, repeat('z', 400) FROM generate_series(1, 4000) n")
            connection.execute("DROP TABLE dropped")
            connection.execute("CREATE TABLE created AS SELECT n FROM generate_series(1, 1000) n")
            connection.execute("CREATE ROLE made_in_between LOGIN PASSWORD 'x'")
            connection.execute("CREATE DATABASE another")
            connection.execute("CHECKPOINT")
            made.append(forced_increment(original, made[-1], SMALL_PARTS))
            expected = relations(database.data)

        assert [entry.parent.name if entry.parent else None for entry in made] == [None, made[0].name, made[1].name]
        assert [fault for entry in made for fault in problems(archive, read_contents(archive), entry, 2)] == []
        choice = restored(
            original, Target(backup=made[-1].name), copy, {made[0].tablespaces[0].oid: copy.folder / "space"}
        )
        assert [entry.name for entry in choice.chain] == [entry.name for entry in made]
        actual = relations(copy.data)
        assert actual.keys() == expected.keys()
        assert [name for name in expected if actual[name] != expected[name]] == []

        recovery.write(copy.data, recovery.settings(choice, Target(), restore_command(original.root)))
        with copy.running() as connection:
            copy.recovered()
            assert connection.execute("SELECT count(*) FROM regrown").fetchone() == (30000,)
            assert connection.execute("SELECT count(*) FROM apart WHERE n = 0").fetchone() == (10,)
            assert connection.execute("SELECT 1 FROM pg_roles WHERE rolname = 'made_in_between'").fetchone() == (1,)


def test_a_tablespace_that_was_dropped_since_the_full_backup() -> None:
    """PostgreSQL panics if it finds a folder of that tablespace."""
    with source(17) as original, place(17) as copy:
        database, archive = original.database, original.archive
        (database.folder / "space").mkdir(mode=0o700)
        with database.running(**original.archiving, summarize_wal="on") as connection:
            connection.execute(f"CREATE TABLESPACE fast LOCATION '{database.folder}/space'")
            connection.execute("CREATE TABLE event TABLESPACE fast AS SELECT 1 AS n")
            backup.back_up(archive, database.data, database.conninfo, CHAIN)
            connection.execute("DROP TABLE event")
            connection.execute("DROP TABLESPACE fast")
            assert backup.back_up(archive, database.data, database.conninfo, CHAIN).parent is not None
        choice = restored(original, Target(), copy)
        recovery.write(copy.data, recovery.settings(choice, Target(), restore_command(original.root)))
        with copy.running():
            copy.recovered()


def test_after_a_backup_of_walg_the_next_one_is_full() -> None:
    """WAL-G stores no ``backup_manifest``."""
    with source(17) as original:
        database, archive = original.database, original.archive
        with database.running(**original.archiving, summarize_wal="on"):
            first = backup.back_up(archive, database.data, database.conninfo, CHAIN)
            archive.store.delete([f"basebackups_005/{first.name}/backup_manifest"])
            assert backup.back_up(archive, database.data, database.conninfo, CHAIN).parent is None


def stored_files(archive: Archive, made: Backup) -> set[str]:
    """The files that WAL-G would take from this backup."""
    return {
        name for name, _ in sentinel.read_files(archive.store.read(f"basebackups_005/{made.name}/files_metadata.json"))
    }


def test_a_replica_takes_backups_and_continues_after_its_promotion() -> None:
    """The replica's increments build on the primary's backup, and the new timeline's on those of the old one."""
    with source(17) as original, place(17) as replica, place(17) as copy:
        primary, archive = original.database, original.archive
        with primary.running(**original.archiving, summarize_wal="on") as connection:
            connection.execute("CREATE TABLE event AS SELECT n FROM generate_series(1, 5000) n")
            made = replica.program("pg_basebackup", "-D", replica.data, "-d", primary.conninfo, "-R", "-c", "fast")
            assert made.returncode == 0, made.stderr
            (replica.data / "log").mkdir()
            (replica.data / "log/of-the-server").write_text("ready")
            replica.start(**original.archiving, summarize_wal="on")
            try:
                first = backup.back_up(archive, primary.data, primary.conninfo, CHAIN)
                # No checkpoint happens in between, so the replica has to request one.
                policy = replace(CHAIN, primary=primary.conninfo)
                connection.execute("UPDATE event SET n = -n WHERE n % 100 = 0")
                second = backup.back_up(archive, replica.data, replica.conninfo, policy)
                assert second.parent is not None
                assert second.parent.name == first.name
                assert stored_files(archive, second).isdisjoint({"standby.signal", "log/of-the-server"})
                faults = problems(archive, read_contents(archive), second, 2)
                assert [fault for fault in faults if "WAL file" not in fault] == []
                connection.execute("UPDATE event SET n = n - 1 WHERE n % 100 = 0")
                again = backup.back_up(archive, replica.data, replica.conninfo, policy)
                assert again.parent is not None
                assert again.parent.name == second.name

                # A timeline that begins exactly with a segment has no complete summary: the next backup would be full.
                connection.execute("UPDATE event SET n = 0 WHERE n = 1")
                connection.execute("CHECKPOINT")
                replica.replayed(connection)
                with replica.connect() as promoted:
                    promoted.execute("SELECT pg_promote()")
                    promoted.execute("DELETE FROM event WHERE n < -4000")
                    third = backup.back_up(archive, replica.data, replica.conninfo, CHAIN)
                    assert third.timeline == 2
                    assert third.parent is not None
                    assert third.parent.name == again.name
                    promoted.execute("CHECKPOINT")
                    expected = promoted.execute("SELECT count(*), sum(n) FROM event").fetchone()
            finally:
                replica.stop()

        choice = restored(original, Target(), copy)
        assert [entry.name for entry in choice.chain] == [first.name, second.name, again.name, third.name]
        recovery.write(copy.data, recovery.settings(choice, Target(), restore_command(original.root)))
        with copy.running() as connection:
            copy.recovered()
            assert connection.execute("SELECT count(*), sum(n) FROM event").fetchone() == expected


def test_an_increment_that_the_server_aborts_becomes_a_full_backup() -> None:
    with source(17) as original:
        database, archive = original.database, original.archive
        with database.running(**original.archiving, summarize_wal="on") as connection:
            connection.execute("CREATE TABLE event AS SELECT n, repeat('x', 500) FROM generate_series(1, 100000) n")
            backup.back_up(archive, database.data, database.conninfo, CHAIN)
            connection.execute("CREATE TABLE another AS TABLE event")

            def break_off() -> None:
                connection.execute("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_replication")

            meanwhile = Archive(Meanwhile(archive.store, break_off), archive.codec)  # type: ignore[arg-type]
            assert backup.back_up(meanwhile, database.data, database.conninfo, CHAIN).parent is None


def test_the_first_backup_of_a_cluster_with_small_segments() -> None:
    """WAL came first, for instance because the archive was configured later."""
    with source(17, "--wal-segsize=1") as original:
        database = original.database
        (original.root / "wal_005" / "000000010000000C00000F00").touch()
        with database.running(**original.archiving):
            assert read_contents(original.archive).backups == ()
            made = backup.back_up(original.archive, database.data, database.conninfo, FULL)
        assert isinstance(choose(read_contents(original.archive), Target(lsn=made.finish_lsn)), Choice)


@pytest.mark.long
def test_a_backup_waits_for_an_archiver_that_works_through_a_backlog() -> None:
    with source(17) as original:
        primary, policy = original.database, replace(FULL, wait=5)
        slow = {**original.archiving, "archive_command": f"sleep 1; {original.archiving['archive_command']}"}
        with primary.running(**slow) as connection:
            for _ in range(3 * int(policy.wait)):
                connection.execute("SELECT pg_logical_emit_message(true, 'test', ''), pg_switch_wal()")
            made = backup.back_up(original.archive, primary.data, primary.conninfo, policy)
            assert original.archive.wal.has(BackupName.parse(made.name).start)


def test_a_backup_whose_last_segment_is_completed_after_a_promotion_is_restorable() -> None:
    with source(17) as original, place(17) as replica:
        primary, archive = original.database, original.archive
        primary.start(**original.archiving)
        copied = replica.program("pg_basebackup", "-D", replica.data, "-d", primary.conninfo, "-R", "-c", "fast")
        assert copied.returncode == 0, copied.stderr
        with replica.running(**original.archiving) as connection:
            with primary.connect() as writer:
                writer.execute("CREATE TABLE event AS SELECT 42 AS n")
                writer.execute("CHECKPOINT")
                replica.replayed(writer)
            connection.execute("CHECKPOINT")
            with pytest.raises(NotArchived):
                backup.back_up(archive, replica.data, replica.conninfo, replace(FULL, wait=0))
            (made,) = read_contents(archive).backups

            connection.execute("SELECT pg_promote()")
            connection.execute("SELECT pg_switch_wal()")
            backup.await_wal(archive, made, SEGMENT_SIZE, seconds=120)
            assert not archive.wal.has(str(Segment(1, made.finish_lsn // SEGMENT_SIZE, SEGMENT_SIZE)))
            assert isinstance(choose(read_contents(archive), Target(lsn=made.finish_lsn)), Choice)
        primary.stop()


@pytest.mark.parametrize(
    ("is_acknowledged", "is_idle"), [(False, False), (True, False), pytest.param(False, True, marks=pytest.mark.long)]
)
def test_a_standby_with_its_own_archive_supplies_the_wal_of_its_first_backup(is_acknowledged, is_idle) -> None:
    """The backup starts at the checkpoint of ``pg_basebackup``, in a segment that the standby has not streamed.

    With an idle source, the standby replays nothing beyond that segment.
    """
    with source(17) as original, place(17) as standby:
        primary, archive = original.database, original.archive
        primary.start()
        copied = standby.program("pg_basebackup", "-D", standby.data, "-d", primary.conninfo, "-R", "-c", "fast")
        assert copied.returncode == 0, copied.stderr
        directory = WalDirectory(standby.data, "")
        first = directory.segments()[0]
        # It depends on timing whether pg_basebackup receives all of its last segment, and acknowledges it.
        (directory.path / first).write_bytes((primary.data / "pg_wal" / first).read_bytes())
        (directory.path / f"archive_status/{first}.done").touch()
        if not is_acknowledged:
            (directory.path / f"archive_status/{first}.done").unlink()
        with standby.running(**{**original.archiving, "archive_mode": "always"}) as reader:
            assert is_settled(archive.wal, directory, first), "WAL without a backup is dropped"
            with Draft(archive, BackupName(first)):
                assert not is_settled(archive.wal, directory, first), "an unfinished backup needs its WAL"
            eventually(lambda: reader.execute("SELECT pid FROM pg_stat_wal_receiver").fetchone(), "the standby streams")
            if not is_idle:
                with primary.connect() as writer:
                    writer.execute("CREATE TABLE event AS SELECT 42 AS n")
                    standby.replayed(writer)

            policy = replace(FULL, primary="" if is_idle else primary.conninfo, wait=PATIENCE)
            made = backup.back_up(archive, standby.data, standby.conninfo, policy)

        assert made.name == f"base_{first}"
        primary.stop()
        with place(17) as copy:
            choice = restored(original, Target(), copy)
            recovery.write(copy.data, recovery.settings(choice, Target(), restore_command(original.root)))
            with copy.running() as connection:
                copy.recovered()
                assert connection.execute("SELECT to_regclass('event') IS NULL").fetchone() == (is_idle,)


@pytest.mark.system
@pytest.mark.parametrize("starts_in_tail", [False, pytest.param(True, marks=pytest.mark.long)])
def test_the_backup_of_a_standby_cluster_does_not_wait_for_a_quiet_source(starts_in_tail: bool) -> None:
    with source(17) as original, place(17) as standby, place(17) as copy:
        primary, archive = original.database, original.archive
        with primary.running() as writer:
            copied = standby.program("pg_basebackup", "-D", standby.data, "-d", primary.conninfo, "-R", "-c", "fast")
            assert copied.returncode == 0, copied.stderr
            with standby.running(wal_keep_size="128MB") as reader:
                writer.execute("CREATE TABLE event AS SELECT 42 AS n")
                if starts_in_tail:
                    writer.execute("CHECKPOINT")
                standby.replayed(writer)
                archive.wal.push(standby.data / "pg_wal" / WalDirectory(standby.data, "").segments()[0])
                reader.execute("CHECKPOINT")
                policy = replace(FULL, primary=standby.conninfo, wait=0)
                made = backup.back_up(archive, standby.data, standby.conninfo, policy)

        contents = read_contents(archive)
        assert contents.tails
        assert problems(archive, contents, made, 1) == []
        choice, limit = find(archive, contents, Target(time=made.finished))
        restore.restore(archive, choice.chain, copy.data, restore.Options(sync=False))
        with fetching({"WALG_FILE_PREFIX": str(original.root)}, copy.data) as command:
            recovery.write(copy.data, recovery.settings(choice, limit, command))
            with copy.running() as connection:
                copy.recovered()
                assert connection.execute("TABLE event").fetchall() == [(42,)]


@pytest.mark.long
def test_the_backup_of_a_standby_cluster_does_not_wait_after_a_failover_of_its_quiet_source() -> None:
    """The segment before the backup's tail belongs to the previous timeline, and was dropped like the history file."""
    with source(17) as original, place(17) as standby, place(17) as copy:
        primary, archive = original.database, original.archive
        with primary.running(wal_keep_size="128MB"):
            copied = standby.program("pg_basebackup", "-D", standby.data, "-d", primary.conninfo, "-R", "-c", "fast")
            assert copied.returncode == 0, copied.stderr
        (primary.data / "standby.signal").touch()
        with primary.running(wal_keep_size="128MB") as writer:
            writer.execute("SELECT pg_promote()")
            writer.execute("CREATE TABLE event AS SELECT 42 AS n")
            writer.execute("CHECKPOINT")
            with standby.running(wal_keep_size="128MB"):
                standby.replayed(writer)
            with standby.running(**{**original.archiving, "archive_mode": "always"}, wal_keep_size="128MB") as reader:
                eventually(lambda: reader.execute("SELECT pid FROM pg_stat_wal_receiver").fetchone(), "it streams")
                policy = replace(FULL, primary=standby.conninfo, wait=PATIENCE)
                made = backup.back_up(archive, standby.data, standby.conninfo, policy)

        remove(archive, read_contents(archive), keep(read_contents(archive), [made]))
        contents = read_contents(archive)
        assert {segment.timeline for segment in contents.segments} == {1}
        choice, limit = find(archive, contents, Target(time=made.finished))
        restore.restore(archive, choice.chain, copy.data, restore.Options(sync=False))
        with fetching({"WALG_FILE_PREFIX": str(original.root)}, copy.data) as command:
            recovery.write(copy.data, recovery.settings(choice, limit, command))
            with copy.running() as connection:
                copy.recovered()
                assert connection.execute("TABLE event").fetchall() == [(42,)]


@pytest.mark.long
def test_a_promotion_during_a_backup_is_not_called_corruption() -> None:
    with source(17) as original, place(17) as replica:
        primary = original.database
        primary.start(**original.archiving)
        replica.program("pg_basebackup", "-D", replica.data, "-d", primary.conninfo, "-R", "-c", "fast")
        with replica.running() as connection:
            connection.execute("SELECT pg_backup_start('test', true)")
            connection.execute("SELECT pg_promote()")
            with pytest.raises(server.ServerError, match="was promoted") as refused, server.refusal("backup"):
                connection.execute("SELECT pg_backup_stop(false)")
    assert "corrupt" not in str(refused.value)


def test_a_backup_that_spans_two_timelines_is_refused() -> None:
    """Its name has one timeline, and recovery would not find all of its WAL there."""
    with source(17) as original, place(17) as replica:
        primary = original.database
        primary.start(**original.archiving)
        made = replica.program("pg_basebackup", "-D", replica.data, "-d", primary.conninfo, "-R", "-c", "fast")
        assert made.returncode == 0, made.stderr
        with replica.running() as connection:
            with suppress(NotArchived):
                policy = replace(FULL, primary="host=/led-before", wait=0)
                backup.back_up(original.archive, replica.data, replica.conninfo, policy)
            assert read_contents(original.archive).backups

            identity = server.identify(connection)
            started = server.start(connection, identity, "test")
            primary.stop()
            (primary.data / "standby.signal").touch()
            primary.start(**original.archiving)
            primary.program("pg_ctl", "-D", primary.data, "-w", "promote")
            with primary.connect() as promoted:
                promoted.execute("CREATE TABLE event (n int)")
                promoted.execute("CHECKPOINT")
                replica.replayed(promoted)
            with pytest.raises(ServerError, match="the replica left timeline 1"):
                server.stop(connection, identity, started)
        primary.stop()


class Meanwhile:
    """Forwards all calls, and acts on the server before the first object is written."""

    def __init__(self, store: Any, happens: Callable[[], None]) -> None:
        self._store, self._happens = store, happens

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def write(self, name: str, content: Iterable[bytes]) -> None:
        happens, self._happens = self._happens, lambda: None
        happens()
        self._store.write(name, content)


def test_a_tablespace_that_is_created_during_the_backup() -> None:
    """Recovery creates it again, and would fail if it already existed."""
    with source(18) as original, place(18) as copy:
        database, archive = original.database, original.archive
        (database.folder / "space").mkdir(mode=0o700)
        with database.running(**original.archiving) as connection:

            def create() -> None:
                connection.execute(f"CREATE TABLESPACE fast LOCATION '{database.folder}/space'")
                connection.execute("CREATE TABLE event TABLESPACE fast AS SELECT 1 AS n")

            meanwhile = Archive(Meanwhile(archive.store, create), archive.codec)  # type: ignore[arg-type]
            full.back_up(meanwhile, database.data, database.conninfo, Options(threads=1, part_size=1 << 20))
            connection.execute("SELECT pg_switch_wal()")
        choice = restored(original, Target(), copy)
        recovery.write(copy.data, recovery.settings(choice, Target(), restore_command(original.root)))
        with copy.running() as connection:
            copy.recovered()
            assert connection.execute("SELECT n FROM event").fetchone() == (1,)


def test_a_clone_of_a_clone() -> None:
    """The first one ended its recovery before it had an archive, which therefore lacks the history of its timeline."""
    with source(17) as original, place(17) as copy:
        database = original.database
        (database.data / "recovery.signal").touch()
        with database.running(restore_command="false"):
            database.recovered()
        with database.running(**original.archiving) as connection:
            connection.execute("CREATE TABLE event AS SELECT 1 AS n")
            assert backup.back_up(original.archive, database.data, database.conninfo, FULL).timeline == 2
        choice = restored(original, Target(), copy)
        recovery.write(copy.data, recovery.settings(choice, Target(), restore_command(original.root)))
        with copy.running() as connection:
            copy.recovered()
            assert connection.execute("SELECT n FROM event").fetchone() == (1,)


def test_a_killed_backup_does_not_block_the_next_one_of_a_replica() -> None:
    with source(18) as original, place(18) as replica:
        primary, archive = original.database, original.archive
        with primary.running(**original.archiving):
            replica.program("pg_basebackup", "-D", replica.data, "-d", primary.conninfo, "-R", "-c", "fast", "-N")
            with replica.running() as connection:
                (start,) = connection.execute("SELECT redo_wal_file FROM pg_control_checkpoint()").fetchone()
                archive.store.write(f"basebackups_005/base_{start}/maker", [b"killed 0"])
                made = backup.back_up(archive, replica.data, replica.conninfo, replace(FULL, primary=primary.conninfo))
    assert made.name > f"base_{start}"


def test_recovery_reports_how_much_wal_it_has_replayed() -> None:
    with source(18, "--wal-segsize=1") as original, place(18) as copy:
        primary, archive = original.database, original.archive
        with primary.running(**original.archiving) as connection:
            backup.back_up(archive, primary.data, primary.conninfo, FULL)
            for table in "abc":
                connection.execute(f"CREATE TABLE {table} ()")
                (last,) = connection.execute("SELECT pg_walfile_name(pg_switch_wal())").fetchone()
            eventually((original.root / "wal_005" / last).exists, "the WAL is archived")
            choice, _ = find(archive, read_contents(archive), Target())
        restore.restore(archive, choice.chain, copy.data, restore.Options())
        (copy.data / "recovery.signal").touch()
        stalling = f"while test %f = {last}; do sleep 1; done; {restore_command(original.root)}"
        # The server decides how many segments it fills, so count them by their names.
        (first,) = re.findall(r"\(file (\w+)\)", (copy.data / "backup_label").read_text())
        total = int(last, 16) - int(first, 16) + 1
        expected = f"replaying WAL: {total - 1}.0 MiB of {total}.0 MiB ({100 * (total - 1) // total} %)"
        lines: list[str] = []
        with listening(lines.append), reporting_progress(copy.data, choice), copy.running(restore_command=stalling):
            eventually(lambda: any(expected in line for line in lines), expected)


def test_a_standby_sends_at_once_what_its_backup_waits_for() -> None:
    with source(17) as original, place(17) as standby:
        primary, archive = original.database, original.archive
        with primary.running() as writer:
            copied = standby.program("pg_basebackup", "-D", standby.data, "-d", primary.conninfo, "-R", "-c", "fast")
            assert copied.returncode == 0, copied.stderr
            directory = WalDirectory(standby.data, "")
            with standby.running(archive_mode="always"):
                writer.execute("CREATE TABLE event AS SELECT 42 AS n")
                ((name,),) = writer.execute("SELECT pg_walfile_name(pg_switch_wal())")
                eventually(lambda: directory.waits_since(name), "the standby has the file")
                # The primary's minute has not begun, so only the backup can end the wait.
                ready, later = directory.path / f"archive_status/{name}.ready", time.time() + 3600
                os.utime(ready, (later, later))
                directory.urge()
                assert not directory.is_urged(name), "a later file is left to the primary"
                os.utime(directory.path / MARKS / URGED, (later, later))
                with Draft(archive, BackupName(name)):
                    assert not is_settled(archive.wal, directory, name)
