"""Only the cluster that an archive's record names writes or deletes there."""

from __future__ import annotations

import json
import os
import shutil
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pgarchive import switches
from pgarchive.__main__ import main
from pgarchive.archive import backups, open_archive, read_contents
from pgarchive.archiver.disk import BACKUP_REQUEST, Volume
from pgarchive.archiver.service import Service
from pgarchive.history import Generation, History
from pgarchive.names import STATE_DIRECTORY
from pgarchive.ownership import heartbeat, notes, record
from pgarchive.ownership.guard import NotOwner, require_owner
from pgarchive.ownership.record import Cluster
from pgarchive.restore import restore
from pgarchive.store import Store, open_store
from tests.pgarchive import databases
from tests.support.stores.scripted_store import Fault, ScriptedStore

pytestmark = pytest.mark.system

SEGMENT = "000000010000000000000001"
DENIED = Fault(403, "AccessDenied", "Access Denied")
PROD, STAGING = "prod/acid-shop", "staging/acid-shop"
Variables = Mapping[str, str]
Pod = Callable[..., dict[str, str]]


@pytest.fixture(scope="module")
def initialized() -> Iterator[tuple[Path, Path]]:
    """The data directories of two unrelated clusters."""
    with databases.source(18, "--wal-segsize=1") as one, databases.source(18, "--wal-segsize=1") as other:
        yield one.database.data, other.database.data


@pytest.fixture
def pod(initialized: tuple[Path, Path], tmp_path: Path) -> Pod:
    """Makes the variables of a cluster's pod. Its data is ``new``, or older than records."""

    def make(place: Variables, cluster: str, *, new: bool = True, unrelated: bool = False) -> dict[str, str]:
        data, origin = tmp_path / cluster / "data", initialized[unrelated]
        for directory in ("global", "pg_wal/archive_status"):
            (data / directory).mkdir(parents=True)
        for name in ("PG_VERSION", "global/pg_control"):
            shutil.copy(origin / name, data / name)
        shutil.copy(min(origin.glob("pg_wal/0*")), data / "pg_wal" / SEGMENT)
        if new:
            notes.note_new_data(data)
        return {**place, "PGARCHIVE_CLUSTER": cluster, "PGARCHIVE_DATA": str(data)}

    return make


@pytest.fixture
def folder(tmp_path: Path) -> dict[str, str]:
    (tmp_path / "wal/18").mkdir(parents=True)
    return {"WALG_FILE_PREFIX": str(tmp_path / "wal/18")}


def data_of(variables: Variables) -> Path:
    return Path(variables["PGARCHIVE_DATA"])


def push(variables: Variables, name: str = SEGMENT, *, checked: bool = True) -> None:
    """Archive a segment. An image without records does not check."""
    file = data_of(variables) / "pg_wal" / name
    if not file.exists():
        shutil.copy(file.with_name(SEGMENT), file)
    open_archive(variables if checked else {**variables, "PGARCHIVE_CLUSTER": ""}).wal.push(file)


def root(variables: Variables) -> Store:
    return open_store(record.without_version(variables))


def owner(variables: Variables) -> str:
    stored = record.read(root(variables))
    return str(stored.owner) if stored else ""


def names(variables: Variables) -> set[str]:
    return {stored.name for stored in root(variables).tree("")}


def test_a_newcomer_changes_nothing(variables: Variables, pod: Pod) -> None:
    first, second = pod(variables, PROD), pod(variables, STAGING)
    push(first)
    before, archive, now = names(variables), open_archive(second), datetime.now(UTC)
    changes: list[Callable[[], None]] = [
        lambda: push(second, "000000020000000000000001"),
        lambda: archive.store.write("basebackups_005/base_x/proof.json", [b"{}"]),
        lambda: archive.store.delete(before),
        lambda: switches.upload(archive.stores, History.begin(Generation("1", 18), now)),
        lambda: switches.upload_unrecorded(archive.store, ["noted"]),
    ]
    for change in changes:
        with pytest.raises(NotOwner, match=f"belongs to the cluster {PROD}.*To fix"):
            change()
    assert names(variables) == before
    assert archive.wal.has(SEGMENT)
    assert (notes.read_verdict(data_of(first)), set(notes.read_verdict(data_of(second)))) == ({}, {"conflict"})


