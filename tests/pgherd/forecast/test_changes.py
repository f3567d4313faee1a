"""The forecast terminates when any field or option is changed in a running cluster and then reverted.

``test_forecast.py`` checks its content, and ``tests/system/e2e`` compares it with the real operator.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import cache
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.facts.observed import Observed
from pgherd.forecast.forecast import Forecast, until_settled
from pgherd.forecast.world import World
from tests.pgherd.desired.contexts import configuration, manifest
from tests.pgherd.desired.variations import VARIATIONS, Variation
from tests.pgherd.plan.worlds import NOW, make_cluster

HELD_BACK = {
    "volume": "Kubernetes cannot shrink a volume",
    "standby_host": "replicates from this cluster",
    "standby+min_instances": "replicates from this cluster",
    "standby+gs+irsa": "a standby of a host that replicates from it, not of an archive",
    "users": "its password is not known",  # two roles have one Secret
}
"""Variations that are only partly applied, with the reason."""
POSSIBLE = sorted(VARIATIONS.keys() - HELD_BACK.keys())


def changed(observed: Observed, spec: Mapping[str, Any], options: Mapping[str, Any]) -> World:
    desired = parse_postgresql(manifest(**spec))
    return World(replace(observed, manifest=desired), desired, configuration(**options), NOW)


@cache
def running(name: str) -> Observed:
    """Return a newly created, running cluster for the base of this variation."""
    spec = dict(VARIATIONS[name].base)
    nothing = make_cluster([], spec=spec, without="everything").observed
    world = changed(nothing, spec, {})
    assert is_whole(until_settled(world))
    return world.observed


def is_whole(ahead: Forecast) -> bool:
    return not ahead.unforeseen and not ahead.blocked


@pytest.mark.parametrize("name", VARIATIONS)
def test_a_change_finishes_and_can_be_reverted(name: str) -> None:
    variation: Variation = VARIATIONS[name]
    world = changed(running(name), {**variation.base, **variation.spec}, variation.options)
    ahead = until_settled(world)
    assert not ahead.unforeseen
    assert all(HELD_BACK[name] in blocked.because for blocked in ahead.blocked)
    assert not until_settled(world).steps, "nothing is left to do"
    assert is_whole(until_settled(changed(world.observed, variation.base, {})))


@settings(deadline=None, max_examples=50)
@given(st.lists(st.sampled_from(POSSIBLE), min_size=2, max_size=5))
def test_consecutive_changes_finish(names: list[str]) -> None:
    observed = running(names[0])
    for name in names:
        variation = VARIATIONS[name]
        world = changed(observed, {**variation.base, **variation.spec}, variation.options)
        ahead = until_settled(world)
        assert not ahead.unforeseen
        assert not until_settled(world).steps
        observed = world.observed
