"""Stores that throttle, cut connections, lose responses or are briefly unreachable. Requests still succeed, and
never report a false success.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.backup import full
from pgarchive.backup.draft import Draft
from pgarchive.errors import AlreadyStored, Missing, Refused, Unavailable
from pgarchive.names import BackupName
from pgarchive.restore import restore
from pgarchive.sentinel import Backup
from pgarchive.store import clients, open_store
from pgarchive.store.interface import PROBE
from pgarchive.survey import survey_backups
from tests.pgarchive.databases import Database, place, source
from tests.support.stores.scripted_store import (
    CONFLICT,
    LOST_ANSWER,
    NO_BACKEND,
    NO_BUCKET,
    NO_KEY,
    RESET,
    SLOW_DOWN,
    Call,
    Fault,
    ScriptedStore,
    method,
)

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("scripted-store")]

MEBIBYTE = 1 << 20
LARGE = os.urandom(9 * MEBIBYTE)
"""Large enough for two parts of an upload."""
OUTAGE = 280
"""Seconds. Requests are retried for 300 s."""
PASSING = pytest.mark.parametrize(
    "fault", [SLOW_DOWN, RESET, NO_BACKEND, NO_BUCKET], ids=["throttled", "reset", "no backend", "no bucket"]
)
Scripted = tuple[ScriptedStore, dict[str, str]]


def pieces(content: bytes) -> Iterator[bytes]:
    for start in range(0, len(content), MEBIBYTE):
        yield content[start : start + MEBIBYTE]


@PASSING
def test_a_short_outage_is_not_noticed(scripted: Scripted, fault: Fault) -> None:
    proxy, variables = scripted
    store = open_store(variables, patience=20)

    def outage() -> None:
        proxy.meet(fault, times=1)

    outage()
    store.create("wal/one", [b"1"])
    outage()
    store.write("wal/two", [b"2"])
    outage()
    assert b"".join(store.read("wal/one")) == b"1"
    outage()
    stored = store.stat("wal/one")
    assert stored is not None
    assert stored.size == 1
    outage()
    assert [found.name for found in store.tree("wal")] == ["wal/one", "wal/two"]
    outage()
    assert len(store.listing("wal").objects) == 2
    outage()
    store.delete(["wal/one", "wal/two"])
    assert list(store.tree("")) == []


def test_a_cut_read_resumes_at_its_offset(scripted: Scripted) -> None:
    """The transfer takes longer than the timeout, which counts only time without progress."""
    proxy, variables = scripted
    open_store(variables).write("large", pieces(LARGE))
    store = open_store(variables, patience=0.5)
    proxy.calls.clear()
    for _ in range(3):
        proxy.meet(Fault(rate=8 * MEBIBYTE, cut=2 * MEBIBYTE), times=1)
        proxy.meet(SLOW_DOWN, times=1)
    assert b"".join(store.read("large")) == LARGE
    starts = [int(call.headers.get("range", "bytes=0-").partition("=")[2].partition("-")[0]) for call in proxy.calls]
    assert len(starts) == 7
    assert starts == sorted(starts)
    assert starts[-1] > 3 * MEBIBYTE


def test_a_read_of_an_object_that_was_replaced_or_deleted_fails(scripted: Scripted) -> None:
    proxy, variables = scripted
    store = open_store(variables, patience=5)
    for change, problem in (
        (lambda: store.write("one", pieces(LARGE[::-1])), "replaced"),
        (lambda: store.delete(["one"]), "deleted"),
    ):
        store.write("one", pieces(LARGE))
        proxy.meet(Fault(cut=2 * MEBIBYTE), when=method("GET"), times=1)
        reading = store.read("one")
        assert len(next(reading)) < 3 * MEBIBYTE
        change()
        with pytest.raises(Unavailable, match=problem):
            list(reading)


@pytest.mark.parametrize("fault", [NO_BACKEND, NO_BUCKET, SLOW_DOWN], ids=["no backend", "no bucket", "throttled"])
def test_an_unreachable_store_does_not_report_objects_as_missing(scripted: Scripted, fault: Fault) -> None:
    proxy, variables = scripted
    store = open_store(variables, patience=0.3)
    store.write("one", [b"1"])
    with proxy.meeting(fault):
        for ask in (lambda: store.read("one"), lambda: store.stat("one"), lambda: store.delete(["one"])):
            with pytest.raises(Unavailable):
                ask()
        with pytest.raises(Unavailable):
            store.listing("")
    with proxy.meeting(NO_KEY):
        assert store.stat("one") is None
        with pytest.raises(Missing):
            store.read("one")


@pytest.mark.parametrize("fault", [LOST_ANSWER, CONFLICT], ids=["lost answer", "conflict"])
def test_a_retry_recognizes_the_object_of_its_first_attempt(scripted: Scripted, fault: Fault) -> None:
    proxy, variables = scripted
    store = open_store(variables, patience=20)
    store.create("other", [b"other"])
    for name in ("one", "other"):
        proxy.meet(fault, when=lambda call, name=name: call.method == "PUT" and call.path.endswith(name), times=1)  # type: ignore[misc]
    store.create("one", [b"one"])
    with pytest.raises(AlreadyStored):
        store.create("other", [b"another"])
    with pytest.raises(AlreadyStored):
        store.create("one", [b"one"])
    assert b"".join(store.read("other")) == b"other"


def test_a_large_object_is_stored_although_its_last_response_is_lost(scripted: Scripted) -> None:
    """Some stores forget a completed upload at once, so a repeated completion fails."""
    proxy, variables = scripted
    store = open_store(variables, patience=20)

    def is_end(call: Call) -> bool:
        return call.method == "POST" and "uploadId" in call.query

    proxy.meet(LOST_ANSWER, when=is_end, times=1)
    proxy.meet(Fault(404, "NoSuchUpload"), when=is_end)
    store.write("one", pieces(LARGE))
    assert b"".join(store.read("one")) == LARGE
    with pytest.raises(Unavailable, match="NoSuchUpload"):
        store.write("two", pieces(LARGE))
    assert store.stat("two") is None


def test_many_objects_are_deleted_by_few_requests(scripted: Scripted) -> None:
    proxy, variables = scripted
    store = open_store(variables)
    with proxy.meeting(Fault(200, text="<DeleteResult><Deleted><Key>any</Key></Deleted></DeleteResult>")):
        store.delete(f"wal/{number}" for number in range(2_500))
    assert [call.method for call in proxy.calls] == ["POST"] * 3
    for name in ("wal/1", "wal/2", "wal/3"):
        store.write(name, [b"."])
    store.delete(["wal/1", "wal/missing", "wal/2"])
    assert [stored.name for stored in store.tree("")] == ["wal/3"]


def test_a_deletion_that_is_refused_for_one_object_fails(scripted: Scripted) -> None:
    proxy, variables = scripted
    path = variables["WALG_S3_PREFIX"].rpartition("/")[2]
    text = f"<Error><Key>{path}/one</Key><Code>AccessDenied</Code><Message>no</Message></Error>"
    with (
        proxy.meeting(Fault(200, text=f"<DeleteResult>{text}</DeleteResult>")),
        pytest.raises(Refused, match="AccessDenied"),
    ):
        open_store(variables).delete(["one", "two"])


def test_a_throttled_store_still_keeps_existing_objects(scripted: Scripted) -> None:
    """Support for conditional writes is probed once. An outage during the probe must not count as no support."""
    proxy, variables = scripted
    store = open_store(variables)
    faults = iter([True, False, True])
    proxy.meet(SLOW_DOWN, when=lambda call: call.path.endswith(PROBE) and next(faults, False))
    store.create("one", [b"1"])
    proxy.calls.clear()
    with pytest.raises(AlreadyStored):
        store.create("one", [b"2"])
    assert [call.method for call in proxy.calls] == ["PUT"]


def test_a_silent_store_times_out_and_a_slow_connection_gets_more_time(
    scripted: Scripted, monkeypatch: pytest.MonkeyPatch
) -> None:
    proxy, variables = scripted
    monkeypatch.setattr(clients, "UPLOAD", timedelta(seconds=0.5))
    store = open_store(variables)
    with proxy.meeting(Fault(rate=MEBIBYTE), when=method("PUT")):
        store.write("one", [bytes(MEBIBYTE)])
    assert b"".join(store.read("one")) == bytes(MEBIBYTE)
    monkeypatch.setattr(clients, "QUICK", timedelta(seconds=0.5))
    with proxy.meeting(Fault(delay=5)) as rule, pytest.raises(Unavailable):
        open_store(variables, patience=0.3).write("two", [b"2"])
    assert rule.met == 2


@pytest.mark.long
def test_a_read_may_take_longer_than_any_timeout(scripted: Scripted) -> None:
    proxy, variables = scripted
    store = open_store(variables)
    store.write("one", pieces(LARGE))
    proxy.calls.clear()
    proxy.meet(Fault(rate=len(LARGE) // 130), when=method("GET"))
    assert b"".join(store.read("one")) == LARGE
    assert [call.method for call in proxy.calls].count("GET") == 1


@pytest.fixture(scope="module")
def server() -> Iterator[Database]:
    """A server with more random data than fits in one part of an upload."""
    with source(17) as original, original.database.running() as connection:
        connection.execute("CREATE TABLE event AS SELECT gen_random_uuid() FROM generate_series(1, 500000)")
        yield original.database


def restored(archive: Archive, backup: Backup) -> None:
    """Compare each file with the server's checksums, using ``pg_verifybackup``."""
    with place(17) as copy:
        restore.restore(archive, [backup], copy.data, restore.Options(threads=2, sync=False))
        proof = copy.program("pg_verifybackup", "--no-parse-wal", copy.data)
        assert proof.returncode == 0, proof.stderr


