"""The archiver without a server: sending, marking, and the state after a kill at any call to the store."""

from __future__ import annotations

import itertools
import os
import shutil
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pgarchive.archiver import service as archiver_service
from pgarchive.archiver import trouble
from pgarchive.archiver.disk import Volume
from pgarchive.archiver.service import Service
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.codec.codec import codec_of
from pgarchive.errors import ForeignContent, Unavailable
from pgarchive.names import SEGMENT_SIZE
from pgarchive.store import open_store
from pgarchive.wal import WalArchive, open_archive
from tests.support.host.polling import PATIENCE, eventually
from tests.support.stores.dying_store import survives
from tests.support.stores.google_storage import Faults, Storage
from tests.support.suite.tiers import is_exhaustive, long_cases

pytestmark = pytest.mark.system

WALG = Path(__file__).parent / "walg" / "lz4-chain-pg17"
# Each call takes a second or two.
WAITING = ["00000002.history", *(f"00000001000000000000000{number}" for number in (4, 5, 6))]


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """The data folder of a server that has archived nothing yet."""
    data = tmp_path / "data"
    (data / "pg_wal" / "archive_status").mkdir(parents=True)
    for name in WAITING:
        open_archive({"WALG_FILE_PREFIX": str(WALG)}).fetch(name, data / "pg_wal" / name)
        ready(data, name).touch()
    return data


def ready(data: Path, name: str) -> Path:
    """Return the ``.ready`` file of a segment."""
    return data / "pg_wal" / "archive_status" / f"{name}.ready"


@pytest.fixture
def standby(data: Path) -> Path:
    (data / "standby.signal").touch()
    (data / "postmaster.pid").write_text(f"{os.getpid()}\n")
    return data


def names(variables: dict[str, str]) -> list[str]:
    return list(open_archive(variables).names())


def test_one_request_sends_all_waiting_segments(data: Path, variables: dict[str, str]) -> None:
    ready(data, WAITING[0]).unlink()
    Service.of(data, variables).push(WAITING[1])
    eventually(lambda: names(variables) == WAITING[1:])


def test_no_wal_is_sent_if_its_timeline_history_is_refused(data: Path, variables: dict[str, str]) -> None:
    """Two members were promoted to the same timeline, and the other one archived first."""
    open_store(variables).write(f"wal_005/{WAITING[0]}.lz4", codec_of({}).encode([b"1\t0/1000000\tother"]))
    service = Service.of(data, variables)
    for _ in range(5):
        with pytest.raises(ForeignContent):
            service.push(WAITING[0])
    assert names(variables) == [WAITING[0]]


def test_marks_of_an_earlier_process_are_ignored(data: Path, variables: dict[str, str]) -> None:
    """The volume may be a copy that now belongs to another cluster."""
    folder = WalDirectory(data, str(open_store(variables)))
    folder.mark(WAITING[-1])
    Service.of(data, variables).push(WAITING[-1])
    assert WAITING[-1] in names(variables)


def test_a_standby_leaves_the_work_to_the_primary(standby: Path, variables: dict[str, str]) -> None:
    archive = open_archive(variables)
    with ThreadPoolExecutor(1) as thread:
        pushed = thread.submit(Service.of(standby, variables).push, WAITING[1])
        archive.push(standby / "pg_wal" / WAITING[1])
        pushed.result(PATIENCE)
    assert names(variables) == [WAITING[1]]


def test_a_promoted_standby_sends_its_unarchived_wal(standby: Path, variables: dict[str, str]) -> None:
    with ThreadPoolExecutor(1) as thread:
        pushed = thread.submit(Service.of(standby, variables).push, WAITING[1])
        (standby / "standby.signal").unlink()
        pushed.result(PATIENCE)
    assert WAITING[1] in names(variables)


def test_a_standby_sends_wal_that_the_primary_does_not_send(standby: Path, variables: dict[str, str]) -> None:
    for name in WAITING:
        os.utime(ready(standby, name), (0, 0))
    service = Service.of(standby, variables)
    service.push(WAITING[1])
    assert names(variables) == [], "there is no base backup that the WAL could follow"
    open_store(variables).write(f"basebackups_005/base_{WAITING[1]}_backup_stop_sentinel.json", [b"{}"])
    service.push(WAITING[1])
    assert WAITING[1] in names(variables)


