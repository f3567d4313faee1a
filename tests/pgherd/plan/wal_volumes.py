"""Simulated clusters that gain or lose a WAL volume."""

from __future__ import annotations

from typing import Any

from pgherd.plan.steps import RecreatePod
from tests.pgherd.plan.life import Life
from tests.pgherd.plan.worlds import lines


def running(members: int, **spec: Any) -> Life:
    life = Life.begin(numberOfInstances=members, **spec)
    life.settle()
    return life


def stages(life: Life) -> list[str]:
    return [life.world.observed.wal_stage_of(one.name) for one in life.world.observed.instances]


def run_until(life: Life, *wanted: str) -> list[int]:
    """Return the ordinals of the pods that were replaced."""
    replaced = []
    for _ in range(100):
        replaced += [int(step.name[-1]) for step in life.reconcile().effects if isinstance(step, RecreatePod)]
        life.everything_happens()
        assert not {"absent", "use"} <= set(stages(life))
        if stages(life) == list(wanted):
            return replaced
    raise AssertionError(f"{stages(life)}: {lines(life.plan())}")
