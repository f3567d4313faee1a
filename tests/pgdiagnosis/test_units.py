"""Figures read as a person would write them."""

from __future__ import annotations

from pgdiagnosis.report import Report
from pgdiagnosis.units import duration, quantity, whole_duration


def test_a_noun_agrees_with_the_figure_that_is_shown() -> None:
    said = [quantity(value, "row") for value in (0, 0.3, 1, 1.02, 1.4, 50_000)]
    assert said == ["0 rows", "0.3 rows", "1 row", "1 row", "1.4 rows", "50,000 rows"]


def test_a_duration_has_the_units_of_a_clock() -> None:
    said = [duration(seconds) for seconds in (0.0003, 119, 120, 3599, 3600, 7199, 47.5 * 3600, 49 * 3600)]
    assert said == ["0.3 ms", "119 s", "2 min", "59 min", "1 h", "1 h 59 min", "47 h", "2 days"]
    assert [whole_duration(seconds) for seconds in (-1, 0.2, 0.7, 4.4, 119.7)] == ["0 s", "0 s", "1 s", "4 s", "2 min"]


def test_the_load_has_no_fractions_of_sessions() -> None:
    said = Report(load=1.02, usual_load=0.068).describe_load()
    assert said == "Busy or waiting sessions: 1 on average, usually less than 1."