def test_one_of_several_simultaneous_claims_wins(
    variables: Variables, pod: Pod, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(record, "TURN", 0.3)
    stores = {f"team{n}/acid-shop": open_archive(pod(variables, f"team{n}/acid-shop")).store for n in range(4)}
    start = threading.Barrier(len(stores))

    def wins(cluster: str) -> bool:
        start.wait()
        try:
            require_owner(stores[cluster])
        except NotOwner:
            return False
        return True

    with ThreadPoolExecutor(len(stores)) as threads:
        won = list(threads.map(wins, stores))
    assert [cluster for cluster, has_won in zip(stores, won, strict=True) if has_won] == [owner(variables)]


def test_a_wal_file_costs_no_additional_request(scripted: tuple[ScriptedStore, Variables], pod: Pod) -> None:
    proxy, place = scripted
    own = pod(place, PROD)
    archive, file = open_archive(own), data_of(own) / "pg_wal" / SEGMENT
    archive.wal.push(file)
    before = len(proxy.calls)
    archive.wal.push(file.rename(file.with_name("000000010000000000000002")))
    assert len(proxy.calls) == before + 1


@pytest.mark.parametrize(
    "methods", [("GET", "PUT", "POST", "DELETE"), ("PUT", "POST", "DELETE")], ids=["all", "writes"]
)
def test_a_policy_that_denies_the_record_does_not_stop_archiving(
    scripted: tuple[ScriptedStore, Variables], pod: Pod, methods: tuple[str, ...]
) -> None:
    proxy, place = scripted
    own = pod(place, PROD)
    allowed = ("wal_005", ".pgarchive-create")
    with proxy.meeting(
        DENIED, when=lambda call: call.method in methods and not any(part in call.path for part in allowed)
    ):
        push(own)
        push(own, "000000010000000000000002")
    assert "allow reading and writing" in notes.read_verdict(data_of(own))["warning"]


@pytest.mark.parametrize(
    ("new", "unrelated"), [(True, False), (True, True), (False, True)], ids=["copy", "initdb", "upgraded"]
)
def test_an_archive_without_a_record_is_left_to_its_writer(
    variables: Variables, pod: Pod, new: bool, unrelated: bool
) -> None:
    writer = pod(variables, PROD, new=False)
    push(writer, checked=False)
    before = names(variables)
    with pytest.raises(NotOwner, match="WAL of another cluster"):
        push(pod(variables, STAGING, new=new, unrelated=unrelated), "000000020000000000000001")
    assert names(variables) == before
    # The rolling update ends with a switchover, so the first file may be of a new timeline.
    push(writer, "000000020000000000000002")
    assert owner(variables) == PROD


def test_old_data_is_a_newcomer_under_another_name_or_at_another_path(folder: Variables, pod: Pod) -> None:
    push(pod(folder, PROD, new=False), checked=False)
    snapshot, moved = pod(folder, "prod/acid-copy", new=False), pod(folder, STAGING, new=False)
    (data_of(snapshot) / "postgresql.conf").write_text("cluster_name = 'acid-shop'\n")
    notes.note_existing_data(data_of(snapshot), Cluster("prod", "acid-copy"), str(root(folder)))
    notes.note_existing_data(data_of(moved), Cluster("staging", "acid-shop"), "s3://its/own")
    for newcomer in (snapshot, moved):
        with pytest.raises(NotOwner):
            push(newcomer)


def test_all_versions_have_one_owner(folder: Variables, pod: Pod) -> None:
    newer = {"WALG_FILE_PREFIX": folder["WALG_FILE_PREFIX"].replace("/wal/18", "/wal/19")}
    Path(newer["WALG_FILE_PREFIX"]).mkdir()
    own, other = pod(folder, PROD, new=False), pod(newer, STAGING, unrelated=True)
    for checked in (False, True):
        push(own, checked=checked)
        with pytest.raises(NotOwner):
            push(other)
    push({**other, "PGARCHIVE_CLUSTER": PROD})


def test_a_recreated_cluster_keeps_its_archive(folder: Variables, pod: Pod) -> None:
    own = pod(folder, PROD)
    for uid in ("first", "second", "first"):
        push({**own, "PGARCHIVE_CLUSTER_UID": uid, "PGARCHIVE_SITE": "here"})
    stored = record.read(root(folder))
    assert stored is not None
    assert (stored.owner.uid, stored.previous_uids) == ("second", ("first",))


def test_the_owner_outlives_its_expired_record(folder: Variables, pod: Pod) -> None:
    own, other = pod(folder, PROD), pod(folder, STAGING)
    push(own)
    root(folder).delete([name for name in names(folder) if name.startswith("owner/")])
    with pytest.raises(NotOwner):
        push(other)
    push(own, "000000010000000000000002")
    assert owner(folder) == PROD


def test_a_new_volume_keeps_a_path_that_names_its_uid(pod: Pod, tmp_path: Path) -> None:
    (directory := tmp_path / "spilo/acid-shop/5d0f7b1e/wal/18").mkdir(parents=True)
    own = pod({"WALG_FILE_PREFIX": str(directory), "PGARCHIVE_CLUSTER_UID": "5d0f7b1e"}, PROD)
    push(own, checked=False)
    push(own)
    assert owner(own) == PROD


@pytest.fixture
def twins(folder: Variables, pod: Pod) -> tuple[Variables, Variables]:
    """The primaries of one manifest on two Kubernetes clusters. The first one owns the archive."""
    first, second = ({**pod(folder, site), "PGARCHIVE_CLUSTER": PROD, "PGARCHIVE_SITE": site} for site in "ab")
    push(first)
    check(first)
    return first, second


def check(variables: Variables) -> None:
    """Run the periodic check of a running server's archiver."""
    (data_of(variables) / "postmaster.pid").write_text(f"{os.getpid()}" + "\n" * 7 + "ready\n")
    Service.of(data_of(variables), variables).check()


def fall_silent(variables: Variables, seconds: float = heartbeat.SILENT_AFTER + 1) -> None:
    for file in Path(str(root(variables))).rglob("*"):
        os.utime(file, (0, file.stat().st_mtime - seconds))


def test_a_twin_succeeds_a_silent_owner_which_then_stays_out(twins: tuple[Variables, Variables]) -> None:
    first, second = twins
    with pytest.raises(NotOwner, match="another cluster named prod/acid-shop"):
        push(second)
    fall_silent(first)
    (signal := data_of(second) / "standby.signal").touch()
    with pytest.raises(NotOwner):
        push(second)
    signal.unlink()
    push(second)
    fall_silent(second)
    for _ in range(2):
        with pytest.raises(NotOwner):
            push(first)


def test_a_twin_that_ran_beside_the_owner_needs_a_takeover(twins: tuple[Variables, Variables]) -> None:
    """Otherwise an outage of the store, or a hibernation, would hand production's archive to a rehearsal."""
    first, second = twins
    fall_silent(first, 2 * heartbeat.INTERVAL)
    for site in (second, first, second):
        check(site)
    fall_silent(first)
    with pytest.raises(NotOwner, match="--take-over"):
        push(second)
    record.take_over(root(second), Cluster.of(second))
    push(second)
    with pytest.raises(NotOwner):
        push(first)


def test_a_recreated_cluster_keeps_a_path_that_names_its_namespace(pod: Pod, tmp_path: Path) -> None:
    (directory := tmp_path / "spilo/prod-acid-shop/wal/18").mkdir(parents=True)
    place = {"WALG_FILE_PREFIX": str(directory)}
    other = pod(place, STAGING)
    push(other, checked=False)
    with pytest.raises(NotOwner):
        push(other)
    push(pod(place, PROD, unrelated=True), "000100010000000000000001")
    assert owner(place) == PROD


def test_clusters_that_already_share_a_path_are_warned_until_one_takes_over(
    folder: Variables, pod: Pod, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    one, other = pod(folder, PROD, new=False), pod(folder, STAGING, new=False, unrelated=True)
    for checked in (False, True, True):
        push(one, checked=checked)
        push(other, "000100010000000000000001", checked=checked)
    assert f"shared with {STAGING}" in notes.read_verdict(data_of(one))["warning"]
    assert f"shared with {PROD}" in notes.read_verdict(data_of(other))["warning"]

    for name, value in other.items():
        monkeypatch.setenv(name, value)
    assert main(["owner", "--take-over"]) == 0
    assert f"belongs to {STAGING}" in capsys.readouterr().out
    push(other, "000100010000000000000002")
    assert notes.read_verdict(data_of(other)) == {}
    with pytest.raises(NotOwner, match=STAGING):
        push(one)


@pytest.fixture
def of_walg(tmp_path: Path) -> dict[str, str]:
    shutil.copytree(Path(__file__).with_name("walg") / "lz4-chain-pg17", tmp_path / "walg")
    return {"WALG_FILE_PREFIX": str(tmp_path / "walg")}


def test_an_archive_of_walg_gets_its_owner_and_keeps_its_layout(of_walg: Variables, tmp_path: Path) -> None:
    before, contents = names(of_walg), read_contents(open_archive(of_walg))
    restore.restore(open_archive(of_walg), contents.backups[:1], tmp_path / "data", restore.Options(sync=False))
    require_owner(open_archive({**of_walg, "PGARCHIVE_CLUSTER": PROD, "PGARCHIVE_DATA": str(tmp_path / "data")}).store)
    assert owner(of_walg) == PROD
    assert {name.partition("/")[0] for name in names(of_walg) - before} == {"owner"}
    assert read_contents(open_archive(of_walg)) == contents


def test_a_silent_archive_without_a_record_passes_to_a_cluster_of_its_name(of_walg: Variables, pod: Pod) -> None:
    place, newest = Path(of_walg["WALG_FILE_PREFIX"]), backups(open_archive(of_walg))[-1].name
    sentinel = place / f"basebackups_005/{newest}_backup_stop_sentinel.json"
    sentinel.write_text(json.dumps({**json.loads(sentinel.read_text()), "Hostname": "acid-shop-1"}))
    recreated = pod(of_walg, PROD)
    min(place.glob("wal_005/*")).touch()
    with pytest.raises(NotOwner):
        push(recreated)
    for file in place.glob("wal_005/*"):
        os.utime(file, (0, 0))
    with pytest.raises(NotOwner):
        push(pod(of_walg, "prod/acid-other"))
    push(recreated, "000100010000000000000001")
    assert owner(of_walg) == PROD


def test_refused_wal_is_kept_at_first_and_never_fills_the_volume(folder: Variables, pod: Pod) -> None:
    push(pod(folder, PROD))
    newcomer = pod(folder, STAGING)
    data, name = data_of(newcomer), "000000020000000000000001"
    file, service = data / "pg_wal" / name, Service(data, open_archive(newcomer).wal, Volume(data, may_give_up=False))
    shutil.copy(file.with_name(SEGMENT), file)
    (data / f"pg_wal/archive_status/{name}.ready").touch()
    volume = shutil.disk_usage(data)
    if volume.free > volume.used:
        with pytest.raises(NotOwner):
            service.push(name)
    # A sparse file, which takes no space.
    os.truncate(file, volume.total // 8)
    service.push(name)
    assert name in (data.parent / STATE_DIRECTORY / BACKUP_REQUEST).read_text()
    assert "conflict" in notes.read_verdict(data)
    assert not open_archive(folder).wal.has(name)