def test_a_standby_sends_a_segment_whose_stream_broke_after_a_wal_switch(
    standby: Path, variables: dict[str, str]
) -> None:
    """PostgreSQL leaves it without a status. In a standby cluster, no primary fills that gap in the archive."""
    _, acknowledged, forgotten, current = WAITING
    for name in WAITING:
        ready(standby, name).unlink()
    ready(standby, acknowledged).with_suffix(".done").touch()
    shutil.copy(standby / "pg_wal" / acknowledged, standby / "pg_wal" / f"{current[:-1]}7")
    Service.of(standby, variables).check()
    assert WalDirectory(standby, "").waiting() == [forgotten]


def test_a_demoted_primary_sends_its_wal_before_it_is_rewound(standby: Path, variables: dict[str, str]) -> None:
    """Patroni asks for it while PostgreSQL is stopped. The new primary never sends this file."""
    (standby / "postmaster.pid").write_text(f"{2**22 + 1}\n")
    ready(standby, WAITING[1]).touch()
    Service.of(standby, variables).push(WAITING[1])
    assert WAITING[1] in names(variables)


def test_a_standby_that_stops_does_not_wait(standby: Path, variables: dict[str, str]) -> None:
    (standby / "postmaster.pid").write_text(f"{os.getpid()}\n\n\n\n\n\n\nstopping\n")
    with pytest.raises(Unavailable, match="left to the primary"):
        Service.of(standby, variables).push(WAITING[1])


def test_a_standby_does_not_wait_for_a_silent_store(standby: Path) -> None:
    """PostgreSQL asks for several files before it accepts connections, and each request took two minutes."""
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        silent.listen()
        address = f"http://127.0.0.1:{silent.getsockname()[1]}"
        keys = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"}
        service = Service.of(standby, {"WALG_S3_PREFIX": "s3://bucket", "AWS_ENDPOINT": address, **keys})
        for name in ("00000003.history", WAITING[1]):
            with pytest.raises(Unavailable, match="did not answer within"):
                service.fetch(name, standby / "pg_wal" / "RECOVERYXLOG", patiently=False)


def test_a_standby_reads_from_a_bucket_that_it_may_not_list(standby: Path, storage: Storage) -> None:
    variables = storage.variables("hidden")
    open_archive(variables).push(standby / "pg_wal" / WAITING[1])
    storage.faults = Faults(hides=True)
    try:
        Service.of(standby, variables).fetch(WAITING[1], standby / "pg_wal" / "RECOVERYXLOG", patiently=False)
    finally:
        storage.faults = Faults()
    assert (standby / "pg_wal" / "RECOVERYXLOG").read_bytes() == (standby / "pg_wal" / WAITING[1]).read_bytes()


