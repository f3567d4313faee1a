from __future__ import annotations

import time
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from psycopg.conninfo import conninfo_to_dict

from pgarchive.history import Generation, History, SwitchKind
from pgherd.client.queries import conninfo
from pgherd.client.recovery.archive import ArchiveContent, Window, as_windows, locate_archive
from pgherd.client.recovery.base_backups import backup_notes
from pgherd.client.recovery.in_place import require_current_version
from pgherd.client.recovery.lost_database import longer, renamed
from pgherd.client.recovery.newest_wal import reaches
from pgherd.client.recovery.restore import (
    require,
    restore_manifest,
    upgrade_notes,
    with_archived_version,
    with_other_versions,
    without_blamed,
)
from pgherd.client.recovery.temporary_clone import RestoreCost, clone_manifest, restore_cost
from pgherd.client.recovery.timestamps import read_time
from pgherd.errors import PgherdError
from pgjobs.keys import CLONE_LIFETIME, CLONE_UNTIL

TARGET_TIME = datetime(2026, 12, 17, 13, 57, 40, tzinfo=UTC)
SOURCE = {
    "apiVersion": "acid.zalan.do/v1",
    "kind": "postgresql",
    "metadata": {"name": "acid-shop", "namespace": "prod", "uid": "b0a3", "labels": {"a": "b"}},
    "spec": {
        "teamId": "acid",
        "numberOfInstances": 3,
        "volume": {"size": "9Gi"},
        "postgresql": {"version": "18"},
        "clone": {"cluster": "its-own-source"},
        "enableLogicalBackup": True,
        "connectionPooler": {"mode": "session"},
        "hibernated": True,
        "enableMasterLoadBalancer": True,
        "masterServiceAnnotations": {"external-dns.alpha.kubernetes.io/hostname": "shop.example.org"},
    },
}


def test_a_temporary_clone_is_a_small_separate_cluster() -> None:
    """It has none of the source's entry points, so the source's clients never reach it."""
    assert restore_manifest(SOURCE, TARGET_TIME, "acid-shop-then") == {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "metadata": {"name": "acid-shop-then", "namespace": "prod"},
        "spec": {
            "teamId": "acid",
            "numberOfInstances": 1,
            "volume": {"size": "9Gi"},
            "postgresql": {"version": "18"},
            "enableMasterLoadBalancer": False,
            "enableReplicaLoadBalancer": False,
            "clone": {"cluster": "acid-shop", "uid": "b0a3", "timestamp": "2026-12-17T13:57:40+00:00"},
        },
    }


def test_a_clone_uses_the_version_of_the_data_if_that_is_newer_than_the_manifest() -> None:
    def version(*backups: int) -> str:
        content = ArchiveContent([{"serverVersion": each} for each in backups], None)
        return str(with_archived_version(SOURCE, content)["spec"]["postgresql"]["version"])

    assert version(180006, 190001) == "19"
    assert version(170011) == version() == "18"


def test_a_restore_says_if_it_upgrades_the_copy() -> None:
    def notes(*backups: int) -> tuple[str, ...]:
        return upgrade_notes(SOURCE, ArchiveContent([{"serverVersion": each} for each in backups], None))

    assert "is of PostgreSQL 17, and will be upgraded to 18" in notes(170011)[0]
    assert notes(180006) == notes() == ()


@pytest.mark.parametrize(
    ("reason", "left_out"),
    [
        ('PostgreSQL does not start: "max_wal_size" must be at least twice "wal_segment_size"', ["max_wal_size"]),
        ('PostgreSQL does not start: could not access file "pg_lost": No such file', ["shared_preload_libraries"]),
        ("", []),
    ],
)
def test_a_parameter_that_stops_the_source_from_starting_is_omitted(reason: str, left_out: list[str]) -> None:
    given = {"max_wal_size": "24MB", "shared_preload_libraries": "pg_stat_statements, pg_lost", "work_mem": "5MB"}
    source = {"spec": {"postgresql": {"version": "18", "parameters": given}}}
    restored, names = without_blamed(source, reason)
    assert list(names) == left_out
    assert set(restored["spec"]["postgresql"]["parameters"]) == set(given) - set(left_out)


