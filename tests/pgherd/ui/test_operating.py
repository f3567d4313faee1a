from __future__ import annotations

import pytest

from pgherd.ui.pages.operations import OPERATIONS


@pytest.mark.parametrize(
    ("word", "value", "button"),
    [
        ("switchover", "acid-a-1", "Switch over to acid-a-1 now"),
        ("rebuild", "acid-a-1", "Rebuild acid-a-1 now"),
        ("restart", "", "Restart now"),
        ("rotate", "app", "Rotate the password now"),
    ],
)
def test_a_button_names_its_member(word: str, value: str, button: str) -> None:
    """The list next to it may show another change, whose plan the user has not seen."""
    assert OPERATIONS[word].button(value) == button
