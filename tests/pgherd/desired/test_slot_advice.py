"""``pgherd validate`` names the slots that the manifest alone shows to be impossible."""

from __future__ import annotations

from typing import Any

import pytest

from tests.pgherd.desired.validation import warnings

FEED = {"type": "logical", "database": "shop", "plugin": "pgoutput"}
SHOP = {"users": {"picker": []}, "databases": {"shop": "picker"}}
LOGICAL = {**SHOP, "postgresql": {"version": "18", "parameters": {"wal_level": "logical"}}}
STREAM = {"applicationId": "app", "database": "shop", "tables": {"outbox": {"eventType": "a"}}}


def slots(**declared: dict[str, str]) -> dict[str, Any]:
    return {"patroni": {"slots": declared}}


@pytest.mark.parametrize(
    ("spec", "path", "words"),
    [
        ({**SHOP, **slots(feed=FEED)}, "patroni.slots.feed", "unless wal_level is logical"),
        ({**LOGICAL, **slots(feed={**FEED, "database": "shpo"})}, "patroni.slots.feed.database", "spec.databases"),
        ({**LOGICAL, **slots(feed={**FEED, "type": "Logical"})}, "patroni.slots.feed.type", "is unknown"),
        ({**LOGICAL, **slots(feed={"database": "shop"})}, "patroni.slots.feed", "is a physical slot"),
        ({**LOGICAL, **slots(acid_demo_1=FEED)}, "patroni.slots.acid_demo_1", "the slot of a member"),
        ({**LOGICAL, **slots(feed=FEED), "standby": {"standby_host": "a"}}, "patroni.slots.feed", "is promoted"),
        ({**SHOP, "streams": [{**STREAM, "applicationId": "App"}]}, "streams[0]", "not a name of a replication slot"),
        ({**SHOP, "streams": [{**STREAM, "tables": {}}]}, "streams[0].tables", "no publication and no slot"),
        (
            {"numberOfInstances": 3, **slots(**{f"s{number}": {} for number in range(9)})},
            "postgresql.parameters.max_replication_slots",
            "set it to at least 11",
        ),
    ],
)
def test_a_missing_prerequisite(spec: dict[str, Any], path: str, words: str) -> None:
    assert words in warnings(**spec)[f"spec.{path}"]


@pytest.mark.parametrize("spec", [LOGICAL, {**SHOP, "streams": [STREAM]}])
def test_a_possible_slot_gets_no_warning(spec: dict[str, Any]) -> None:
    assert not [text for text in warnings(**spec, **slots(feed=FEED)).values() if "slot" in text]