@pytest.mark.cluster
def test_each_request_of_a_backup_and_of_its_restore_may_fail(scripted: Scripted, server: Database) -> None:
    proxy, variables = scripted
    archive = open_archive(variables)
    faults = [SLOW_DOWN, NO_BACKEND, RESET, LOST_ANSWER, Fault(cut=3000), CONFLICT]
    proxy.fail_each_once(*faults)
    backup = full.back_up(archive, server.data, server.conninfo, full.Options(threads=2, part_size=64 * MEBIBYTE))
    assert any("partNumber" in call.query for call in proxy.calls)
    proxy.fail_each_once(*faults)
    restored(archive, backup)


@pytest.mark.cluster
def test_a_backup_whose_large_parts_are_frozen_is_not_restorable(scripted: Scripted, server: Database) -> None:
    proxy, variables = scripted
    archive = open_archive(variables)
    backup = full.back_up(archive, server.data, server.conninfo, full.Options())
    for fault in (Fault(403, "InvalidObjectState"), Fault(409, "BlobArchived")):
        with proxy.meeting(fault, when=lambda call: call.method == "GET" and "/part_" in call.path):
            found = survey_backups(archive, read_contents(archive))
        assert (found.chain(backup), found.frozen) == (None, {backup.name})
        assert fault.code in found.flaw_of(backup)
    assert survey_backups(archive, read_contents(archive)).chain(backup)


