"""The choice of synchronous standbys by zone. tests/system/e2e/faults/test_zones.py runs it in Patroni."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pgherd_instance.patroni.features.member_settings import Stalls, candidates

ZONES = {"primary": "a", "near": "a", "next": "a", "far": "b", "farther": "c", "barred": "b"}


@pytest.mark.parametrize(
    ("streaming", "count", "chosen"),
    [
        ("near far", 1, "far"),
        ("near far farther", 1, "far farther"),
        ("near next far", 2, "far near"),
        ("near next", 1, "near next"),
        ("unknown far", 1, "far"),
        ("near barred", 1, "near barred"),
        ("", 1, ""),
    ],
)
def test_members_in_the_zone_of_the_primary_only_fill_up_the_count(streaming, count, chosen):
    replicas = [SimpleNamespace(application_name=name, nofailover=name == "barred") for name in streaming.split()]
    assert [one.application_name for one in candidates(replicas, ZONES, "primary", count)] == chosen.split()
    assert candidates(replicas, ZONES, "unknown", count) == replicas


def test_a_slow_replica_is_not_stalled() -> None:
    stalls = Stalls()
    stalls.measure({"slow": 1, "silent": 1}, 100, now=0)
    assert stalls.measure({"slow": 2, "silent": 1}, 200, now=5) == {"slow": 0, "silent": 5}


def test_idle_time_does_not_count() -> None:
    stalls = Stalls()
    assert stalls.measure({"replica": 1}, 1, now=0) == {}
    assert stalls.measure({"replica": 1}, 2, now=60) == {"replica": 0}


def test_time_without_a_connection_does_not_count() -> None:
    stalls = Stalls()
    stalls.measure({"replica": 1}, 2, now=0)
    stalls.measure({}, 2, now=1)
    assert stalls.measure({"replica": 1}, 2, now=60) == {"replica": 0}
