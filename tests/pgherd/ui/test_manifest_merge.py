"""Two users change one cluster. Neither undoes a change that they have not seen."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.ui.merge import rebase

BEGUN = {"users": {"foo": []}, "numberOfInstances": 2, "postgresql": {"version": "17", "parameters": {"jit": "off"}}}


@pytest.mark.parametrize(
    ("mine", "theirs", "patch", "collisions"),
    [
        ({"numberOfInstances": 3}, {"users": {"foo": [], "bar": []}}, {"numberOfInstances": 3}, ()),
        ({"users": {"baz": []}}, {"users": {"foo": [], "bar": []}}, {"users": {"foo": None, "baz": []}}, ()),
        ({"numberOfInstances": 3}, {"numberOfInstances": 3}, {}, ()),
        ({"numberOfInstances": 3}, {"numberOfInstances": 5}, {"numberOfInstances": 3}, ("numberOfInstances",)),
        (
            {"postgresql": {"version": "18", "parameters": {"jit": "off"}}},
            {"postgresql": {"version": "17", "parameters": {"jit": "on"}}},
            {"postgresql": {"version": "18"}},
            (),
        ),
        ({"users": None}, {"users": {"foo": ["superuser"]}}, {"users": None}, ("users",)),
        ({}, {"numberOfInstances": 5}, {}, ()),
    ],
    ids=str,
)
def test_only_edited_fields_are_sent(
    mine: dict[str, Any], theirs: dict[str, Any], patch: dict[str, Any], collisions: tuple[str, ...]
) -> None:
    edited = {key: value for key, value in {**BEGUN, **mine}.items() if value is not None}
    rebased = rebase(BEGUN, edited, {**BEGUN, **theirs})
    assert rebased.patch == patch
    assert rebased.collisions == collisions
