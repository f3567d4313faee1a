"""Simulates Kubernetes and Patroni between two passes of the operator."""

from __future__ import annotations

from collections.abc import Callable

from pgherd.facts.unknown import Unknown
from pgherd.forecast.members import (
    consumers_reconnect,
    members_copy,
    members_elect,
    members_follow,
    members_join,
    members_load_configuration,
    members_synchronize,
)
from pgherd.forecast.pods import controllers_observe, pods_end, pods_start, statefulset_scales
from pgherd.forecast.world import World

TRANSITIONS: tuple[Callable[[World], None], ...] = (
    controllers_observe,
    statefulset_scales,
    pods_start,
    pods_end,
    members_join,
    members_elect,
    members_copy,
    members_follow,
    members_synchronize,
    consumers_reconnect,
    members_load_configuration,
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
        for transition in TRANSITIONS:
            transition(world)
        if world.observed is before:
            break
    return world.observed is not begin
