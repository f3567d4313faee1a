"""Expiry, versioning, Object Lock and refused deletions stop nothing."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
from collections import Counter
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from pgarchive import recovery, switches, tails, target_search
from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.archiver.archived_until import archived_until
from pgarchive.archiver.recovery import fetching
from pgarchive.archiver.service import LISTS_EVERY, Service
from pgarchive.backup import backup
from pgarchive.choose import Target
from pgarchive.codec.codec import codec_of
from pgarchive.errors import Missing, Refused
from pgarchive.expiry import removal, renewal, retention
from pgarchive.history import Generation, History
from pgarchive.names import BackupName, Segment, Timeline
from pgarchive.ownership import heartbeat, record
from pgarchive.restore import restore
from pgarchive.store import StoredObject, open_store
from pgarchive.store.directory import DirectoryStore
from pgarchive.wal import PIECES_BEFORE_SKIP
from tests.pgarchive.databases import place, source
from tests.pgarchive.servers import Pod
from tests.pgarchive.timelines import contents, full_backup, increment_on
from tests.pgherd.api import scripts
from tests.support.host.polling import eventually
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers, s3_client
from tests.support.stores.scripted_store import Fault, ScriptedStore

MAJOR, ROWS = 17, 150_000
MANUAL = Path(__file__).parents[2] / "docs/object-stores.md"
RUNBOOK = MANUAL.parent / "runbooks/deleted-archive.md"
IMMUTABLE = Fault(409, "BlobImmutableDueToPolicy", "This operation is not permitted as the blob is immutable.")
Variables = Mapping[str, str]
Scripted = tuple[ScriptedStore, Variables]


def test_objects_that_are_needed_forever_never_get_old(tmp_path: Path) -> None:
    (directory := tmp_path / "wal/18").mkdir(parents=True)
    archive = open_archive({"WALG_FILE_PREFIX": str(directory), "PGARCHIVE_CLUSTER": "prod/acid-shop"})
    root, history = archive.stores[-1], ["1\t0/1000000\tfailover\n", "2\t0/2000000\tfailover\n"]
    record.claim(root, record.Cluster("prod", "acid-shop"))
    switches.upload(archive.stores, History.begin(Generation("1", 18), datetime.now(UTC)))
    for timeline in (2, 3):
        (tmp_path / f"0000000{timeline}.history").write_text("".join(history[: timeline - 1]))
        archive.wal.push(tmp_path / f"0000000{timeline}.history")
    forever = {one.name: list(root.read(one.name)) for one in root.tree("") if not one.name.startswith(record.CLAIMS)}
    archive.store.write("wal_005/000000030000000000000002", [b""])
    archive.store.delete(archive.codec.names("wal_005/00000003.history"))
    for file in tmp_path.rglob("*"):
        os.utime(file, (0, 0))

    renewal.renew_records(archive)
    renewal.renew_histories(archive, read_contents(archive), tmp_path, Timeline.parse(3, "".join(history)))
    assert {one.name: list(root.read(one.name)) for one in root.tree("") if one.modified.timestamp()} == forever


@pytest.mark.system
def test_a_protected_backup_does_not_keep_older_ones(scripted: Scripted) -> None:
    proxy, variables = scripted
    archive = open_archive({**variables, "AWS_DISABLE_BULK_DELETE": "true"}, patience=1)
    old, parent, newest = map(full_backup, (1, 3, 7))
    protected = increment_on(parent, 5)
    seen = contents([old, parent, protected, newest], range(9))
    sentinels = [BackupName.parse(one.name).sentinel for one in seen.backups]
    wal = [f"wal_005/{segment}" for segment in sorted(seen.segments)]
    for name in (*sentinels, *wal):
        archive.store.write(name, [b""])
    proxy.meet(IMMUTABLE, when=lambda call: call.method == "DELETE" and protected.name in call.path, times=100)
    with pytest.raises(Refused):
        removal.remove(archive, seen, retention.keep(seen, [newest]))
    assert {stored.name for stored in archive.store.tree("")} == {*sentinels[1:], *wal[5:]}


@pytest.mark.system
def test_the_heartbeat_continues_where_nothing_may_be_overwritten(scripted: Scripted) -> None:
    proxy, variables = scripted
    root = open_store(variables, patience=1)
    heartbeat.send(root, 1)
    (first,) = root.tree("")
    proxy.meet(IMMUTABLE, when=lambda call: call.method == "PUT" and call.path.endswith(first.name), times=100)
    heartbeat.send(root, 2)
    assert heartbeat.read(root).archived_until == 2
    assert heartbeat.silence(root) < heartbeat.SILENT_AFTER


def test_a_reader_reaches_the_newest_heartbeat_from_any_known_one(tmp_path):
    root, sent = open_store({"WALG_FILE_PREFIX": str(tmp_path)}), None
    for sequence in range(3 * heartbeat.PER_OBJECT + 2):
        sent = heartbeat.send(root, None, previous=sent)
        heartbeat.delete_older(root)
        assert sent == sequence
        assert heartbeat.read_after(root, sequence - 1).sequence == sequence
        for known in (None, 0, sequence // 2, sequence):
            later = heartbeat.read_after(root, known).sequence
            assert heartbeat.read_after(root, later).sequence == sequence


@pytest.mark.system
def test_an_idle_primary_lists_only_now_and_then(scripted):
    proxy, variables = scripted
    with source(MAJOR) as original, original.database.running():
        data = original.database.data
        service = Service.of(data, {**variables, "PGARCHIVE_CLUSTER": "prod/acid-shop", "PGARCHIVE_DATA": str(data)})
        service.check()
        before = len(proxy.calls)
        for _ in range(LISTS_EVERY):
            service.check()
    kinds = Counter("LIST" if "prefix" in call.query else call.method for call in proxy.calls[before:])
    assert kinds == {"LIST": 1, "PUT": 20, "GET": 21}


@pytest.mark.parametrize("interruption", ["standby.signal", "postmaster.pid"])
def test_a_returning_primary_continues_after_the_heartbeats_of_another(tmp_path, interruption):
    for directory in (data := tmp_path / "data", tmp_path / "archive"):
        directory.mkdir()
    variables = {"WALG_FILE_PREFIX": str(tmp_path / "archive"), "PGARCHIVE_CLUSTER": "prod/acid-shop"}
    root, service = open_store(variables), Service.of(data, variables)
    ready = str(os.getpid()) + "\n" * 7 + "ready"
    (data / "postmaster.pid").write_text(ready)
    service.check()
    service.check()
    (data / "postmaster.pid").unlink() if interruption == "postmaster.pid" else (data / interruption).touch()
    service.check()
    other = heartbeat.send(root, None, previous=2 * heartbeat.PER_OBJECT)
    (data / "standby.signal").unlink(missing_ok=True)
    (data / "postmaster.pid").write_text(ready)
    service.check()
    assert heartbeat.read(root).sequence == other + 1


@pytest.mark.system
def test_tails_have_no_storage_class_and_old_ones_cost_no_request(scripted: Scripted) -> None:
    proxy, variables = scripted
    archive = open_archive({**variables, "WALG_S3_STORAGE_CLASS": "STANDARD_IA"})
    segments = [f"00000001000000000000000{number}" for number in range(4)]
    for segment in segments:
        archive.wal.push_tail(tails.Piece(segment, 1, 1, 0, 1), [b"x"])
        archive.store.write(f"wal_005/{segment}{archive.codec.suffix}", [b"x"])
    assert ["x-amz-storage-class" in call.headers for call in proxy.calls] == [False, True] * len(segments)
    before = len(proxy.calls)
    archive.wal.delete_superseded_tails(segments[-1])
    assert len(proxy.calls) == before + 3
    assert [piece.segment for piece in tails.listed(archive.store)] == segments[:-1]


class CountingStore(DirectoryStore):
    """Counts the pieces that its listings have yielded."""

    pieces = 0

    def tree(self, name: str, after: str = "") -> Iterator[StoredObject]:
        for stored in super().tree(name, after):
            self.pieces += name == tails.DIRECTORY
            yield stored


def test_tails_that_were_never_deleted_are_skipped_except_those_of_incomplete_segments(tmp_path: Path) -> None:
    segments = [Segment(timeline, number) for timeline in (1, 2) for number in range(230 * timeline, 300 * timeline)]
    incomplete = {str(one) for one in (Segment(1, 290), Segment(1, 299), Segment(2, 599))}
    for directory in (tails.DIRECTORY, "wal_005"):
        (tmp_path / directory).mkdir()
    for name in map(str, segments):
        for end in range(1, 51):
            (tmp_path / tails.Piece(name, 1, end, end - 1, end).name).touch()
        if name not in incomplete:
            (tmp_path / "wal_005" / f"{name}.lz4").touch()
    archive = Archive(store := CountingStore(tmp_path), codec_of({}))
    found = read_contents(archive).tails
    assert {name: found[name].length for name in incomplete} == dict.fromkeys(incomplete, 50)
    assert store.pieces < 3 * PIECES_BEFORE_SKIP

    store.pieces = 0
    with pytest.raises(Missing):
        archive.wal.read(str(Segment(1, 1)), or_tail=True)
    assert store.pieces == 1


def fill(variables: Variables) -> None:
    """Leave a full backup, an increment and a tail with ``ROWS`` + 2 rows, after an older backup was deleted."""
    with source(MAJOR) as original:
        database = original.database
        own = {**variables, "PGARCHIVE_CLUSTER": "prod/acid-shop", "PGARCHIVE_DATA": str(database.data)}
        pod, archive = Pod(database, {**own, "PGARCHIVE_TAIL_SECONDS": "1"}), open_archive(own)
        with pod.archiver(), database.running(**pod.settings, summarize_wal="on") as session:
            session.execute("CREATE TABLE event (noise text)")
            for increments, rows in ((0, ROWS), (0, 1), (1, 1)):
                made = backup.back_up(archive, database.data, database.conninfo, backup.Policy(increments))
                session.execute("INSERT INTO event SELECT sha256(n::text::bytea) FROM generate_series(1, %s) n", [rows])
            written = datetime.now(UTC).timestamp()
            eventually(lambda: (archived_until(database.data) or 0) > written)
            database.stop("immediate")
        seen = read_contents(archive)
        removal.remove(archive, seen, retention.keep(seen, [made]))
        assert [bool(one.parent) for one in read_contents(archive).backups] == [False, True]
        assert heartbeat.read(archive.store)


def restored_rows(variables: Variables) -> int:
    archive = open_archive(variables)
    choice, limit = target_search.find(archive, read_contents(archive), Target())
    with place(MAJOR) as copy:
        restore.restore(archive, choice.chain, copy.data, restore.Options(sync=False))
        with fetching(variables, copy.data) as command:
            recovery.write(copy.data, recovery.settings(choice, limit, command))
            with copy.running(archive_mode="off") as session:
                copy.recovered()
                return session.execute("SELECT count(*) FROM event").fetchone()[0]


@pytest.mark.long
@pytest.mark.usefixtures("current_17")
def test_a_database_returns_from_garage(servers: Servers) -> None:
    variables = servers.variables("garage", "shop")
    fill(variables)
    assert restored_rows(variables) == ROWS + 2


@pytest.mark.long
@pytest.mark.usefixtures("current_17")
def test_a_database_returns_after_everything_in_a_locked_bucket_was_deleted(servers: Servers, tmp_path: Path) -> None:
    """The lifecycle rule and the command are those of the manual."""
    variables, manual = servers.variables("minio", "shop"), MANUAL.read_text()
    store, client = open_store(variables), s3_client(variables["AWS_ENDPOINT"])
    rule = json.loads(re.search(r'{"Rules"[^`]+', manual)[0])
    client.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration=rule)
    fill(variables)
    intact = heartbeat.store_time(store) + timedelta(seconds=1)
    eventually(lambda: heartbeat.store_time(store) > intact)
    names = [stored.name for stored in store.tree("")]
    store.write(next(name for name in names if "part_001" in name), [b"overwritten"])
    store.delete(names)
    assert not read_contents(open_archive(variables)).backups

    command = re.search(r"^rclone (.*)", RUNBOOK.read_text(), re.MULTILINE)[1].replace("shop-backups", BUCKET)
    command = re.sub(r"'.*Z'", f"'{intact.isoformat()}'", command)
    keys = {name.removeprefix("AWS_"): value for name, value in S3_KEYS.items()}
    remote = {"TYPE": "s3", "PROVIDER": "Minio", "ENDPOINT": variables["AWS_ENDPOINT"], **keys}
    environment = {"HOME": str(tmp_path), **{f"RCLONE_CONFIG_STORE_{name}": value for name, value in remote.items()}}
    subprocess.run([scripts.program("rclone"), *shlex.split(command)], env=environment, check=True)
    assert restored_rows({**variables, "WALG_S3_PREFIX": "s3://shop-rescued/shop"}) == ROWS + 2
