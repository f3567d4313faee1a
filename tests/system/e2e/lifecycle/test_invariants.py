"""The invariant watcher of the end-to-end tests reports real violations and nothing else."""

from __future__ import annotations

import json

import pytest

from tests.support.safety.one_primary import OnePrimary, Span
from tests.support.safety.promotions import Promotions

MIB = 1 << 20


def config(identifier: str = "7", *history: tuple[int, int], **dynamic: object) -> tuple[str, dict[str, str]]:
    annotations = {"initialize": identifier, "config": json.dumps(dynamic), "history": json.dumps(history)}
    return "acid-a-config", annotations


def leader(name: str, position: int = 100 * MIB) -> tuple[str, dict[str, str]]:
    return "acid-a-leader", {"leader": name, "optime": str(position)}


def sync(name: str, standbys: str) -> tuple[str, dict[str, str]]:
    return "acid-a-sync", {"leader": name, "sync_standby": standbys}


def failover(member: str, name: str = "") -> tuple[str, dict[str, str]]:
    return "acid-a-failover", {"member": member, "leader": name}


BEGIN = (config(), leader("acid-a-0"))
DEMOTED = config(standby_cluster={"host": "acid-b"})


@pytest.mark.parametrize(
    ("written", "broken"),
    [
        ([leader("acid-a-1"), config("7", (1, 99 * MIB))], []),
        ([leader("acid-a-1"), config("7", (1, 9 * MIB))], ["acid-a-1 leads on timeline 2 without the last 95420416"]),
        ([leader("acid-a-1"), config("7", (1, 9 * MIB), maximum_lag_on_failover=99 * MIB)], []),
        ([failover("acid-a-1"), leader("acid-a-1"), config("7", (1, 9 * MIB))], []),
        ([sync("acid-a-0", "acid-a-1"), leader("acid-a-1")], []),
        ([sync("acid-a-0", "acid-a-1"), leader("acid-a-2")], ["acid-a-2 leads after acid-a-0, and only ['acid-a-0',"]),
        ([sync("acid-a-0", "acid-a-1"), failover("acid-a-2"), leader("acid-a-2")], []),
        ([sync("acid-a-0", ""), failover("acid-a-2", "acid-a-0"), leader("acid-a-2")], ["acid-a-2 leads after"]),
        ([sync("", ""), leader("acid-a-2")], []),
        ([sync("acid-a-0", "acid-a-1"), DEMOTED, leader("acid-a-2")], []),
        ([DEMOTED, config(), sync("acid-a-0", "acid-a-1"), leader("acid-a-2")], ["acid-a-2 leads after"]),
        ([config("8")], ["its data 7 were replaced by others, 8"]),
        ([config("7", pause=True), config("8", pause=True)], []),
        ([config("8", pause=True), config("8"), config("7")], []),
    ],
)
def test_promotions(written: list[tuple[str, dict[str, str]]], broken: list[str]) -> None:
    promotions = Promotions()
    assert not [found for name, annotations in BEGIN for found in promotions.see(name, annotations)]
    said = [found for name, annotations in written for found in promotions.see(name, annotations)]
    assert len(said) == len(broken)
    assert all(text in found for text, found in zip(broken, said, strict=True)), said


@pytest.mark.parametrize(
    ("other", "member", "both"),
    [
        (Span(1, 5), "acid-a-1", True),
        (Span(1, 2), "acid-a-1", False),  # it ended before
        (Span(4, 0), "acid-a-1", False),  # seen once
        (Span(1, 5), "acid-b-0", False),  # another cluster
    ],
)
def test_two_primaries(other: Span, member: str, both: bool) -> None:
    primaries = OnePrimary(str, spans={"acid-a-0": Span(3, 4), member: other})
    assert bool(list(primaries.second_primaries("acid-a-0"))) is both
