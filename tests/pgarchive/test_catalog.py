"""Switches are stored in the archive, and decide between the directories of a cluster's major versions."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pgarchive import switches
from pgarchive.archive import open_archive, read_contents
from pgarchive.catalog import Catalog, Found, directories_of, read_catalog
from pgarchive.choose import Impossible, Target, choose
from pgarchive.errors import Damaged
from pgarchive.history import Generation, History, SwitchKind
from pgarchive.locate import Refusal, locate
from pgarchive.names import BACKUP_DIRECTORY
from pgarchive.ownership.record import without_version
from pgarchive.store import open_store
from tests.pgarchive.stored_upgrade import NEW, OLD, ROLLED_BACK, UPGRADED, store_rolled_back_upgrade
from tests.pgarchive.timelines import absence, time_of
from tests.support.stores.scripted_store import Fault, ScriptedStore

Variables = Mapping[str, str]


def below(variables: Variables, path: str) -> Variables:
    return {name: f"{value}/{path}" if name.endswith("_PREFIX") else value for name, value in variables.items()}


def catalog_of(prefix: Path, known: History | None = None) -> Catalog:
    variables = {"WALG_FILE_PREFIX": str(prefix)}
    return read_catalog(directories_of(variables), known).within(variables)


def latest_major(catalog: Catalog) -> int:
    found = catalog.find(Target())
    assert isinstance(found, Found), found
    return found.choice.chain[-1].major


@pytest.mark.parametrize("path", ["wal/17", "fixed"])
def test_members_upload_at_once_and_readers_need_no_key(variables: Variables, path: str) -> None:
    open_store(variables).write(f"{path}/other", [b""])
    own = below(variables, path)
    stores = open_archive({**own, "WALG_LIBSODIUM_KEY": "k" * 32}).stores
    with ThreadPoolExecutor(3) as members:
        list(members.map(lambda history: switches.upload(stores, history), [ROLLED_BACK, UPGRADED, ROLLED_BACK]))
    for place in (own, without_version(own)):
        assert switches.read([open_store(place)]) == ROLLED_BACK


@pytest.mark.system
def test_a_policy_that_allows_only_the_version_directory(scripted: tuple[ScriptedStore, Variables]) -> None:
    proxy, variables = scripted
    own = below(variables, "wal/17")
    denied = Fault(403, "AccessDenied", "Access Denied")
    with proxy.meeting(denied, when=lambda call: "wal/17" not in call.path + call.query.get("prefix", "")):
        switches.upload(open_archive(own).stores, ROLLED_BACK)
        assert read_catalog(directories_of(own)).history == ROLLED_BACK


@pytest.mark.parametrize("history", [ROLLED_BACK, History()], ids=["recorded", "not recorded"])
def test_the_history_chooses_the_directory(tmp_path: Path, history: History) -> None:
    store_rolled_back_upgrade(tmp_path / "wal", history)
    catalog = catalog_of(tmp_path / "wal")
    assert [locate(catalog.history, time_of(hour)) for hour in (19, 24, 30)] == [OLD, NEW, OLD]
    assert latest_major(catalog) == 17
    assert latest_major(catalog_of(tmp_path / "wal/18")) == 18
    before_its_backup = catalog.find(Target(time=time_of(20)))
    assert isinstance(before_its_backup, Impossible)
    assert before_its_backup.nearest == Target(time=time_of(20.5))
    other_version = catalog_of(tmp_path / "wal/17").find(Target(time=time_of(24)))
    assert "the cluster had other data, of PostgreSQL 18" in str(other_version)


def test_a_copy_of_one_directory_keeps_its_switches(tmp_path: Path) -> None:
    store_rolled_back_upgrade(tmp_path / "wal", ROLLED_BACK)
    copy = shutil.copytree(tmp_path / "wal/17", tmp_path / "copy", copy_function=shutil.copy)
    contents = read_contents(open_archive({"WALG_FILE_PREFIX": str(copy)}))
    assert [isinstance(choose(contents, Target(time=time_of(hour))), Impossible) for hour in (15, 24)] == [False, True]


def test_a_rollback_that_is_not_uploaded_yet(tmp_path: Path) -> None:
    """Another cluster refuses the time after it. A member knows the switch from its own data."""
    store_rolled_back_upgrade(tmp_path / "wal", UPGRADED)
    assert isinstance(catalog_of(tmp_path / "wal").find(Target(time=time_of(30))), Impossible)
    assert locate(catalog_of(tmp_path / "wal", ROLLED_BACK).history, time_of(30)) == OLD


def test_a_new_cluster_under_the_same_prefix_ends_the_previous_one(tmp_path: Path) -> None:
    store_rolled_back_upgrade(tmp_path / "wal", ROLLED_BACK)
    created = History.begin(Generation("99", 18), time_of(40))
    switches.upload(open_archive({"WALG_FILE_PREFIX": f"{tmp_path}/wal/18"}).stores, created)
    catalog = catalog_of(tmp_path / "wal")
    assert locate(catalog.history, time_of(30)) == OLD
    refusal = catalog.find(Target())
    assert refusal == Impossible("the cluster's latest data has no backup yet", Target(time=time_of(36)))


def test_an_absence_that_an_earlier_pod_noted_is_read_back(tmp_path: Path) -> None:
    store_rolled_back_upgrade(tmp_path / "wal", History())
    archive = open_archive({"WALG_FILE_PREFIX": f"{tmp_path}/wal/17"})
    switches.upload_unrecorded(archive.store, [absence(1, time_of(19), time_of(26))] * 2)
    history = read_contents(archive).history
    assert isinstance(locate(history, time_of(24)), Refusal)
    assert (history.switches[-1].kind, history.switches[-1].time) == (SwitchKind.ROLLBACK, time_of(26))


def test_a_damaged_switch_is_reported_and_inferred(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    store_rolled_back_upgrade(tmp_path / "wal", ROLLED_BACK)
    for file in tmp_path.rglob("*_18.json"):
        file.write_text("{")
    assert locate(catalog_of(tmp_path / "wal").history, time_of(24)) == NEW
    assert "ignoring switches/" in caplog.text


def test_the_end_of_an_older_version_does_not_replace_a_damaged_directory(tmp_path: Path) -> None:
    store_rolled_back_upgrade(tmp_path / "wal", History())
    next((tmp_path / "wal/18" / BACKUP_DIRECTORY).glob("*.json")).write_text("{")
    with pytest.raises(Damaged):
        catalog_of(tmp_path / "wal").find(Target())


def test_a_damaged_directory_matters_only_for_its_own_time(tmp_path: Path) -> None:
    store_rolled_back_upgrade(tmp_path / "wal", ROLLED_BACK)
    next((tmp_path / "wal/18" / BACKUP_DIRECTORY).glob("*.json")).write_text("{")
    catalog = catalog_of(tmp_path / "wal")
    assert latest_major(catalog) == 17
    with pytest.raises(Damaged):
        catalog.find(Target(time=time_of(24)))
