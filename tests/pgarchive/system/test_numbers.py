"""Variables that are numbers or schedules."""

from __future__ import annotations

import pytest

from pgarchive.errors import ConfigurationError
from pgarchive.system.numbers import NUMBERS, number, problem, retention_days, schedule, seconds


@pytest.mark.parametrize("name", NUMBERS)
def test_a_number_has_no_unit(name: str) -> None:
    assert number({}, name) == number({name: " "}, name) == NUMBERS[name].default
    assert number({name: " 7 "}, name) == 7
    for text in ("2 weeks", "-1", "7.5", "seven", "\u0667"):
        with pytest.raises(ConfigurationError, match=f"{name} is .*; write a whole number"):
            number({name: text}, name)


@pytest.mark.parametrize(
    "text", ["0 1 * * *", "*/15 2-4,6 1 JAN mon-fri", "@weekly", "0 0 L * *", "0 0 * * 5#2", "0 0 ? * 7", ""]
)
def test_valid_schedules(text: str) -> None:
    assert len(schedule({"BACKUP_SCHEDULE": text}).split()) == 5


@pytest.mark.parametrize("text", ["daily", "1 2 3", "60 1 * * *", "0 24 * * *", "0 1 * * * * *", "0 1 * * 8", "@noon"])
def test_invalid_schedules(text: str) -> None:
    error = problem("BACKUP_SCHEDULE", text)
    assert error is not None
    assert "write five fields" in error.fix


def test_a_retention_of_zero_is_refused() -> None:
    with pytest.raises(ConfigurationError, match="is 0; write 1 or more"):
        number({"BACKUP_NUM_TO_RETAIN": "0"}, "BACKUP_NUM_TO_RETAIN")
    assert (retention_days("0 days"), retention_days("1 week")) == (None, 7)


def test_a_pause_may_have_a_fraction() -> None:
    assert seconds({"A": "0.5"}, "A", 2) == 0.5
    assert seconds({}, "A", 2) == 2
    with pytest.raises(ConfigurationError, match="A is '2s'"):
        seconds({"A": "2s"}, "A", 2)
    assert problem("ANOTHER", "2 weeks") is None
