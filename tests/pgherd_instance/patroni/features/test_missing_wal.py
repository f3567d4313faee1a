"""Detection of missing WAL, on segments with realistic page headers."""

from __future__ import annotations

from pathlib import Path

import pytest

from pgherd_instance.patroni.features.reinitialize import WAL_PAGE, missing_wal

SEGMENT, BLOCK = 1 << 24, 8192
CONTROL = {"Bytes per WAL segment": str(SEGMENT), "WAL block size": str(BLOCK)}
THIRD, FOURTH, FIFTH = (f"00000001000000000000000{number}" for number in (3, 4, 5))
THIRD_OF_LEADER, LATEST = "000000020000000000000003", "000000020000000000000005"


class Leader:
    """A cursor that answers the two queries in order."""

    def __init__(self, oldest: str, archived: str | None) -> None:
        self._answers = iter([(oldest[8:],), (archived,)])

    def execute(self, query: str) -> None: ...

    def fetchone(self) -> tuple[str | None]:
        return next(self._answers)


def segment(wal: Path, name: str, *, holds: int, full: bool = False) -> None:
    """A file whose first page says that it is segment ``holds``."""
    with (wal / name).open("wb") as file:
        file.write(WAL_PAGE.pack(0xD118, 2, 1, holds * SEGMENT))
        file.truncate(SEGMENT)
        if full:
            file.seek(SEGMENT - BLOCK)
            file.write(WAL_PAGE.pack(0xD118, 0, 1, (holds + 1) * SEGMENT - BLOCK))


@pytest.mark.parametrize(
    ("oldest", "full", "archive", "missing"),
    [
        (THIRD, False, None, ""),
        (FOURTH, False, None, THIRD),
        (FOURTH, True, None, ""),
        (FIFTH, True, None, FOURTH),
        (FOURTH, False, {THIRD, LATEST}, ""),
        (FOURTH, False, {THIRD_OF_LEADER, LATEST}, ""),
        (FOURTH, False, {LATEST}, THIRD),
        (FOURTH, False, set(), ""),
    ],
    ids=[
        "kept",
        "removed",
        "full",
        "full and removed",
        "archived",
        "archived by the timeline that began in it",
        "not archived",
        "an archive that gives nothing",
    ],
)
def test_detection_of_missing_wal(
    tmp_path: Path, oldest: str, full: bool, archive: set[str] | None, missing: str
) -> None:
    segment(tmp_path, THIRD, holds=3, full=full)
    segment(tmp_path, FIFTH, holds=1)  # a recycled segment
    is_archived = archive.__contains__ if archive is not None else None
    assert missing_wal(tmp_path, CONTROL, Leader(oldest, LATEST), is_archived) == missing