def test_prefetched_wal_is_removed_when_the_server_streams(standby: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It would permanently take 128 MB of a small volume."""
    service = Service.of(standby, {"WALG_FILE_PREFIX": str(WALG)})
    service.fetch(WAITING[1], standby / "pg_wal" / "RECOVERYXLOG", patiently=False)
    ahead, deadline = standby.parent / "archiver" / "ahead", time.monotonic() + PATIENCE
    eventually((ahead / WAITING[2]).exists)
    service.check()
    assert (ahead / WAITING[2]).exists()
    monkeypatch.setattr(archiver_service, "IDLE", 0)
    while ahead.exists():
        # Other files may still be downloading.
        service.check()
        assert time.monotonic() < deadline


def test_a_restore_archives_nothing(data: Path, variables: dict[str, str]) -> None:
    (data / "recovery.signal").touch()
    Service.of(data, variables).push(WAITING[1])
    assert names(variables) == []


def test_a_failure_is_reported_as_long_as_it_lasts(data: Path, variables: dict[str, str], no_store: WalArchive) -> None:
    """Three segments in two seconds, and none reaches the archive."""
    for number, name in enumerate(WAITING):
        os.utime(ready(data, name), (time.time() - number, time.time() - number))
    with pytest.raises(Unavailable):
        Service(data, no_store, Volume(data, may_give_up=False)).push(WAITING[1])
    noted = trouble.read(data)
    assert "not-mounted does not exist" in noted["problem"]
    file = data.parent / "archiver" / "trouble.json"
    written = file.stat().st_mtime_ns
    trouble.note(data, noted["problem"])
    assert file.stat().st_mtime_ns == written, "it says nothing new"
    free = shutil.disk_usage(data).free
    if free < 10**12:
        seconds = datetime.fromisoformat(noted["full"]).timestamp() - time.time()
        assert seconds == pytest.approx(free / (3 * SEGMENT_SIZE / 3), rel=0.2, abs=700)
    Service.of(data, variables).push(WAITING[1])
    assert trouble.read(data) == {}


def test_large_segments_fill_the_volume_sooner(data: Path) -> None:
    for number, name in enumerate(WAITING):
        os.utime(ready(data, name), (number * 10, number * 10))
    now = datetime.now(UTC)
    with_usual_ones = trouble.full_at(data, now)
    for name in WAITING[1:]:
        os.truncate(data / "pg_wal" / name, 4 * SEGMENT_SIZE)
    full = trouble.full_at(data, now)
    assert full is not None
    assert with_usual_ones is None or full < with_usual_ones


def test_an_unreachable_archive_is_noticed_while_nothing_is_written(data: Path, no_store: WalArchive) -> None:
    service = Service(data, no_store, Volume(data, may_give_up=False))
    for name in WAITING:
        ready(data, name).unlink()
    service.check()
    assert trouble.read(data) == {}, "no server runs"
    (data / "postmaster.pid").touch()
    service.check()
    assert "does not exist" in trouble.read(data)["problem"]


@pytest.fixture
def no_store(data: Path) -> WalArchive:
    return open_archive({"WALG_FILE_PREFIX": str(data / "not-mounted")})


def test_wal_is_dropped_only_if_that_is_allowed(data: Path, no_store: WalArchive) -> None:
    """Every volume counts as full here."""
    careful = Service(data, no_store, Volume(data, may_give_up=False, full=0))
    with pytest.raises(Unavailable, match="not-mounted"):
        careful.push(WAITING[1])
    desired = data.parent / "archiver" / "backup-wanted"
    assert not desired.exists()
    with pytest.raises(Unavailable):
        Service(data, no_store, Volume(data, may_give_up=True)).push(WAITING[1])
    Service(data, no_store, Volume(data, may_give_up=True, full=0)).push(WAITING[1])
    assert f"{WAITING[1]} was given up" in desired.read_text()


def somewhere_else(variables: dict[str, str], name: str) -> dict[str, str]:
    """Return a separate archive in the same store."""
    places = {key: f"{value}/{name}" for key, value in variables.items() if key.endswith("_PREFIX")}
    if "WALG_FILE_PREFIX" in places:
        Path(places["WALG_FILE_PREFIX"]).mkdir()
    return {**variables, **places}


@pytest.mark.sampled
@pytest.mark.parametrize("variables", ["folder", *long_cases("s3", "azure")], indirect=True)
@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
def test_a_kill_at_any_call_loses_nothing(
    data: Path, variables: dict[str, str], tmp_path: Path, *, after: bool
) -> None:
    """The marks are correct after each kill, and the next archiver finishes the work."""
    for fatal in itertools.count(1) if is_exhaustive() else (2, 4):
        place = somewhere_else(variables, str(fatal))
        copy = tmp_path / str(fatal) / "data"
        shutil.copytree(data, copy, copy_function=os.link)
        if survives(copy, place, fatal, after=after):
            assert fatal > len(WAITING)
            break
        folder = WalDirectory(copy, str(open_store(place)))
        confirmed = {file.stem for file in (copy / "pg_wal" / "archive_status").glob("*.done")}
        assert confirmed | set(filter(folder.is_marked, WAITING)) <= set(names(place))
        assert survives(copy, place)
        assert names(place) == sorted(WAITING)
