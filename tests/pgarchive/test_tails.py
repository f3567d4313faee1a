"""The written part of the current WAL segment reaches the archive, and recoveries end with it."""

from __future__ import annotations

import contextlib
import shutil
import threading
from dataclasses import replace
from datetime import UTC, datetime
from itertools import pairwise

import psycopg
import pytest
from hypothesis import given
from hypothesis import strategies as st

from pgarchive import recovery, tails, target_search
from pgarchive.archive import open_archive, read_contents
from pgarchive.archiver.archived_until import archived_until
from pgarchive.archiver.disk import BACKUP_REQUEST, Volume
from pgarchive.archiver.recovery import fetching
from pgarchive.archiver.service import Service
from pgarchive.archiver.tail_sender import TailSender
from pgarchive.backup import backup
from pgarchive.choose import Target, all_windows
from pgarchive.errors import Damaged, Missing, Unavailable
from pgarchive.expiry import removal, retention
from pgarchive.names import Segment
from pgarchive.restore import restore
from pgarchive.wal_records import PAGE, last_record
from pgjobs.values import format_lsn
from tests.pgarchive.databases import place, source
from tests.pgarchive.servers import MAJOR, Pod, initialise
from tests.support.host.polling import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("archive-tails")]

AT_ONCE = 1e-9
SEGMENT = "000000010000000000000002"


def value(connection, query):
    return connection.execute(query).fetchone()[0]


@contextlib.contextmanager
def restored(variables, major, target):
    """Yield the rows of a restored copy."""
    archive = open_archive(variables)
    choice, limit = target_search.find(archive, read_contents(archive), target)
    with place(major) as copy:
        restore.restore(archive, choice.chain, copy.data, restore.Options(sync=False))
        with fetching(variables, copy.data) as command:
            recovery.write(copy.data, recovery.settings(choice, limit, command))
            with copy.running(archive_mode="off") as connection:
                copy.recovered()
                yield [number for (number,) in connection.execute("SELECT n FROM event ORDER BY 1")]


@pytest.fixture(scope="module")
def primary():
    with source(MAJOR) as original, original.database.running(**original.archiving) as connection:
        connection.execute("CREATE TABLE event (n int)")
        backup.back_up(original.archive, original.database.data, original.database.conninfo, backup.Policy())
        yield original, connection


def send(sender, data):
    """Step until all that is written now is archived, and a little later, so that its time is covered too."""
    now = datetime.now(UTC).timestamp()
    eventually(lambda: sender.step() or (archived_until(data) or 0) > now)


def test_recoveries_end_in_the_tail_and_standbys_never_get_it(primary, tmp_path):
    original, connection = primary
    archive, data, variables = original.archive, original.database.data, {"WALG_FILE_PREFIX": str(original.root)}
    sender = TailSender(data, archive.wal, AT_ONCE)
    connection.execute("INSERT INTO event VALUES (1)")
    send(sender, data)
    between = value(connection, "SELECT clock_timestamp()")
    connection.execute("INSERT INTO event SELECT generate_series(2, 2000)")
    last = value(connection, "SELECT clock_timestamp()")

    def covers_the_last_commit():
        connection.execute("SELECT pg_logical_emit_message(false, 'test', 'no commit', true)")
        send(sender, data)
        return all_windows(read_contents(archive))[-1].end > last

    eventually(covers_the_last_commit)
    for target, rows in ((Target(), 2000), (Target(time=between), 1), (Target(time=last), 2000)):
        with restored(variables, MAJOR, target) as found:
            assert found == list(range(1, rows + 1))
    current = value(connection, "SELECT pg_walfile_name(pg_current_wal_lsn())")
    with pytest.raises(Missing):
        Service.of(tmp_path / "data", variables).fetch(current, tmp_path / "fetched", patiently=False)

    pieces = [piece for piece in tails.listed(archive.store) if piece.segment == current]
    assert sum(piece.end - piece.start - PAGE for piece in pieces) < pieces[-1].end, "only last pages are repeated"
    connection.execute("SELECT pg_switch_wal()")
    eventually(lambda: sender.step() or not [one for one in tails.listed(archive.store) if one.segment == current])
    assert archive.wal.has(current)


