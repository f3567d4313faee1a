"""The table of a recovery with two stores. In the long tier, the first is SeaweedFS and the copy Azurite."""

from __future__ import annotations

import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from pgarchive.errors import ArchiveError
from pgarchive.names import Segment
from pgarchive.ownership import heartbeat, record
from pgarchive.store import Store, open_store
from pgarchive.succession.candidates import Origin
from pgarchive.succession.namesakes import Namesakes
from pgherd_instance.jobs.copy.recovery_source import Decision, Sources, last_commit, record_successor
from tests.pgarchive.stored_upgrade import store_version
from tests.pgarchive.timelines import time_of
from tests.support.host.addresses import free_port
from tests.support.stores.object_stores import S3_KEYS, Servers
from tests.support.suite.tiers import long_cases

LOST, OTHER, NEW = (str(uuid.UUID(int=number)) for number in (1, 2, 3))
CLUSTER = record.Cluster("shop", "acid-shop")
PATIENCE = 0.1


@dataclass
class Site:
    """A store. ``variables`` are those of the new cluster."""

    variables: Mapping[str, str]
    scratch: Path

    def root(self, uid: str = LOST) -> Store:
        for name, value in Namesakes(self.variables).variables(uid).items():
            if name == "WALG_FILE_PREFIX":
                Path(value).mkdir(parents=True, exist_ok=True)
        return Namesakes(self.variables).root(uid)

    def store(self, last: int, uid: str = LOST, *, lacking: int = 0) -> None:
        """Store an archive with a backup at hour 10 and a commit in each hour up to ``last``."""
        folder = self.scratch / uuid.uuid4().hex
        store_version(folder, 10, range(10, last + 1))
        (folder / f"17/wal_005/{Segment(1, lacking)}.lz4").unlink(missing_ok=True)
        for file in filter(Path.is_file, folder.rglob("*")):
            self.root(uid).write(str(file.relative_to(folder)), [file.read_bytes()])
        self.begin(last, uid)

    def begin(self, last: int, uid: str = LOST) -> None:
        record.claim(self.root(uid), CLUSTER)
        heartbeat.send(self.root(uid), time_of(last).timestamp(), least=last)

    @contextmanager
    def unreachable(self) -> Iterator[None]:
        reachable, address = self.variables, f"http://127.0.0.1:{free_port('127.0.0.1')}"
        prefix = {"WALG_S3_PREFIX": f"s3://closed/spilo/acid-shop/{NEW}/wal/17", record.CLUSTER: str(CLUSTER)}
        self.variables = {**prefix, "AWS_ENDPOINT": address, **S3_KEYS}
        yield
        self.variables = reachable


@dataclass
class Sites:
    first: Site
    copy: Site

    def sources(self, selection: str = "") -> Sources:
        return Sources(self.first.variables, self.copy.variables, selection, PATIENCE)

    def decide(self, selection: str = "", **options: float) -> Decision:
        decision = self.sources(selection).decide(**options)
        assert decision is not None
        return decision

    def waits(self) -> str:
        with pytest.raises(ArchiveError) as raised:
            self.sources().decide()
        return str(raised.value)


@pytest.fixture(scope="module")
def servers() -> Iterator[Servers]:
    with Servers() as started:
        yield started


@pytest.fixture(params=["folders", *long_cases("s3 to azure")])
def running(request: pytest.FixtureRequest, tmp_path: Path) -> Sites:
    """Two stores in which each heartbeat is fresh."""

    def site(kind: str) -> Site:
        path = f"{uuid.uuid4().hex}/spilo/acid-shop/{NEW}/wal/17"
        if request.param == "folders":
            (tmp_path / path).mkdir(parents=True)
            variables = {"WALG_FILE_PREFIX": str(tmp_path / path)}
        else:
            variables = request.getfixturevalue("servers").variables(kind, path)
        return Site({**variables, record.CLUSTER: str(CLUSTER)}, tmp_path)

    return Sites(site("s3"), site("azure"))


@pytest.fixture
def sites(running: Sites, monkeypatch: pytest.MonkeyPatch) -> Sites:
    """No client can change an object's time, so the wait for silence is shortened instead."""
    monkeypatch.setattr(heartbeat, "SILENT_AFTER", -60)
    return running


@pytest.mark.parametrize("of_copy", [12, 11, 0], ids=["equal", "behind", "empty"])
def test_the_first_store_is_used_if_the_copy_reaches_no_further(sites: Sites, of_copy: int) -> None:
    sites.first.store(12)
    if of_copy:
        sites.copy.store(of_copy)
    decision = sites.decide()
    assert (decision.is_from_copy, last_commit(decision.found), decision.note) == (False, time_of(12), "")


@pytest.mark.parametrize(
    ("first", "note"),
    [
        ("empty", "the first store does not have this archive"),
        ("emptied under a running cluster", "the first store cannot restore it: the archive has no backup"),
        ("damaged", f"the first store cannot restore it: the archive lacks the WAL file {Segment(1, 11)}"),
        ("behind", f"the first store ends at {time_of(11).isoformat()}"),
    ],
)
def test_the_copy_is_used_if_it_reaches_further(sites: Sites, first: str, note: str) -> None:
    sites.copy.store(12)
    match first:
        case "emptied under a running cluster":
            sites.first.begin(12)
        case "damaged":
            sites.first.store(12, lacking=11)
        case "behind":
            sites.first.store(11)
    assert sites.sources().predecessors()
    decision = sites.decide()
    assert (decision.is_from_copy, last_commit(decision.found)) == (True, time_of(12))
    assert decision.note.startswith(note)


