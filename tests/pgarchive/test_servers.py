"""Real servers that archive and restore through an archiver process."""

from __future__ import annotations

import shutil
from contextlib import ExitStack
from pathlib import Path

import pytest

from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.control_file import ControlFile
from pgarchive.wal import open_archive
from tests.pgarchive.databases import Database, place
from tests.pgarchive.servers import MAJOR, Pod, initialise
from tests.support.host.polling import eventually
from tests.support.suite.tiers import long_cases

pytestmark = pytest.mark.system


def clone(source: Database, target: Database, *options: str) -> None:
    copied = target.program("pg_basebackup", "-D", target.data, "-d", source.conninfo, "-c", "fast", *options)
    assert copied.returncode == 0, copied.stderr


def write(database: Database, first: int, count: int) -> None:
    """Insert rows starting at ``first``, each in a separate segment."""
    with database.connect() as connection:
        for number in range(first, first + count):
            connection.execute("INSERT INTO event VALUES (%s)", (number,))
            connection.execute("SELECT pg_switch_wal()")


def rows(database: Database) -> list[int]:
    with database.connect() as connection:
        return [number for (number,) in connection.execute("SELECT n FROM event ORDER BY n")]


def has_caught_up(standby: Database, primary: Database) -> bool:
    with primary.connect() as connection:
        position = connection.execute("SELECT pg_current_wal_lsn()").fetchone()
    with standby.connect() as connection:
        return connection.execute("SELECT pg_last_wal_replay_lsn() >= %s::pg_lsn", position).fetchone() == (True,)


def streams(primary: Database) -> bool:
    """True if a standby of this server does."""
    with primary.connect() as connection:
        question = "SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'"
        return connection.execute(question).fetchone() is not None


def nothing_waits(database: Database) -> bool:
    return not list((database.data / "pg_wal" / "archive_status").glob("*.ready"))


@pytest.mark.parametrize("variables", ["folder", *long_cases("s3", "azure")], indirect=True)
@pytest.mark.parametrize("with_archivers", [True, *long_cases(False)])
def test_a_promotion_with_unsent_segments_leaves_no_gap(variables: dict[str, str], *, with_archivers: bool) -> None:
    """The previous primary dies with three segments unsent. A restore to the end of the archive has every row."""
    with place(MAJOR) as first, place(MAJOR) as second, place(MAJOR) as restored, ExitStack() as archivers:
        initialise(first)
        previous, promoted, reader = (Pod(database, variables) for database in (first, second, restored))
        if with_archivers:
            for pod in (previous, promoted, reader):
                archivers.enter_context(pod.archiver())
        first.start(**previous.settings)
        with first.connect() as connection:
            connection.execute("CREATE TABLE event (n int)")
        clone(first, restored, "-X", "none")
        clone(first, second, "-R")
        second.start(**promoted.settings)
        write(first, 1, 2)
        first.stop()
        assert nothing_waits(first)

        first.start(archive_mode="always", archive_command="false")
        write(first, 3, 3)
        eventually(lambda: has_caught_up(second, first))
        first.stop("immediate")
        assert not nothing_waits(first)

        second.program("pg_ctl", "-D", second.data, "-w", "promote")
        write(second, 6, 2)
        eventually(lambda: nothing_waits(second))
        second.stop()

        (restored.data / "recovery.signal").touch()
        restored.start(**{**reader.settings, "archive_mode": "off"})
        restored.recovered()
        assert rows(restored) == [1, 2, 3, 4, 5, 6, 7]
        restored.stop()


@pytest.mark.parametrize("source", ["archive", "stream"])
def test_a_segment_in_which_the_timeline_changed_is_archived_once(tmp_path: Path, source: str) -> None:
    """After a switchover and back, PostgreSQL also archives the first timeline's last segment under its old name.

    Each member has different bytes after the end of that timeline. The second upload would be refused forever, and
    would block all later WAL. A standby that learns of the switch from the stream asks before it has switched.
    """
    variables = {"WALG_FILE_PREFIX": str(tmp_path)}
    with place(MAJOR) as first, place(MAJOR) as second, ExitStack() as archivers:
        initialise(first)
        pods = {database: Pod(database, variables) for database in (first, second)}
        for pod in pods.values():
            archivers.enter_context(pod.archiver())
        first.start(**pods[first].settings)
        with first.connect() as connection:
            connection.execute("CREATE TABLE event (n int)")
        clone(first, second, "-R")
        second.start(**pods[second].settings)
        # A streaming replica also receives the shutdown checkpoint of its primary.
        eventually(lambda: streams(first))
        first.stop()
        second.program("pg_ctl", "-D", second.data, "-w", "promote")

        (first.data / "standby.signal").touch()
        following = {**pods[first].settings, "primary_conninfo": f"host={second.folder} user=postgres"}
        first.start(**following | ({"restore_command": ""} if source == "stream" else {}))
        write(second, 1, 2)
        eventually(lambda: has_caught_up(first, second))
        # The checkpoint after the promotion may remove these files.
        changed = min(file.name for file in (first.data / "pg_wal").glob("00000002????????????????"))
        leftover = f"00000001{changed[8:]}"
        assert (first.data / "pg_wal" / leftover).exists()
        second.stop()
        first.program("pg_ctl", "-D", first.data, "-w", "promote")
        write(first, 3, 2)
        with first.connect() as connection:
            connection.execute("CHECKPOINT")
        eventually(lambda: nothing_waits(first))
        names = list(open_archive(variables).names())
        first.stop()
    assert changed in names
    assert leftover not in names


@pytest.mark.parametrize("major", [12, 18])
def test_a_timeline_switch_is_noticed_before_the_next_checkpoint(major: int) -> None:
    with place(major) as first, place(major) as second:
        initialise(first)
        first.start()
        clone(first, second, "-R")
        second.start()
        eventually(lambda: streams(first))
        first.stop()
        second.program("pg_ctl", "-D", second.data, "-w", "promote")
        changed = min(file.name for file in (second.data / "pg_wal").glob("00000002????????????????"))
        leftover, directory = f"00000001{changed[8:]}", WalDirectory(first.data, "archive")
        shutil.copy(second.data / "pg_wal" / "00000002.history", first.data / "pg_wal")
        assert not directory.is_outdated(leftover)

        (first.data / "standby.signal").touch()
        first.start(primary_conninfo=f"host={second.folder} user=postgres")
        with second.connect() as connection:
            connection.execute("CREATE TABLE event (n int)")
        eventually(lambda: has_caught_up(first, second))
        assert ControlFile.read(first.data).in_recovery
        assert directory.is_outdated(leftover)
        assert not directory.is_outdated(changed)

        second.stop("immediate")
        first.program("pg_ctl", "-D", first.data, "-w", "promote")
        assert ControlFile.read(first.data) == ControlFile(3, in_recovery=False)
        assert not directory.is_outdated(f"00000003{changed[8:]}")
        first.stop("immediate")