@pytest.fixture
def idle(primary, tmp_path):
    """A copy of the primary's WAL that nothing writes to, its archive, and the current segment's file."""
    original, connection = primary
    connection.execute("INSERT INTO event SELECT 0 FROM generate_series(1, 1000); DELETE FROM event WHERE n = 0")
    current = Segment.parse(value(connection, "SELECT pg_walfile_name(pg_current_wal_lsn())"))
    data, root = tmp_path / "data", tmp_path / "archive"
    for folder in (data / "pg_wal/archive_status", root / "wal_005"):
        folder.mkdir(parents=True)
    for name in ("postmaster.pid", f"pg_wal/{current}"):
        (data / name).write_bytes((original.database.data / name).read_bytes())
    (root / f"wal_005/{current.plus(-1)}").touch()
    return data, open_archive({"WALG_FILE_PREFIX": str(root)}), data / f"pg_wal/{current}"


def test_an_idle_server_uploads_nothing_and_rewritten_wal_is_sent_again(idle):
    data, archive, file = idle
    sender = TailSender(data, archive.wal, AT_ONCE)
    for _ in range(3):
        send(sender, data)
    (piece,) = tails.listed(archive.store)
    changed = bytearray(file.read_bytes())
    for at in (100, piece.end - 1):
        changed[at] ^= 1
    file.write_bytes(changed)
    send(sender, data)
    assert tails.read(archive.store, archive.codec, file.name) == changed[: piece.end].ljust(len(changed), b"\0")


@pytest.mark.parametrize("obstacle", ["standby.signal", "recovery.signal", "no server", "no previous segment", "off"])
def test_only_a_primary_that_archives_sends_tails(idle, obstacle):
    data, archive, _ = idle
    if obstacle.endswith(".signal"):
        (data / obstacle).touch()
    elif obstacle == "no server":
        (data / "postmaster.pid").unlink()
    elif obstacle == "no previous segment":
        archive.store.delete([stored.name for stored in archive.store.tree("wal_005")])
    sender = TailSender(data, archive.wal, 0 if obstacle == "off" else AT_ONCE)
    for _ in range(3):
        sender.step()
    assert list(tails.listed(archive.store)) == []


def test_the_first_tail_of_a_timeline_follows_its_history_file_at_once(idle):
    """A promoted server removes ``standby.signal`` before it writes that file."""
    data, archive, file = idle
    promoted = replace(Segment.parse(file.name), timeline=2)
    shutil.copy(file, file.with_name(str(promoted)))
    sender = TailSender(data, archive.wal, AT_ONCE)
    sender.step()
    file.with_name("00000002.history").write_text(f"1\t{format_lsn(promoted.start + 100)}")
    sender.step()
    assert [piece.segment for piece in tails.listed(archive.store)] == [str(promoted)]


def test_restarts_and_promotions_do_not_move_the_end_of_the_archive(idle, tmp_path):
    data, archive, _ = idle
    dead = open_archive({"WALG_FILE_PREFIX": str(tmp_path / "not-mounted")}).wal

    def end_without_a_store():
        sender = TailSender(data, dead, AT_ONCE)
        (data / "standby.signal").touch()
        sender.step()
        (data / "standby.signal").unlink()
        with pytest.raises(Unavailable):
            sender.step()
        return archived_until(data)

    assert end_without_a_store() is None
    send(TailSender(data, archive.wal, AT_ONCE), data)
    end = pytest.approx(archived_until(data), abs=1e-5)
    assert end_without_a_store() == end

    # A replica learns the end from the primary's heartbeat.
    variables = {"WALG_FILE_PREFIX": str(archive.store), "PGARCHIVE_CLUSTER": "prod/acid-shop"}
    Service.of(data, variables).check()
    shutil.rmtree(data.parent / "archiver")
    (data / "standby.signal").touch()
    Service.of(data, variables).check()
    assert end_without_a_store() == end


def test_the_archive_ends_before_discarded_wal_until_a_backup_closes_the_gap(idle):
    data, archive, file = idle
    send(sender := TailSender(data, archive.wal, AT_ONCE), data)
    end = pytest.approx(archived_until(data), abs=1e-5)
    Volume(data, may_give_up=True).give_up(file.name, "the store is slow")
    sender.step()
    assert archived_until(data) == end
    (data.parent / "archiver" / BACKUP_REQUEST).unlink()
    send(sender, data)


