"""The cost of changing each field and option on a running cluster, computed by the planner's own comparison.

The values come from ``tests/pgherd/desired/variations.py``, which has one for each field and option that changes an
object. Each path of a variation is compared separately: the cluster without it, and the cluster with it.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[2]))

from pgherd.api.configuration.options import all_options
from pgherd.api.reference.docs import is_embedded
from pgherd.api.reference.fields import schemas
from pgherd.desired.context import Context
from pgherd.errors import ManifestError
from pgherd.fields.costs import Cost
from pgherd.plan.configuration_change import Disruption, consequence
from tests.pgherd.desired.contexts import context, manifest
from tests.pgherd.desired.variations import VARIATIONS, Variation

Tree = dict[str, Any]
COSTS = {
    Disruption.LATER: Cost.ROLLING_UPDATE,
    Disruption.RELOAD: Cost.RELOAD,
    Disruption.RELOAD_OR_RESTART: Cost.RELOAD_OR_RESTART,
    Disruption.POOLER: Cost.POOLER,
    Disruption.RESIZE: Cost.RESIZE,
    Disruption.ROLLING_UPDATE: Cost.ROLLING_UPDATE,
    Disruption.REFUSED: Cost.REFUSED,
}
"""Disruptions that are not listed affect no pod."""
LATER: Mapping[str, Cost] = {
    "spec.postgresql.version": Cost.UPGRADE,
    "spec.postgresql.parameters": Cost.PARAMETER,
    "spec.postgresql.tuning": Cost.RELOAD,
    "spec.patroni.pg_hba": Cost.BY_IMAGE,
    **{f"spec.backup.{field}": Cost.BY_IMAGE for field in ("retain", "copy.retain", "expireEarlierVersions")},
    "spec.walVolume": Cost.ROLLING_UPDATE,
    **{f"spec.walVolume.{field}": Cost.NOTHING for field in ("size", "maxSize", "storageClass")},
    "spec.streams": Cost.RELOAD_OR_RESTART,
    "spec.connectionPooler.resources": Cost.POOLER,
    "major_version_upgrade": Cost.UPGRADE,
}
"""Costs that a comparison of objects cannot show, because they come from an operation or depend on the value."""


def change_costs() -> dict[str, str]:
    """Return path → name of its :class:`Cost`, for each path that has a cost."""
    found: dict[str, Disruption] = {}
    for variation in VARIATIONS.values():
        for path, before, after in _changes(variation):
            disruption = _disruption(before, after)
            found[path] = max(found.get(path, Disruption.NOTHING), disruption, key=lambda one: one.rank)
    costs = {
        path: COSTS[disruption]
        for path, disruption in found.items()
        if disruption in COSTS and not path.startswith("major_version_upgrade.")
    }
    return {path: cost.name for path, cost in sorted({**costs, **LATER}.items())}


def _changes(variation: Variation) -> Iterator[tuple[str, Context | None, Context | None]]:
    """Each path with the contexts before and after its change, alone and beside the rest of the variation."""
    base = {"enableConnectionPooler": True, **variation.base}
    full = {**base, **variation.spec}
    options = {**variation.options}
    for path in _leaves(variation.spec, schemas()["postgresql"][0]["properties"]["spec"]):
        value = _at(variation.spec, path)
        name = ".".join(("spec", *path))
        yield name, _context(variation, base), _context(variation, _with(base, path, value))
        before = _context(variation, _without(full, path), options)
        if before is None and isinstance(value, str):
            # Other fields need this one, so it can only change.
            before = _context(variation, _with(full, path, f"{value}2"), options)
        yield name, before, _context(variation, full, options)
    for path, option in all_options().items():
        if option.key in options:
            others = {key: value for key, value in options.items() if key != option.key}
            yield path, _context(variation, full, others), _context(variation, full, options)


def _leaves(tree: Mapping[str, Any], schema: Mapping[str, Any]) -> Iterator[tuple[str, ...]]:
    """Paths of the fields that are set; a list or a map is one field."""
    for key, value in tree.items():
        node = schema.get("properties", {}).get(key)
        if node is None:
            continue  # metadata of the resource, and spellings that were removed
        if isinstance(value, Mapping) and "properties" in node and not is_embedded(key):
            yield from ((key, *path) for path in _leaves(value, node))
        else:
            yield (key,)


def _context(variation: Variation, spec: Tree, options: Tree | None = None) -> Context | None:
    """Return the context of a running cluster, or None if no running cluster can have these values."""
    try:
        return replace(context(manifest(**spec), options, **variation.facts), statefulset_exists=True)
    except (ManifestError, LookupError):
        return None


def _disruption(before: Context | None, after: Context | None) -> Disruption:
    if before is None or after is None:
        return Disruption.NOTHING
    try:
        return consequence(before, after).undergoes
    except LookupError:
        return Disruption.NOTHING


def _at(tree: Any, path: tuple[str, ...]) -> Any:
    for key in path:
        tree = tree[key]
    return tree


def _with(tree: Tree, path: tuple[str, ...], value: Any) -> Tree:
    key, *below = path
    return {**tree, key: _with(tree.get(key) or {}, tuple(below), value) if below else value}


def _without(tree: Tree, path: tuple[str, ...]) -> Tree:
    key, *below = path
    if below:
        return {**tree, key: _without(tree[key], tuple(below))}
    return {name: value for name, value in tree.items() if name != key}
