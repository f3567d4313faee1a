"""The list on an open page: existing rows keep their place, and new ones follow."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from pgherd.ui.fleet import Health, Row, search
from pgherd.ui.pages.clusters import PER_PAGE, _in_place


def rows(*names: str, **health: Health) -> tuple[Row, ...]:
    return search([Row("default", name, health.get(name, Health.HEALTHY), "", False) for name in names], "")


def test_rows_keep_their_places() -> None:
    visit: Any = SimpleNamespace(kept={})

    def names(*all_rows: Row) -> tuple[str, int]:
        shown, moved = _in_place(visit, all_rows[:PER_PAGE], all_rows)
        return "".join(row.name for row in shown), moved

    assert names(*rows("a", "b", "c")) == ("abc", 0)
    assert names(*rows("a", "b", "c", c=Health.FAILED)) == ("abc", 3)
    assert names(*rows("a", "b", "c", "aa")) == ("abcaa", 3)
    assert names(*rows("a", "c")) == ("ac", 0)


def test_a_full_page_takes_no_more() -> None:
    visit: Any = SimpleNamespace(kept={})
    many = rows(*(f"{number:03}" for number in range(2 * PER_PAGE)))
    shown, moved = _in_place(visit, many[:PER_PAGE], many)
    assert (len(shown), moved) == (PER_PAGE, 0)
    worse = rows(*(row.name for row in many), **{"099": Health.FAILED})
    shown, moved = _in_place(visit, worse[:PER_PAGE], worse)
    assert [row.name for row in shown] == [row.name for row in many[:PER_PAGE]]
    assert moved == PER_PAGE
