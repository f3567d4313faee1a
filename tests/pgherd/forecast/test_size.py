"""The work of a plan and of a forecast is linear in the size of the manifest."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.databases.catalogs import Catalogs
from pgherd.forecast.effects import take_effect
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from pgherd.plan.planner import plan_cluster
from tests.pgherd.forecast.changes import changed, running
from tests.support.host.work import counted
from tests.support.suite.tiers import long_cases

Spec = dict[str, Any]


def roles(size: int) -> Spec:
    return {"users": {f"u{n}": [] for n in range(10 * size)}, "databases": {f"d{n}": f"u{n}" for n in range(size)}}


def databases(size: int) -> Spec:
    return {"enableConnectionPooler": True, "users": {"u": []}, "databases": {f"d{n}": "u" for n in range(10 * size)}}


def prepared(size: int) -> Spec:
    return {"preparedDatabases": {f"p{n}": {"defaultUsers": True} for n in range(size)}}


def schemas(size: int) -> Spec:
    return {"preparedDatabases": {"p": {"schemas": {f"s{n}": {"defaultUsers": True} for n in range(size)}}}}


def grants(size: int) -> Spec:
    granted = [{"role": f"u{n}", "database": "d", "schema": "public", "privileges": ["USAGE"]} for n in range(5 * size)]
    return {"users": {f"u{n}": [] for n in range(5 * size)}, "databases": {"d": "u0"}, "grants": granted}


def rotated(size: int) -> Spec:
    return roles(size) | {"usersWithSecretRotation": [f"u{n}" for n in range(10 * size)]}


def creating(spec: Spec) -> World:
    return changed(running("volume"), spec, {})


def removing(spec: Spec) -> World:
    names = [*spec.get("databases", ()), *spec.get("preparedDatabases", ())]
    removal = {"removal": {"roles": "drop", "databases": "drop", "destroyDataOf": names}}
    world = creating(spec | removal)
    until_settled(world)
    return changed(world.observed, removal, {})


def lines(world: World) -> int:
    with counted() as work:
        result = until_settled(world)
    assert result.steps
    assert not result.unforeseen
    return work.lines


@pytest.mark.parametrize("change", [creating, removing])
@pytest.mark.parametrize("spec", [roles, *long_cases(databases, prepared, schemas, grants, rotated)])
def test_each_further_object_costs_the_same(spec: Callable[[int], Spec], change: Callable[[Spec], World]) -> None:
    """A forecast consists of plans, so this covers the planner too."""
    until_settled(change(spec(1)))  # fills caches
    small, medium, large = (lines(change(spec(size))) for size in (2, 5, 8))
    assert large - medium < 1.01 * (medium - small)


def test_a_pass_copies_the_roles_and_the_secrets_once() -> None:
    """Copying a dictionary counts as one line, however large it is."""
    world = creating(roles(5))
    for _ in ("Secrets", "roles"):
        before, effects = world.observed, plan_cluster(world.cluster).effects
        seen: list[object] = []
        with world.one_pass():
            for step in effects:
                take_effect(world, step)
                assert isinstance(world.observed.catalogs, Catalogs)
                seen += [world.observed.catalogs.roles, world.observed.children["Secret"]]
        assert len({id(mapping) for mapping in seen}) <= 4 < len(effects)
        assert plan_cluster(replace(world, observed=before).cluster).effects == effects, "the original is unchanged"
