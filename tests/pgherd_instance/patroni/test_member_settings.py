"""The choice of synchronous standbys by zone. tests/system/e2e/faults/test_zones.py runs it in Patroni."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pgherd_instance.patroni.features.member_settings import candidates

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