def test_a_half_written_record_is_no_target_and_a_damaged_piece_is_named(idle):
    data, archive, file = idle
    send(TailSender(data, archive.wal, AT_ONCE), data)
    segment, content = Segment.parse(file.name), tails.read(archive.store, archive.codec, file.name)
    last = last_record(segment, bytes(content))
    content[last - segment.start + 4] ^= 1
    assert last - PAGE < last_record(segment, bytes(content)) < last
    (piece,) = tails.listed(archive.store)
    archive.store.write(piece.name, archive.codec.encode([b"short"]))
    with pytest.raises(Damaged, match=piece.name):
        archive.wal.fetch(file.name, data / "fetched", or_tail=True)
    removal.remove(archive, read_contents(archive), retention.Deletion(segments=(segment.plus(-1),)))
    assert list(tails.listed(archive.store)) == []


@given(st.lists(st.integers(0, 3), min_size=1, max_size=6), st.sets(st.integers(0, 5)), st.randoms())
def test_pieces_count_up_to_the_first_gap(growths, lost, random):
    pieces, end = [], PAGE
    for number, growth in enumerate(growths):
        pieces.append(tails.Piece(SEGMENT, 10, 10 + number, end - PAGE, end := end + growth * PAGE))
    present = [piece for number, piece in enumerate(pieces) if number not in lost]
    older = replace(pieces[0], series=1, time=1, end=100 * PAGE)
    joined = tails.joined(random.sample([older, *present], len(present) + 1))[SEGMENT]
    assert joined[0].start == 0
    assert all(later.start <= earlier.end <= later.end for earlier, later in pairwise(joined))
    assert all(piece in joined or piece.start > joined[-1].end for piece in present) or joined == [older]
    assert joined == pieces or present != pieces


@pytest.mark.long
@pytest.mark.parametrize("fails_over", [False, True], ids=["steady", "after a failover"])
def test_losing_all_servers_under_load_loses_only_what_was_announced(variables, fails_over):
    acknowledged: list[float] = []
    with place(MAJOR) as first, place(MAJOR) as second, contextlib.ExitStack() as running:
        initialise(first)
        pods = [Pod(database, variables) for database in (first, second)]
        archivers = [running.enter_context(pod.archiver()) for pod in pods]
        running.callback(lambda: [database.stop("immediate") for database in (first, second)])
        first.start(**pods[0].settings)
        first.connect().execute("CREATE TABLE event (n int)")
        backup.back_up(open_archive(variables), first.data, first.conninfo, backup.Policy())
        assert (
            second.program("pg_basebackup", "-D", second.data, "-d", first.conninfo, "-c", "fast", "-R").returncode == 0
        )
        second.start(**pods[1].settings)
        first.connect().execute("ALTER SYSTEM SET synchronous_standby_names = '*'").execute("SELECT pg_reload_conf()")
        eventually(
            lambda: first.connect().execute("SELECT FROM pg_stat_replication WHERE sync_state = 'sync'").rowcount
        )
        for database, archiver in zip((first, second), archivers[: 1 + fails_over], strict=False):
            if database is second:
                assert second.program("pg_ctl", "-D", second.data, "promote").returncode == 0
            until = write_and_die(database, archiver, acknowledged)
    with restored(variables, MAJOR, Target()) as rows:
        assert set(rows) >= {number for number, at in enumerate(acknowledged) if at < until} > set()


def write_and_die(database, archiver, acknowledged):
    """Write until a tail has some of the rows, then kill everything. Return the time up to which all is archived."""

    def write():
        with contextlib.suppress(psycopg.Error), database.connect() as connection:
            while True:
                connection.execute("INSERT INTO event SELECT %s FROM pg_sleep(0.01)", [len(acknowledged)])
                acknowledged.append(datetime.now(UTC).timestamp())

    before, writer = len(acknowledged), threading.Thread(target=write)
    writer.start()
    eventually(lambda: acknowledged[before:] and (archived_until(database.data) or 0) > acknowledged[before] + 1)
    archiver.kill()
    database.stop("immediate")
    writer.join()
    return archived_until(database.data)
