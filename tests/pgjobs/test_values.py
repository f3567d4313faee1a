"""Each value has one parser and one formatter, in :mod:`pgjobs.values`."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path

import pytest

from pgjobs import values
from pgjobs.values import format_lsn, format_time, parse_lsn, parse_time

SOURCES = Path(values.__file__).parents[1]
NOON = datetime(2026, 12, 16, 12, tzinfo=UTC)
COPIES = {
    "time format": (r"%Y-%m-%dT%H:%M:%SZ", set()),
    "LSN parser": (r"16\)\)? << 32", set()),
    # The manifests of PostgreSQL 19 pad the lower half.
    "LSN formatter": (r">> 32:X", {"pgarchive/backup/incremental.py"}),
    "table of units": (r'"8kB": ', set()),
}
"""The pattern of each conversion, and the other modules that may contain it."""


def test_a_position_is_read_and_written_as_postgresql_does() -> None:
    assert parse_lsn("2/30020F0") == 2 * 2**32 + 0x30020F0
    assert format_lsn(2 * 2**32 + 0x30020F0) == "2/30020F0"


@pytest.mark.parametrize("text", ["", "30020F0", "2/", "2/G"])
def test_other_text_is_no_position(text: str) -> None:
    with pytest.raises(ValueError, match=r"not a position|invalid literal"):
        parse_lsn(text)


@pytest.mark.parametrize("text", ["2026-12-16T12:00:00Z", "2026-12-16 13:00:00.000+01:00"])
def test_a_time_is_read_in_utc(text: str) -> None:
    assert str(parse_time(text)) == "2026-12-16 12:00:00+00:00"


@pytest.mark.parametrize("text", [None, "", "soon", "2026-12-16T12:00:00", "0001-01-01T00:00:00+01:00"])
def test_an_invalid_time_or_one_without_a_zone_is_missing(text: str | None) -> None:
    assert parse_time(text) is None


@pytest.mark.parametrize("text", ["2026-12-16T12:00:00", "2026-12-16T13:00:00+01:00"])
def test_the_default_zone_applies_only_to_a_time_without_one(text: str) -> None:
    assert parse_time(text, default_zone=UTC) == NOON


def test_a_time_is_written_in_utc_and_whole_seconds() -> None:
    elsewhere = (NOON + timedelta(milliseconds=900)).astimezone(timezone(timedelta(hours=1)))
    assert format_time(elsewhere) == "2026-12-16T12:00:00Z"


def test_no_other_module_converts_these_values() -> None:
    """localkube imports no other package of the project."""
    texts = {str(path.relative_to(SOURCES)): path.read_text() for path in SOURCES.glob("pg*/**/*.py")}
    for conversion, (pattern, exceptions) in COPIES.items():
        found = {name for name, text in texts.items() if re.search(pattern, text)}
        assert found == {"pgjobs/values.py", *exceptions}, conversion