def test_a_time_outside_the_archive_is_refused_with_the_nearest_one() -> None:
    windows = as_windows(
        [
            {"start": "2026-12-17T10:00:00Z", "end": "2026-12-17T13:00:00Z"},
            {"start": "2026-12-17T14:00:00Z", "end": "2026-12-17T15:00:00Z"},
        ]
    )
    require(TARGET_TIME.replace(hour=12), windows)
    with pytest.raises(PgherdError, match="2026-12-17T14:00:00Z is the nearest"):
        require(TARGET_TIME, windows)
    with pytest.raises(PgherdError, match="pgherd backup"):
        require(TARGET_TIME, [])
    for hour, reason in ((9, "before the oldest backup"), (16, "after the last archived WAL")):
        with pytest.raises(PgherdError, match=reason):
            require(TARGET_TIME.replace(hour=hour), windows)


@pytest.mark.parametrize(
    ("hour", "advice"),
    [
        (9, "before the oldest backup. To fix: 2026-12-17T10:00:01Z"),
        (12, "a gap there. To fix: 2026-12-17T11:00:00Z"),
        (13, "a gap there. To fix: 2026-12-17T13:20:00.200000Z"),
        (16, "after the last archived WAL. To fix: 2026-12-17T15:00:00Z"),
    ],
)
def test_the_nearest_time_can_be_restored_and_may_be_of_another_version(hour: int, advice: str) -> None:
    short = {"start": "2026-12-17T13:20:00.2Z", "end": "2026-12-17T13:20:00.7Z"}
    previous = as_windows([{"start": "2026-12-17T10:00:00.4Z", "end": "2026-12-17T11:00:00.6Z"}, short])
    current = as_windows([{"start": "2026-12-17T14:30:00.4Z", "end": "2026-12-17T15:00:00.6Z"}])
    windows = with_other_versions(current, ArchiveContent((), current, others=[ArchiveContent((), previous)]))
    with pytest.raises(PgherdError, match=advice):
        require(TARGET_TIME.replace(hour=hour, minute=0), windows)
    require(datetime.fromisoformat(advice.split()[-1]), windows)


@pytest.mark.parametrize(("backups", "current"), [([{"serverVersion": 170011}], "17"), ([], "its current version")])
def test_a_time_of_another_version_is_refused_in_place_even_before_the_first_backup(backups, current) -> None:
    other = ArchiveContent([{"serverVersion": 180006}], [Window(TARGET_TIME, TARGET_TIME + timedelta(hours=1))])
    old, new = Generation("1", 17), Generation("2", 18)
    upgraded = History.begin(old, TARGET_TIME - timedelta(days=1)).after(
        SwitchKind.LOGICAL, old, new, TARGET_TIME - timedelta(minutes=1)
    )
    history = upgraded.after(SwitchKind.ROLLBACK, new, old, TARGET_TIME + timedelta(hours=1))
    content = ArchiveContent(backups, (), others=[other], history=history)
    with pytest.raises(PgherdError, match=f"ran PostgreSQL 18, not {current}. To fix: .* without --in-place"):
        require_current_version(content, "acid-shop", TARGET_TIME)
    require_current_version(content, "acid-shop", TARGET_TIME - timedelta(hours=1))


@pytest.mark.parametrize(
    ("text", "timestamp"),
    [
        ("13:57:40", "2026-12-17T13:57:40+00:00"),
        ("2026-12-16 13:57:40 Europe/Berlin", "2026-12-16T12:57:40+00:00"),
        ("00:30 Europe/Berlin", "2026-12-17T23:30:00+00:00"),  # it is the 18th there
        ("2026-12-16T13:57:40-05:00", "2026-12-16T18:57:40+00:00"),
    ],
)
def test_accepted_time_formats(text: str, timestamp: str) -> None:
    assert read_time(text, TARGET_TIME.replace(hour=23, minute=30)) == datetime.fromisoformat(timestamp)