def test_an_outdated_copy_is_not_used_without_the_users_choice(sites: Sites) -> None:
    sites.first.store(20, lacking=18)
    sites.copy.store(12)
    assert f"ends at {time_of(12).isoformat()}; the other store has later commits" in sites.waits()


def test_if_neither_end_can_be_restored_the_later_time_is_offered(sites: Sites) -> None:
    sites.first.store(14, lacking=11)
    sites.copy.store(14, lacking=13)
    assert f"the nearest possible target is {time_of(12).isoformat()}" in sites.waits()


def test_a_copy_without_a_backup_is_not_empty(sites: Sites) -> None:
    sites.copy.begin(12)
    assert sites.sources().predecessors()
    place = next(value for name, value in sites.copy.variables.items() if name.endswith("_PREFIX"))
    waits = sites.waits()
    assert f"cannot be restored from {place.partition('/spilo/')[0]}/spilo/" in waits
    assert ": the archive has no backup" in waits


def test_an_unreachable_copy_delays_the_first_store_for_a_minute(sites: Sites) -> None:
    sites.first.store(12)
    with sites.copy.unreachable():
        assert "the copy may have the latest data" in sites.waits()
        assert sites.decide(for_copy=0).note.startswith("the copy was not compared")


def test_an_empty_first_store_waits_for_the_copy_forever(sites: Sites) -> None:
    with sites.copy.unreachable():
        with pytest.raises(ArchiveError):
            sites.sources().predecessors()
        with pytest.raises(ArchiveError, match=r"may have the latest data.*spec\.backup\.copy\.destination"):
            sites.sources().decide(for_copy=0)


def test_an_unreachable_first_store_is_awaited_and_the_copy_is_offered(sites: Sites) -> None:
    sites.copy.store(12)
    with sites.first.unreachable():
        assert f"whose last is from {time_of(12):%Y-%m-%dT%H:%M:%SZ}. If it is lost: move the fields" in sites.waits()
    assert Sources(sites.copy.variables, {}, "", PATIENCE).decide(), "that edit works"


def test_two_empty_stores_start_a_new_cluster(sites: Sites) -> None:
    assert not sites.sources().predecessors()
    assert sites.sources().decide() is None


def test_a_heartbeat_in_the_copy_alone_makes_the_recovery_wait(running: Sites) -> None:
    running.copy.store(12)
    assert f"may still write to {running.copy.root()}" in running.waits()


def test_an_empty_cluster_in_the_first_store_does_not_hide_the_copy(sites: Sites) -> None:
    sites.copy.store(12)
    sites.first.store(14, OTHER)
    assert "2 archives have different data" in sites.waits()
    assert sites.decide(f"{LOST}@").is_from_copy
    assert not sites.sources(f"{LOST}@{time_of(11).isoformat()}").predecessors(), "spec.clone restores that time"


def test_a_successor_is_recorded_in_both_stores(sites: Sites) -> None:
    sites.copy.store(12)
    decision = sites.decide()
    for reading in decision.readings:
        record_successor(reading, decision.readings, Origin(source=LOST, timeline=2, major=17))
    assert Namesakes(sites.first.variables).origin(NEW) == Origin({LOST: 12})
    assert Namesakes(sites.copy.variables).origin(NEW) == Origin({LOST: 12}, "", LOST, 2, 17)


def test_a_returning_cluster_ends_the_recovery_in_either_store(sites: Sites) -> None:
    sites.first.store(12)
    sources = sites.sources()
    decision = sources.decide()
    sources.require_unchanged(decision)
    sites.copy.begin(13)
    with pytest.raises(ArchiveError, match="has written to the store during the recovery"):
        sources.require_unchanged(decision)


def test_a_first_archive_without_the_uid_in_its_path_is_compared_too(sites: Sites, tmp_path: Path) -> None:
    (tmp_path / "fixed").mkdir()
    sites.first.variables = {"WALG_FILE_PREFIX": str(tmp_path / "fixed"), record.CLUSTER: str(CLUSTER)}
    sites.copy.store(12)
    assert sites.decide().is_from_copy
    store_version(tmp_path / "whole", 10, range(10, 13))
    (tmp_path / "whole/17").replace(tmp_path / "fixed")
    record.claim(open_store(sites.first.variables), CLUSTER)
    assert not sites.decide().is_from_copy


def test_only_an_archive_with_several_versions_is_searched_for_the_version(sites: Sites) -> None:
    sites.first.store(12, lacking=11)
    sources = Sources(sites.first.variables, {}, "", PATIENCE)
    assert sources.major_of(sources.predecessors()) == 17
    sites.first.root().write("18/wal_005/00000002.history", [b""])
    with pytest.raises(ArchiveError, match="cannot be restored"):
        sources.major_of(sources.predecessors())
