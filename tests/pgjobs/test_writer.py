"""The record of the right to write, and positions within their histories."""

from __future__ import annotations

import pytest

from pgjobs.writer import (
    ZERO,
    End,
    Position,
    Record,
    as_patch,
    lost_at,
    parse,
    position_of,
    record_in,
    version,
)

THIRD = Position(7, 3, 900, ((1, 100), (2, 500)))


@pytest.mark.parametrize(
    "record", [Record("a"), Record("a", 2, "b", THIRD.end, True, "b"), Record("a", end=None, witnesses=("a-0",))]
)
def test_a_record_is_read_as_it_was_stored(record: Record) -> None:
    assert record_in(as_patch(record)) == record


@pytest.mark.parametrize("text", [None, "", "on", "[]", "{}", '{"cluster":"a","end":[1]}', '{"cluster":"a","turn":""}'])
def test_other_values_are_no_record(text: str | None) -> None:
    assert parse(text) is None


def test_keys_of_later_versions_are_ignored() -> None:
    assert parse('{"cluster":"a","later":1}') == Record("a")


@pytest.mark.parametrize(
    ("end", "is_reached"),
    [
        (ZERO, True),
        (THIRD.end, True),
        (End(7, 3, 500, 901), False),
        (End(7, 2, 100, 500), True),
        (End(7, 2, 100, 501), False),
        (End(7, 2, 90, 200), False),
        (End(8, 1, 0, 50), False),
    ],
)
def test_an_end_is_reached_only_within_the_same_history(end: End, is_reached: bool) -> None:
    assert THIRD.reaches(end) is is_reached


def test_a_history_file_names_the_ancestors() -> None:
    history = "1\t0/3000060\tno recovery target specified\n\n2\t1/A0\tbefore 2027-01-01 1/2\n"
    assert position_of("7", 3, "1/B0", history) == Position(7, 3, 0x1000000B0, ((1, 0x3000060), (2, 0x1000000A0)))


@pytest.mark.parametrize(
    ("own", "when"),
    [
        (Position(7, 1, 150), 55),
        (Position(7, 2, 600, ((1, 100),)), 0),
        (Position(7, 2, 600, ((1, 150),)), 55),
        (Position(7, 3, 950, THIRD.ancestors), 0),
    ],
)
def test_only_the_fork_at_which_a_member_parts_from_its_source_counts(own: Position, when: int) -> None:
    assert lost_at(own, THIRD, {1: 55}) == when


def test_the_version_is_the_one_that_earlier_images_compute() -> None:
    """The digest is from the code of 0.4.0."""
    record = Record("b", 2, "a", End(7, 1, 0, 9), partner="a", slot="twin")
    assert version({"standby_cluster": {"host": "a"}, **as_patch(record)}) == "f72095bab511aeac"
