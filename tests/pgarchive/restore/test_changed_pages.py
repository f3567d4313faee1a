"""A copy from local files and the pages that differ is as good as a full one."""

from __future__ import annotations

import os
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from pgarchive.data_directory import CONTROL
from pgarchive.restore import changed_pages
from pgarchive.server import ServerError
from tests.pgarchive.databases import place, source
from tests.support.host.polling import eventually
from tests.support.suite.tiers import long_cases

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("archive-changed-pages")]

SUMS = "SELECT count(*), sum(n), sum(hashtext(note)) FROM event"


@pytest.fixture(scope="module", params=[*long_cases(12), 18])
def primary(request):
    with source(request.param) as original, original.database.running(wal_sender_timeout="0") as connection:
        connection.execute("CREATE TABLE event AS SELECT n, md5(n::text) AS note FROM generate_series(1, 200000) n")
        connection.execute("CREATE INDEX ON event (n); CREATE UNLOGGED TABLE cache AS SELECT 1 AS n")
        connection.execute("VACUUM FREEZE")
        yield original.database, connection


def size(data):
    return sum(file.stat().st_size for file in (data / "base").rglob("*"))


def without_wal(transferred, data):
    return transferred - sum(file.stat().st_size for file in (data / "pg_wal").glob("0*"))


def assert_equal(copy, connection):
    with copy.running() as copied:
        assert copied.execute(SUMS).fetchall() == connection.execute(SUMS).fetchall()
        assert copied.execute("TABLE cache").fetchall() == []
    checked = copy.program("pg_checksums", "--check", "-D", copy.data)
    assert checked.returncode == 0, checked.stdout


def test_outdated_damaged_and_foreign_files_are_corrected(primary):
    database, connection = primary
    connection.execute("CREATE TABLE dropped AS SELECT 1; CREATE TABLE shrunk AS SELECT generate_series(1, 99999) n")
    table, dropped = (
        connection.execute("SELECT pg_relation_filepath(%s)", [name]).fetchone()[0] for name in ("event", "dropped")
    )
    with place(database.major) as copy:
        assert without_wal(changed_pages.copy(database.conninfo, copy.data, 2), copy.data) > 0.9 * size(copy.data)
        connection.execute("DROP TABLE dropped; DELETE FROM shrunk; UPDATE event SET note = 'new' WHERE n % 5000 = 0")
        connection.execute("VACUUM shrunk")
        connection.execute("CHECKPOINT")
        with (copy.data / table).open("r+b") as file:
            file.seek(1_000_000)
            file.write(b"damage")
        os.link(copy.data / table, copy.folder / "linked")
        linked = (copy.folder / "linked").read_bytes()
        for name in ("standby.signal", "base/1/stray", "pg_wal/000000090000000000000001"):
            (copy.data / name).touch()
        assert without_wal(changed_pages.copy(database.conninfo, copy.data, 2), copy.data) < 0.05 * size(copy.data)
        assert not any((copy.data / name).exists() for name in (dropped, "standby.signal", "base/1/stray"))
        assert (copy.folder / "linked").read_bytes() == linked
        assert_equal(copy, connection)


def test_a_copy_under_writes_starts_from_a_similar_directory_and_leaves_it_alone(primary):
    database, connection = primary
    ended = threading.Event()

    def write():
        with database.connect() as writer:
            while not ended.wait(0.005):
                writer.execute("UPDATE event SET n = -n WHERE n IN (7, -7, 150007, -150007)")

    with place(database.major) as copy:
        similar = shutil.copytree(database.data, copy.folder / "similar", ignore=shutil.ignore_patterns("pg_wal"))
        before = {file: file.stat().st_mtime_ns for file in similar.rglob("*")}
        writer = threading.Thread(target=write)
        writer.start()
        try:
            transferred = changed_pages.copy(database.conninfo, copy.data, 2, similar)
        finally:
            ended.set()
            writer.join()
        assert without_wal(transferred, copy.data) < 0.1 * size(copy.data)
        assert before == {file: file.stat().st_mtime_ns for file in similar.rglob("*")}
        with copy.running() as copied:
            found = copied.execute("SELECT count(*), count(*) FILTER (WHERE n < 0) FROM event").fetchone()
            assert found in ((200000, 0), (200000, 2))
    assert connection.execute("SELECT FROM pg_replication_slots").rowcount == 0


def test_a_replica_can_be_the_source(primary):
    database, connection = primary
    with place(database.major) as replica, place(database.major) as copy:
        made = replica.program("pg_basebackup", "-D", replica.data, "-d", database.conninfo, "-c", "fast", "-R", "-N")
        assert made.returncode == 0, made.stderr
        with replica.running():
            connection.execute("CHECKPOINT")
            replica.replayed(connection)
            changed_pages.copy(replica.conninfo, copy.data, 1)
        assert_equal(copy, connection)


def test_a_failed_copy_cannot_start(primary):
    database, connection = primary
    (database.folder / "space").mkdir(mode=0o700)
    connection.execute(f"CREATE TABLESPACE space LOCATION '{database.folder}/space'")
    with place(database.major) as copy:
        shutil.copytree(database.data / "global", copy.data / "global")
        with pytest.raises(ServerError, match="has tablespaces"):
            changed_pages.copy(database.conninfo, copy.data, 1)
        assert not (copy.data / CONTROL).exists()
    connection.execute("DROP TABLESPACE space")


def test_the_server_keeps_no_complete_wal_for_a_copy_that_waits(primary):
    database, connection = primary
    kept_from = "SELECT restart_lsn >= %s FROM pg_replication_slots"
    with place(database.major) as copy, ThreadPoolExecutor(1) as thread:
        # Opening a pipe blocks one thread of the copy.
        (similar := copy.folder / "similar").mkdir()
        os.mkfifo(similar / "PG_VERSION")
        copying = thread.submit(changed_pages.copy, database.conninfo, copy.data, 2, similar)
        try:
            eventually(lambda: any(copy.data.glob("base/*/*")))
            for _ in range(2):
                connection.execute("INSERT INTO event VALUES (0, 'during the copy')")
                ((switched,),) = connection.execute("SELECT pg_switch_wal()").fetchall()
            eventually(lambda: connection.execute(kept_from, [switched]).fetchone() == (True,))
            connection.execute("CHECKPOINT")
        finally:
            (copy.data / "PG_VERSION").write_text("outdated")
            (similar / "PG_VERSION").write_text("")
        copying.result()
        assert_equal(copy, connection)


def test_small_files_are_spread_between_the_large_ones():
    files = [*((f"small {number}", 8192) for number in range(400)), *((f"large {n}", 2**30) for n in range(4))]
    order = changed_pages.evenly_mixed(files)
    assert sorted(order) == sorted(name for name, _ in files)
    assert [place for place, name in enumerate(order) if name.startswith("large")] == [0, 101, 202, 303]
