"""Simulates Kubernetes and Patroni between two passes of the operator."""

from __future__ import annotations

from collections.abc import Callable

from pgherd.facts.unknown import Unknown
from pgherd.forecast.members import configuration_is_heard, members_elect, members_follow, members_join
from pgherd.forecast.pods import controllers_look, pods_are_counted, pods_end, pods_start
from pgherd.forecast.world import World

HAPPENINGS: tuple[Callable[[World], None], ...] = (
    controllers_look,
    pods_are_counted,
    pods_start,
    pods_end,
    members_join,
    members_elect,
    members_follow,
    configuration_is_heard,
)
"""Every state change that happens without the operator."""
ROUNDS = 100
"""More rounds than any cluster needs to settle."""


def settle(world: World) -> bool:
    """Run all transitions until nothing changes. Return True if anything changed.

    Nothing fails in the model. Real failures show up in the next observation and its forecast. If Patroni was
    unreachable, nothing is simulated.
    """
    begin = world.observed
    if isinstance(begin.patroni, Unknown) and begin.instances:
        return False
    for _ in range(ROUNDS):
        before = world.observed
        for happen in HAPPENINGS:
            happen(world)
        if world.observed is before:
            break
    return world.observed is not begin