def test_a_summer_date_typed_in_winter_uses_daylight_saving_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the restore would be an hour late, and would include the change that it should undo."""
    monkeypatch.setenv("TZ", "Europe/Berlin")
    time.tzset()
    try:
        timestamps = [read_time(f"2026-{month}-01 14:00") for month in ("07", "12")]
    finally:
        monkeypatch.undo()
        time.tzset()
    assert [timestamp.astimezone(UTC).hour for timestamp in timestamps] == [12, 13]


@pytest.mark.parametrize("text", ["yesterday", "13:57 Europe/Nowhere", "Europe/Berlin", "25:00"])
def test_an_invalid_time_is_refused(text: str) -> None:
    with pytest.raises(PgherdError, match="is not a valid time"):
        read_time(text, TARGET_TIME)


def test_a_clone_copies_required_settings_and_none_that_write_or_cost_money() -> None:
    busy = {
        "users": {"app": []},
        "databases": {"app": "app"},
        "enableConnectionPooler": True,
        "enableMasterLoadBalancer": True,
        "env": [{"name": "PGHERD_ARCHIVE", "value": "true"}, {"name": "LANG", "value": "C"}],
        "maintenanceWindows": ["01:00-02:00"],
        "patroni": {"synchronous_mode_strict": True, "pg_hba": ["local all all trust"]},
        "postgresql": {"version": "18", "parameters": {"max_connections": "500"}},
        "sidecars": [{"name": "metrics"}],
    }
    source = {**SOURCE, "spec": {**SOURCE["spec"], **busy}}  # type: ignore[dict-item]
    clone = clone_manifest(source, TARGET_TIME, "acid-shop-look", TARGET_TIME)
    assert clone["metadata"]["annotations"] == {CLONE_UNTIL: "2026-12-17T13:57:40Z", CLONE_LIFETIME: "0"}
    assert clone["spec"] == {
        "teamId": "acid",
        "numberOfInstances": 1,
        "volume": {"size": "9Gi"},
        "postgresql": {
            "version": "18",
            "parameters": {"max_connections": "500", "default_transaction_read_only": "on"},
        },
        "patroni": {"pg_hba": ["local all all trust"]},
        "clone": {"cluster": "acid-shop", "uid": "b0a3", "timestamp": "2026-12-17T13:57:40+00:00"},
        "env": [{"name": "LANG", "value": "C"}, {"name": "PGHERD_ARCHIVE", "value": "false"}],
        "enableBackupProof": False,
        "enableMasterLoadBalancer": False,
        "enableReplicaLoadBalancer": False,
    }


def test_the_newer_version_has_the_time_between_an_upgrade_and_its_rollback() -> None:
    def archive(major: int, start: int, end: int, *others: ArchiveContent) -> ArchiveContent:
        window = Window(TARGET_TIME.replace(hour=start), TARGET_TIME.replace(hour=end))
        return ArchiveContent([{"serverVersion": major * 10000}], [window], others=others)

    current = archive(17, 3, 12, archive(18, 6, 9), archive(16, 1, 2))
    assert locate_archive(current, TARGET_TIME.replace(hour=7)) is current, "only a history names another version"
    old, new = Generation("1", 17), Generation("2", 18)
    upgraded = History().after(SwitchKind.LOGICAL, old, new, TARGET_TIME.replace(hour=5))
    reported = replace(current, history=upgraded.after(SwitchKind.ROLLBACK, new, old, TARGET_TIME.replace(hour=7)))
    assert [locate_archive(reported, TARGET_TIME.replace(hour=hour)).major for hour in (4, 5, 8)] == [17, 18, 17]


def test_the_cost_of_a_temporary_clone_is_shown_first() -> None:
    def backup(name: str, hour: int, parent: str | None, proof: dict[str, object] | None = None) -> dict[str, object]:
        finished = TARGET_TIME.replace(hour=hour, minute=0, second=0).isoformat()
        sizes = {"compressedSize": 10, "uncompressedSize": 5 if parent else 25, "dataSize": 30 if parent else 25}
        return {"name": name, "finished": finished, "parent": parent, "proof": proof, **sizes}

    proved = {"problem": "", "seconds": 90}
    content = ArchiveContent([backup("a", 1, None), backup("b", 12, "a", proved), backup("c", 14, "b")], [])
    found = restore_cost(content, TARGET_TIME)
    assert found == RestoreCost(stored=20, data=30, replayed=timedelta(hours=1, minutes=57, seconds=40), seconds=90)
    assert restore_cost(content, TARGET_TIME.replace(hour=0)) is None


def test_a_restore_after_a_rollback_starts_from_no_backup_of_the_abandoned_data() -> None:
    def at(hour: int) -> datetime:
        return TARGET_TIME.replace(hour=hour, minute=0, second=0)

    kept, abandoned = Generation("1", 18), Generation("2", 18)
    history = History.begin(kept, at(0)).after(SwitchKind.RESTORE, kept, abandoned, at(2))
    history = history.after(SwitchKind.ROLLBACK, abandoned, kept, at(4))
    common = {"parent": None, "compressedSize": 10, "uncompressedSize": 25, "dataSize": 25}
    backups = [
        {"name": name, "finished": at(hour).isoformat(), "systemIdentifier": name, **common}
        for name, hour in (("1", 1), ("2", 3))
    ]
    cost = restore_cost(ArchiveContent(backups, [], history=history), at(5))
    assert cost is not None
    assert cost.replayed == at(5) - at(1)


def test_statements_about_a_database_are_for_its_new_name() -> None:
    header = """CREATE DATABASE "My Shop" WITH TEMPLATE = template0;\nALTER DATABASE "My Shop" OWNER TO shop;
