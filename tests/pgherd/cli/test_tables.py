"""Tables wrap on a narrow terminal, but not in a pipe."""

from __future__ import annotations

import re
from contextlib import redirect_stdout
from io import StringIO

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pgherd.cli import output

ROWS = [["2026-12-17 12:24:34", "the cluster was created and took its time for it", "demo"]]
WIDE = """\
WHEN                  WHY                                                NAME
2026-12-17 12:24:34   the cluster was created and took its time for it   demo
"""
FOLDED = """\
WHEN                  WHY                           NAME
2026-12-17 12:24:34   the cluster was created and   demo
                      took its time for it
"""


def print_at(columns, headers=("WHEN", "WHY", "NAME"), rows=ROWS, **options):
    """Return the output on a terminal of this width, or in a file if the width is 0."""
    with pytest.MonkeyPatch.context() as patch, redirect_stdout(StringIO()) as screen:
        patch.setenv("TERM", "xterm")
        patch.setenv("FORCE_COLOR", "1" if columns else "")
        patch.setenv("COLUMNS", str(columns or 20))
        output.console.cache_clear()
        try:
            output.table(headers, rows, **options)
        finally:
            output.console.cache_clear()
    return re.sub(r"\x1b\[[0-9;]*m", "", screen.getvalue())


def test_texts_wrap_but_dates_do_not():
    assert print_at(56) == FOLDED
    assert print_at(29).startswith("WHEN   2026-12-17 12:24:34\nWHY    the cluster was\n       created")


def test_tables_that_fit_or_are_redirected_are_left_alone():
    assert print_at(77) == WIDE
    assert print_at(0) == WIDE


CELLS = st.lists(st.integers(1, 100).map(lambda length: "x" * length), max_size=4).map(" ".join)


@given(st.integers(1, 9).flatmap(lambda count: st.lists(st.tuples(*[CELLS] * count), min_size=1, max_size=3)))
def test_any_table_fits_and_keeps_its_words(rows):
    lines = print_at(100, [f"HEADER{number}" for number in range(len(rows[0]))], rows).splitlines()
    assert max(map(len, lines)) <= 100
    printed = [word for line in lines for word in line.split() if "x" in word]
    assert sorted(printed) == sorted(word for row in rows for cell in row for word in cell.split())


def test_only_as_many_columns_as_necessary_make_room():
    row = ["n" * 80, "1Gi", "5d", "Running", ""]
    header, _ = print_at(
        100, ["NAME", "VOLUME", "AGE", "STATUS", "NOTE"], [row], optional=["VOLUME", "AGE"]
    ).splitlines()
    assert header.split() == ["NAME", "AGE", "STATUS"]
