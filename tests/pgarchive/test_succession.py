"""An archive without a backup of its own is restored through that of its predecessor."""

from __future__ import annotations

import shutil
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from uuid import UUID

import pytest

from pgarchive import switches
from pgarchive.archive import open_archive
from pgarchive.backup import backup
from pgarchive.choose import Impossible, Target
from pgarchive.history import Generation, History, SwitchKind
from pgarchive.names import Timeline
from pgarchive.succession.candidates import Namesake, Origin
from pgarchive.succession.kept_data import continues
from pgarchive.succession.latest import find_continued
from pgarchive.succession.namesakes import Namesakes
from tests.pgarchive.databases import source

pytestmark = [pytest.mark.cluster, pytest.mark.system]


def test_the_time_that_a_refusal_offers_is_found_with_the_same_uid(tmp_path: Path) -> None:
    first, second = (str(UUID(int=number)) for number in (1, 2))
    old, new = (tmp_path / f"spilo/shop/{uid}/wal/17" for uid in (first, second))
    with source(17) as original, original.database.running(**original.archiving):
        made = backup.back_up(original.archive, original.database.data, original.database.conninfo, backup.Policy())
        shutil.copytree(original.root, old, ignore=shutil.ignore_patterns("*.tmp"))
    (new / "wal_005").mkdir(parents=True)
    (new / "wal_005/000000020000000000000009").touch()
    namesakes = Namesakes({"WALG_FILE_PREFIX": str(new)})
    namesakes.succeed([Namesake(first, datetime.now(UTC), None)], Origin(source=first, timeline=2, major=17))

    refusal = find_continued(namesakes, second, Target())
    assert isinstance(refusal, Impossible)
    assert "00000002.history" in refusal.reason
    assert find_continued(namesakes, second, refusal.nearest).choice.chain[-1].name == made.name


def test_a_successor_never_gets_what_its_source_did_after_the_chosen_time(tmp_path: Path) -> None:
    first, second = (str(UUID(int=number)) for number in (1, 2))
    old, new = (tmp_path / f"spilo/shop/{uid}/wal/17" for uid in (first, second))
    with source(17) as original:
        database = original.database
        with database.running(**original.archiving) as session:
            made = backup.back_up(original.archive, database.data, database.conninfo, backup.Policy())
            session.execute("CREATE TABLE kept ()")
            chosen = datetime.now(UTC)
            shutil.copytree(database.data, database.folder / "fork", ignore=shutil.ignore_patterns("*.pid"))
            session.execute("DROP TABLE kept")
        shutil.copytree(original.root, old)
        data = Generation(str(made.system_identifier), 17)
        restored = History().after(SwitchKind.RESTORE, data, Generation("2", 17), datetime.now(UTC))
        switches.upload(open_archive({"WALG_FILE_PREFIX": str(old)}).stores, restored)
        new.mkdir(parents=True)
        namesakes = Namesakes({"WALG_FILE_PREFIX": str(new)})
        origin = Origin(source=first, timeline=2, major=17, time=chosen.isoformat())
        namesakes.succeed([Namesake(first, chosen, None)], origin)
        assert find_continued(namesakes, second, Target()).limit.time == chosen, "it has archived nothing"

        shutil.copytree(old / "wal_005", new / "wal_005")
        assert find_continued(namesakes, second, Target()).limit.time == chosen, "it has only its source's WAL"

        shutil.rmtree(database.data)
        (database.folder / "fork").rename(database.data)
        (database.data / "recovery.signal").touch()
        with database.running(**replace(original, root=new).archiving, restore_command="false") as session:
            database.recovered()
            promoted = datetime.now(UTC)
            session.execute("CREATE TABLE later ()")
    assert find_continued(namesakes, second, Target()).choice.last_commit > promoted

    (new / "wal_005/00000002.history").unlink()
    refusal = find_continued(namesakes, second, Target())
    assert "00000002.history" in refusal.reason
    assert find_continued(namesakes, second, refusal.nearest).limit.time == chosen


@pytest.mark.parametrize("is_stale", [False, True], ids=["kept", "stale"])
def test_a_volume_continues_an_archive_only_with_all_its_commits(is_stale):
    with source(17) as original:
        database = original.database
        with database.running(**original.archiving) as session:
            made = backup.back_up(original.archive, database.data, database.conninfo, backup.Policy())
            shutil.copytree(database.data, database.folder / "stale", ignore=shutil.ignore_patterns("*.pid"))
            session.execute("CREATE TABLE last ()")
        if is_stale:
            shutil.rmtree(database.data)
            (database.folder / "stale").rename(database.data)
        (database.data / "recovery.signal").touch()
        with database.running(restore_command="false"):
            database.recovered()
        timeline = Timeline.parse(2, (database.data / "pg_wal/00000002.history").read_text())
        ask = partial(continues, {"WALG_FILE_PREFIX": str(original.root)}, database.data)
        assert ask(str(made.system_identifier), timeline) is not is_stale
        assert not ask("1", timeline)
        assert not ask(str(made.system_identifier), Timeline(1))