REVOKE ALL ON DATABASE "My Shop" FROM PUBLIC;\nALTER ROLE a IN DATABASE "My Shop" SET work_mem TO '1MB';"""
    other = renamed(header, "My Shop", 'then "x"')
    assert other == header.replace('"My Shop"', '"then ""x"""')
    assert renamed("ALTER DATABASE shop OWNER TO shop;", "shop", "b") == 'ALTER DATABASE "b" OWNER TO shop;'


@pytest.mark.parametrize("name", ["店" * 21, "ü" * 31, "a" * 63, "shop"])
def test_a_database_restored_next_to_the_original_gets_a_distinct_name(name: str) -> None:
    """PostgreSQL truncates names to 63 bytes, which could remove the only part that differs."""
    beside = longer(name, "_then_20261217_135740")
    assert len(beside.encode()) <= 63
    assert beside != name


@pytest.mark.parametrize("name", ["shop", "host=10.0.0.66 user=postgres", "postgresql://10.0.0.66/", "it's \\ odd"])
def test_a_database_name_cannot_redirect_the_connection(name: str) -> None:
    assert conninfo_to_dict(conninfo(name)) == {"dbname": name}


def test_only_the_newest_backup_explains_why_it_is_full() -> None:
    old = {"name": "base_1", "noIncrement": "summarize_wal is off"}
    assert backup_notes([old, {"name": "base_2", "noIncrement": ""}]) == []
    assert backup_notes([{"name": "base_0"}, old]) == [
        "base_1 is a full backup, because an incremental one was not possible: summarize_wal is off"
    ]


def test_a_file_stored_after_the_target_may_end_before_it() -> None:
    (window,) = as_windows([{"start": "2026-12-17T10:00:00Z", "end": "2026-12-17T14:00:00Z", "endLsn": "1/B000000"}])
    assert reaches(window, TARGET_TIME, "1/AFFFFE8")
    assert not reaches(window, TARGET_TIME, "1/B000180")
    assert not reaches(window, TARGET_TIME.replace(hour=15), "0/FF000180")


def test_a_missing_wal_file_is_named() -> None:
    windows = as_windows([{"start": "2026-12-17T10:00:00Z", "end": "2026-12-17T11:00:00Z", "missing": "FILE"}])
    with pytest.raises(PgherdError, match="the archive lacks the WAL file FILE"):
        require(TARGET_TIME.replace(hour=12), windows)
