"""Running clusters, and changes to forecast for them."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from functools import cache
from typing import Any

from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.facts.observed import Observed
from pgherd.forecast.forecast import Forecast, until_settled
from pgherd.forecast.world import World
from tests.pgherd.desired.contexts import configuration, manifest
from tests.pgherd.desired.variations import VARIATIONS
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


def running(name: str) -> Observed:
    """Return a newly created, running cluster for the base of this variation."""
    return _created(json.dumps(dict(VARIATIONS[name].base)))


@cache
def _created(spec_as_json: str) -> Observed:
    """Most variations share their base."""
    spec = json.loads(spec_as_json)
    nothing = make_cluster([], spec=spec, without="everything").observed
    world = changed(nothing, spec, {})
    assert is_whole(until_settled(world))
    return world.observed


def is_whole(ahead: Forecast) -> bool:
    return not ahead.unforeseen and not ahead.blocked


SMALL, LARGE = ({"resources": {"limits": {"memory": memory}}} for memory in ("500Mi", "1Gi"))


def version(**parameters: str) -> dict[str, Any]:
    return {"postgresql": {"version": "18", "parameters": parameters}}
