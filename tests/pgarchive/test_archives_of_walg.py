"""Archives written by the real WAL-G 3.0.9, restored by pgarchive to each recorded point in time."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from pgarchive import recovery, target_search
from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.choose import Choice, Impossible, Target, choose
from pgarchive.restore import restore
from pgjobs.values import parse_lsn
from tests.pgarchive.databases import Database, place, restore_command

ROOT = Path(__file__).parent / "walg"
EXPECTED: dict[str, Any] = json.loads((ROOT / "expected.json").read_text())
CHAIN = "lz4-chain-pg17"
SELECTION = {"after-full", "timeline-2"}
"""Targets tested for the chain. Other archives use the latest point in time."""

pytestmark = pytest.mark.cluster


def cases() -> Iterator[Any]:
    """Yield each point in time by time and by position, or only a selection by time."""
    for name, facts in EXPECTED.items():
        for timestamp in facts["moments"]:
            for kind in ("time", "lsn"):
                selected = timestamp["moment"] in SELECTION if name == CHAIN else timestamp is facts["moments"][-1]
                marks = () if selected and kind == "time" else pytest.mark.long
                yield pytest.param(name, timestamp, kind, id=f"{name}-{timestamp['moment']}-{kind}", marks=marks)


def archive_of(name: str) -> Archive:
    return open_archive({"WALG_FILE_PREFIX": str(ROOT / name)})


def recover(name: str, target: Target, database: Database, desired: Choice | None = None) -> Choice:
    """Restore a backup, start the server and wait for the end of recovery."""
    archive = archive_of(name)
    found = target_search.find(archive, read_contents(archive), target)
    assert not isinstance(found, Impossible), found
    choice, limit = found
    places = {space.oid: database.folder / space.oid for space in choice.chain[-1].tablespaces}
    restore.restore(archive, choice.chain, database.data, restore.Options(places=places, sync=False))
    unpacked = database.folder / "wal_005"
    unpacked.mkdir()
    for file in archive.wal.names():
        archive.wal.fetch(file, unpacked / file)
    recovery.write(database.data, recovery.settings(choice, limit, restore_command(database.folder)))
    database.start(archive_mode="off", shared_preload_libraries="")
    database.recovered()
    return choice


def content(database: Database) -> tuple[list[int], str]:
    with database.connect() as connection:
        ids = [number for (number,) in connection.execute("SELECT id FROM event ORDER BY id")]
        (digest,) = connection.execute("SELECT md5(string_agg(n||pad, '' ORDER BY n)) FROM filler").fetchone() or ("",)
        return ids, digest


@pytest.mark.parametrize(("name", "timestamp", "kind"), list(cases()))
def test_each_point_in_time_is_restored(name: str, timestamp: dict[str, Any], kind: str) -> None:
    time, lsn = datetime.fromisoformat(timestamp["time"]), parse_lsn(timestamp["lsn"])
    same_timeline = [one for one in EXPECTED[name]["moments"] if one["timeline"] == timestamp["timeline"]]
    if kind == "time" and timestamp is same_timeline[-1]:
        # No record follows, and the upload times of this copy prove nothing. The refusal names the last commit.
        archive = archive_of(name)
        refusal = target_search.find(archive, read_contents(archive), Target(time=time, timeline=timestamp["timeline"]))
        time = refusal.nearest.time
    target = (
        Target(time=time, timeline=timestamp["timeline"])
        if kind == "time"
        else Target(lsn=lsn, timeline=timestamp["timeline"])
    )
    with place(EXPECTED[name]["postgres"]) as database:
        recover(name, target, database)
        try:
            assert content(database) == (timestamp["event_ids"], timestamp["filler_md5"])
            if apart := EXPECTED[name].get("tablespace"):
                with database.connect() as connection:
                    rows = connection.execute(f"SELECT count(*) FROM {apart['table']}").fetchone()
                assert rows == (apart["rows"],)
        finally:
            database.stop("immediate")


@pytest.mark.parametrize(
    ("target", "ids"),
    [
        (Target(name="good"), [1, 2, 3, 4]),
        pytest.param(Target(), [99, 100, 200], marks=pytest.mark.long),
        pytest.param(Target(timeline=1), [99, 100], marks=pytest.mark.long),
    ],
    ids=["restore-point", "newest-timeline", "first-timeline"],
)
def test_restore_to_a_named_point_and_to_the_end_of_both_timelines(target: Target, ids: list[int]) -> None:
    with place(17) as database:
        recover(CHAIN, target, database)
        try:
            assert content(database)[0] == ids
        finally:
            database.stop("immediate")


def test_its_increments_do_not_depend_on_the_minor_version() -> None:
    archive = archive_of(CHAIN)
    choice, _ = target_search.find(archive, read_contents(archive), Target())
    assert ([backup.server_version for backup in choice.chain], choice.doubt) == ([170011, 170011], "")


def test_a_time_before_the_increment_needs_the_full_backup() -> None:
    timestamp = EXPECTED[CHAIN]["moments"][0]
    choice = choose(read_contents(archive_of(CHAIN)), Target(time=datetime.fromisoformat(timestamp["time"])))
    assert isinstance(choice, Choice)
    assert [backup.name for backup in choice.chain] == ["base_000000010000000000000002"]


def test_a_transaction_is_found_by_its_64_bit_id() -> None:
    archive = archive_of(CHAIN)
    answer = target_search.find(archive, read_contents(archive), Target(transaction=746 + 2**32))
    assert not isinstance(answer, Impossible), answer


def test_a_retry_empties_only_the_folders_of_the_first_attempt(tmp_path: Path) -> None:
    """The retry omits the tablespace mapping, and the original location belongs to the running server."""
    archive = archive_of("zstd-tablespace-pg18")
    (backup,) = read_contents(archive).backups
    (oid,) = (space.oid for space in backup.tablespaces)
    data, first, running = (tmp_path / name for name in ("data", "first", "running"))
    restore.restore(archive, [backup], data, restore.Options(places={oid: first}, sync=False))
    (data / restore.MARK).touch()
    running.mkdir()
    (running / "precious").touch()
    with pytest.raises(restore.NotEmpty, match="running"):
        restore.restore(archive, [backup], data, restore.Options(places={oid: running}, sync=False))
    assert (running / "precious").exists()
    restore.restore(archive, [backup], data, restore.Options(places={oid: first}, sync=False))
