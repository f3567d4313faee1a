"""What happens without the operator between two passes, until nothing moves any more."""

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
"""Each kind of them."""
ROUNDS = 100
"""More than any cluster needs to come to rest."""


def settle(world: World) -> bool:
    """Let everything come to rest; whether anything moved.

    It all goes well here: what goes wrong in truth shows in the next look, and in a new forecast. Where Patroni could
    not be asked, nobody knows what moves.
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
