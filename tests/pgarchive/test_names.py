"""Names of segments, timelines and base backups."""

from __future__ import annotations

import pytest

from pgarchive.names import BackupName, Segment, Timeline, is_wal_file
from pgjobs.values import parse_lsn

MB = 1 << 20


@pytest.mark.parametrize(
    ("lsn", "size", "name"),
    [
        ("0/30020F0", 16 * MB, "000000010000000000000003"),
        ("1/FFFFFFFF", 16 * MB, "0000000100000001000000FF"),
        ("2/0", 64 * MB, "000000010000000200000000"),
        ("1/FFFFFFFF", 1024 * MB, "000000010000000100000003"),
        ("0/30020F0", MB, "000000010000000000000030"),
    ],
)
def test_a_segment_of_any_size_has_the_name_of_pg_walfile_name(lsn: str, size: int, name: str) -> None:
    segment = Segment.at(parse_lsn(lsn), 1, size)
    assert str(segment) == name
    assert Segment.parse(name, size) == segment
    assert segment.start <= parse_lsn(lsn) < segment.end


def test_the_next_segment_crosses_four_gigabytes() -> None:
    assert str(Segment.parse("0000000100000001000000FF").plus(1)) == "000000010000000200000000"


def test_a_name_that_is_impossible_for_the_segment_size_is_refused() -> None:
    with pytest.raises(ValueError, match="of 67108864 bytes"):
        Segment.parse("000000010000000000000040", 64 * MB)


# Timeline 3 came from 2 at 0/7000590, which came from 1 at 0/60000E8.
THIRD = Timeline.parse(3, "1\t0/60000E8\tno recovery target specified\n\n2\t0/7000590\tno recovery target specified\n")


def test_recovery_reads_the_newest_timeline_that_has_the_segment() -> None:
    names = [str(segment) for segment in THIRD.segments(parse_lsn("0/5000028"), parse_lsn("0/8000100"))]
    assert names == [
        "000000010000000000000005",
        "000000020000000000000006",
        "000000030000000000000007",
        "000000030000000000000008",
    ]


def test_a_position_after_a_timeline_switch_is_not_in_the_history() -> None:
    assert THIRD.includes(1, parse_lsn("0/60000E8"))
    assert not THIRD.includes(1, parse_lsn("0/60000E9"))
    assert THIRD.includes(3, parse_lsn("5/0"))
    assert not THIRD.includes(4, 0)


@pytest.mark.parametrize(
    "name",
    [
        "base_000000010000000000000002",
        "base_000000010000000000000004_D_000000010000000000000002",
        "base_000000010000000000000002_00000040",
    ],
)
def test_names_of_backups_are_written_as_they_were_read(name: str) -> None:
    assert str(BackupName.parse(name)) == name


def test_only_what_postgresql_archives_is_a_wal_file() -> None:
    files = ("00000002.history", "000000010000000000000007.partial", "000000010000000000000002.00000028.backup")
    assert all(map(is_wal_file, files))
    assert not any(map(is_wal_file, ("../postgresql.conf", "000000010000000000000007.ready", "")))
