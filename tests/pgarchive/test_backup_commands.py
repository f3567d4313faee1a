"""The command line for base backups, on archives of the real WAL-G and on one of our own."""

from __future__ import annotations

import json
import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pgarchive.__main__ import main
from pgarchive.backup.backup import Policy, back_up, policy_of
from pgarchive.commands.backups import parse_time
from pgarchive.commands.walg_backups import deletion_of
from pgarchive.errors import ConfigurationError, Missing
from tests.pgarchive.databases import place, restore_command, source
from tests.pgarchive.timelines import contents, full_backup, increment_on

WALG = Path(__file__).parent / "walg"
FULL = "base_000000010000000000000002"
INCREMENT = "base_000000010000000000000004_D_000000010000000000000002"


@pytest.fixture
def archive(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A copy of the chain that WAL-G wrote."""
    root = tmp_path / "archive"
    shutil.copytree(WALG / "lz4-chain-pg17", root)
    monkeypatch.setenv("WALG_FILE_PREFIX", str(root))
    return root


def test_a_time_needs_a_zone() -> None:
    expected = datetime(2026, 12, 16, 12, 57, 40, tzinfo=UTC)
    for text in (
        "2026-12-16 13:57:40 Europe/Berlin",
        "2026-12-16 13:57:40+01:00",
        "2026-12-16T12:57:40Z",
        "2026-12-16 12:57:40 UTC",
    ):
        assert parse_time(text) == expected
    with pytest.raises(ValueError, match="no time zone"):
        parse_time("2026-12-16 13:57:40")
    with pytest.raises(ValueError, match="unknown time zone Berlin"):
        parse_time("2026-12-16 13:57:40 Berlin")


def test_notes_for_a_backup_are_json() -> None:
    assert policy_of({"WALG_SENTINEL_USER_DATA": '"nightly"'}).copy.user_data == "nightly"
    with pytest.raises(ConfigurationError, match="WALG_SENTINEL_USER_DATA is not valid JSON"):
        policy_of({"WALG_SENTINEL_USER_DATA": "nightly"})


def test_backups_are_listed_as_text_and_as_json(archive: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["list"]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert lines[0].split() == ["2026-12-17", "07:25:20", "UTC", "full", "4.1", "MB", FULL]
    assert main(["list", "--json"]) == 0
    assert [entry["parent"] for entry in json.loads(capsys.readouterr().out)] == [None, FULL]
    assert main(["wal-g", "backup-list", "--json", "--detail"]) == 0
    details = json.loads(capsys.readouterr().out)[1]
    assert (details["backup_name"], details["wal_file_name"], details["pg_version"]) == (
        INCREMENT,
        INCREMENT[5:29],
        170011,
    )
    assert main(["window", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)[0]["start"] == "2026-12-17T07:25:20.159410+00:00"


def test_an_impossible_target_is_refused_with_the_nearest_possible_one(
    archive: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["restore", "/nowhere", "--at", "2026-12-17 07:00 UTC"]) == 2
    assert "no backup was finished before" in (message := capsys.readouterr().err)
    assert "nearest possible target is 2026-12-17T07:25:20.159410+00:00" in message
    assert not Path("/nowhere").exists()
    assert main(["restore", "/nowhere", "--name", "good", "--dry-run"]) == 0
    assert f"{FULL} + {INCREMENT}, then WAL up to restore point good" in capsys.readouterr().out


def test_a_flipped_byte_is_noticed(archive: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["verify", "--all"]) == 0
    part = archive / "basebackups_005" / FULL / "tar_partitions" / "part_001.tar.lz4"
    content = bytearray(part.read_bytes())
    content[1_000_000] ^= 1
    part.write_bytes(content)
    assert main(["verify", FULL]) == 1
    assert "part_001.tar.lz4" in capsys.readouterr().out


def test_zero_is_not_the_shortest_retention(archive: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for option in ("--keep=0", "--keep=-1", "--days=-1"):
        with pytest.raises(SystemExit, match="2"):
            main(["delete", option, "--confirm"])
    monkeypatch.setenv("BACKUP_NUM_TO_RETAIN", "0")
    assert main(["delete", "--confirm"]) != 0


def test_a_deletion_is_previewed_first(archive: Path, capsys: pytest.CaptureFixture[str]) -> None:
    command = ["delete", "--keep", "2", "--days", "0"]
    assert main(command) == 0
    assert "nothing to delete" in capsys.readouterr().out
    assert main(["wal-g", "delete", "target", INCREMENT]) == 0
    assert f"would delete (--confirm does it): {INCREMENT}" in capsys.readouterr().out
    assert main(["wal-g", "delete", "target", INCREMENT, "--confirm"]) == 0
    assert [path.name for path in (archive / "basebackups_005").iterdir() if path.is_dir()] == [FULL]


FIRST, SECOND = full_backup(10), full_backup(30)
BETWEEN, LAST = increment_on(FIRST, 20), increment_on(SECOND, 40)
FOUR = contents([FIRST, BETWEEN, SECOND, LAST], range(5, 50))


@pytest.mark.parametrize(
    ("call", "deleted"),
    [
        ("retain 2", [BETWEEN, FIRST]),
        ("retain 3", []),
        ("retain FULL 1", [BETWEEN, FIRST]),
        (f"before {SECOND.name}", [BETWEEN, FIRST]),
        (f"before FIND_FULL {BETWEEN.name}", []),
        ("before 2026-01-02T00:00:00Z", [BETWEEN, FIRST]),
        (f"target {SECOND.name}", [LAST, SECOND]),
        (f"target {LAST.name}", [LAST]),
        (f"target FIND_FULL {LAST.name}", [LAST, SECOND]),
        ("everything", [LAST, SECOND, BETWEEN, FIRST]),
    ],
)
def test_walg_commands_delete_the_same_backups_as_walg(call: str, deleted: list[object]) -> None:
    what, *words = call.split()
    assert deletion_of(FOUR, what, words).backups == tuple(backup.name for backup in deleted)  # type: ignore[attr-defined]


def test_retention_does_not_prefer_an_unrestorable_backup() -> None:
    """WAL was no longer archived when the last two backups were made."""
    archive = contents([FIRST, BETWEEN, SECOND, LAST], range(5, 25))
    assert deletion_of(archive, "retain", ["2"]).backups == ()
    assert deletion_of(archive, "retain", ["FULL", "1"]).backups == ()


def test_commands_without_a_target_delete_nothing() -> None:
    with pytest.raises(Missing):
        deletion_of(FOUR, "before", ["tomorrow"])
    with pytest.raises(Missing):
        deletion_of(FOUR, "target", ["base_000000010000000000000099"])
    with pytest.raises(ConfigurationError):
        deletion_of(FOUR, "retain", [])
    with pytest.raises(ConfigurationError, match="permanent"):
        deletion_of(contents([full_backup(10, permanent=True)], range(20)), "everything", [])


@pytest.mark.cluster
def test_from_a_backup_to_a_running_copy(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    with source(16) as original, place(16) as copy:
        monkeypatch.setenv("WALG_FILE_PREFIX", str(original.root))
        monkeypatch.setenv("PGHOST", str(original.database.folder))
        monkeypatch.setenv("PGUSER", "postgres")
        monkeypatch.setenv("PGDATABASE", "postgres")
        with original.database.running(**original.archiving) as connection:
            assert main(["backup", str(original.database.data)]) == 0
            connection.execute("CREATE TABLE event AS SELECT 7 AS n")
            assert main(["wal-g", "backup-push", str(original.database.data), "--permanent"]) == 0
        assert main(["restore", str(copy.data)]) == 0
        with copy.running() as connection:
            copy.recovered()
            assert connection.execute("SELECT n FROM event").fetchone() == (7,)
        assert "recovery" not in (copy.data / "postgresql.auto.conf").read_text()
        assert main(["restore", str(copy.data)]) == 1
        assert "is not empty" in capsys.readouterr().err


@pytest.mark.system
def test_a_restore_outlasts_the_retention(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    with source(17) as original, place(17) as copy:
        monkeypatch.setenv("WALG_FILE_PREFIX", str(original.root))
        database, made = original.database, []
        with database.running(**original.archiving) as session:
            for number in range(3):
                made.append(back_up(original.archive, database.data, database.conninfo, Policy(increments=0)).name)
                session.execute(f"CREATE TABLE after_{number} ()")
        assert main(["restore", str(copy.data), "--backup", made[0]]) == 0
        assert main(["delete", "--keep", "2", "--days", "0", "--confirm"]) == 0
        assert main(["wal-g", "delete", "retain", "1", "--confirm"]) == 0
        assert main(["verify", made[0]]) == 0
        assert capsys.readouterr().out.count(f"held by a restore: {made[0]}") == 2
        assert main(["wal-g", "delete", "everything", "--confirm"]) != 0
        with copy.running(restore_command=restore_command(original.root)) as session:
            copy.recovered()
            session.execute("TABLE after_1")
        assert main(["wal-g", "delete", "everything", "FORCE", "--confirm"]) == 0
        assert not list(original.archive.store.tree(""))
