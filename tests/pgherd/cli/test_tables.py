"""Tables wrap on a narrow terminal, but not in a pipe."""

from __future__ import annotations

import re
from collections.abc import Callable

import pytest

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


@pytest.fixture
def print_at(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Callable[[int], str]:
    """The output on a terminal of this width, or in a file if the width is 0."""

    def printed(columns: int) -> str:
        monkeypatch.setenv("TERM", "xterm")
        monkeypatch.setenv("FORCE_COLOR", "1" if columns else "")
        monkeypatch.setenv("COLUMNS", str(columns or 20))
        output.console.cache_clear()
        output.table(["WHEN", "WHY", "NAME"], ROWS)
        output.console.cache_clear()
        return re.sub(r"\x1b\[[0-9;]*m", "", capsys.readouterr().out)

    return printed


def test_texts_wrap_but_dates_do_not(print_at: Callable[[int], str]) -> None:
    assert print_at(56) == FOLDED
    assert print_at(10).startswith(
        "WHEN                  WHY                   NAME\n2026-12-17 12:24:34   the cluster"
    )


def test_tables_that_fit_or_are_redirected_are_left_alone(print_at: Callable[[int], str]) -> None:
    assert print_at(77) == WIDE
    assert print_at(0) == WIDE
