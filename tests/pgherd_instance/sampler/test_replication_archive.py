"""What an archive offers to a standby that has replayed its first two segments."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

import pytest

from pgarchive import switches
from pgarchive.archive import Archive, open_archive
from pgarchive.history import Generation, History, SwitchKind
from pgarchive.names import SEGMENT_SIZE, WAL_DIRECTORY, Segment
from pgherd_instance.sampler.files import Cluster
from pgherd_instance.sampler.replication.archive import offer
from pgherd_instance.sampler.replication.reading import Obstacle, Reading
from pgherd_instance.sampler.replication.watch import Watch
from pgjobs.replication import Cause

POSITION = 3 * SEGMENT_SIZE


def archive_with(folder: Path, *segments: tuple[int, int], fork: str = "") -> Archive:
    archive = open_archive({"WALG_FILE_PREFIX": str(folder)})
    files = {str(Segment(*segment)): "WAL" for segment in segments}
    for name, content in (files | ({"00000002.history": f"1\t{fork}\n"} if fork else {})).items():
        archive.store.write(f"{WAL_DIRECTORY}/{name}{archive.codec.suffix}", archive.codec.encode([content.encode()]))
    return archive


def outcome(archive: Archive) -> str:
    answer = offer(archive, "7", 1, POSITION, SEGMENT_SIZE)
    if isinstance(answer, Obstacle):
        return answer.cause
    return "more" if answer.position > POSITION else "nothing new"


@pytest.mark.parametrize(
    ("segments", "fork", "expected"),
    [
        ([(1, 1), (1, 2)], "", "nothing new"),
        ([(1, 2), (1, 3)], "", "more"),
        ([(1, 2), (2, 3)], "0/3000100", "more"),
        ([(1, 2), (2, 2)], "0/2000100", Cause.DIVERGED),
        ([(1, 2), (1, 4)], "", Cause.WAL_MISSING),
        ([], "", Cause.WAL_MISSING),
        ([(1, 2), (65537, 2)], "", Cause.OTHER_DATA),
    ],
)
def test_the_wal_must_continue(tmp_path: Path, segments: list[tuple[int, int]], fork: str, expected: str) -> None:
    assert outcome(archive_with(tmp_path, *segments, fork=fork)) == expected


def test_an_upgrade_ends_the_standby_until_it_is_rolled_back(tmp_path: Path) -> None:
    archive, now = archive_with(tmp_path, (1, 2)), datetime.now(UTC)
    old, new = Generation("7", 17), Generation("8", 18)
    history = History.begin(old, now).after(SwitchKind.IN_PLACE, old, new, now)
    switches.upload(archive.stores, history)
    assert outcome(archive) == Cause.OTHER_DATA
    switches.upload(archive.stores, history.after(SwitchKind.ROLLBACK, new, old, now))
    assert outcome(archive) == "nothing new"


def test_the_sampler_quotes_why_the_next_file_is_unreadable(tmp_path: Path) -> None:
    for name in ("pg_wal", "variables", "archive"):
        (tmp_path / name).mkdir()
    archive = archive_with(tmp_path / "archive", (1, 2))
    archive.store.write(f"{WAL_DIRECTORY}/{Segment(1, 3)}{archive.codec.suffix}", [b"encrypted with another key"])
    (tmp_path / "variables/WALG_FILE_PREFIX").write_text(str(tmp_path / "archive"))
    watch = Watch(tmp_path, tmp_path, tmp_path / "variables", str)
    own = Reading(identifier="7", received=POSITION, replayed=POSITION, segment_size=SEGMENT_SIZE)
    _, fault = (watch.judge(own, Cluster(leads=True, follows_archive=True), now).fault for now in (100, 140))
    assert fault
    assert fault.cause == Cause.ARCHIVE_UNREADABLE
    assert str(Segment(1, 3)) in fault.detail