@pytest.mark.cluster
@pytest.mark.long
def test_a_backup_and_its_restore_outlast_an_outage_of_minutes(scripted: Scripted, server: Database) -> None:
    proxy, variables = scripted
    archive, options = open_archive(variables), full.Options(threads=2, part_size=64 * MEBIBYTE)
    stored = full.back_up(archive, server.data, server.conninfo, options)
    begun: set[str] = set()

    def is_unreachable(call: Call) -> bool:
        """Make the files unreachable from the second request of each kind on."""
        if "partNumber" not in call.query and not (call.method == "GET" and "/part_" in call.path):
            return False
        fails = call.method in begun
        begun.add(call.method)
        return fails

    with ThreadPoolExecutor(2) as threads, proxy.meeting(SLOW_DOWN, when=is_unreachable):
        backing_up = threads.submit(full.back_up, archive, server.data, server.conninfo, options)
        restoring = threads.submit(restored, archive, stored)
        time.sleep(OUTAGE)
        assert begun == {"GET", "PUT"}
        assert not backing_up.done()
        assert not restoring.done()
    restoring.result()
    restored(archive, backing_up.result())


@pytest.mark.parametrize("fault", [LOST_ANSWER, CONFLICT], ids=["lost answer", "conflict"])
def test_a_backup_is_not_refused_because_of_its_own_claim(scripted: Scripted, fault: Fault) -> None:
    proxy, variables = scripted
    archive, name = open_archive(variables), BackupName("000000010000000000000002")

    def claims(call: Call) -> bool:
        return call.method == "PUT" and call.path.endswith("/maker")

    proxy.meet(fault, when=claims, times=1)
    with Draft(archive, name), pytest.raises(AlreadyStored, match=f"is writing {name}"), Draft(archive, name):
        pass
    proxy.meet(Fault(412, "PreconditionFailed"), when=claims, times=1)
    with pytest.raises(AlreadyStored, match="try again"), Draft(archive, name):
        pass
