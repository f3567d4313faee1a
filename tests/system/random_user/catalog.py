"""The list of operations. Each one is a function of the team, with a condition under which it makes sense."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from tests.system.random_user.team import Team

Condition = Callable[[Team], object]
Action = Callable[[Team], None]


@dataclass(frozen=True)
class Operation:
    """``weight`` is the relative chance to be chosen among the possible operations."""

    name: str
    run: Action
    conditions: tuple[Condition, ...]
    weight: float

    def is_possible(self, team: Team) -> bool:
        return all(condition(team) for condition in self.conditions)


OPERATIONS: dict[str, Operation] = {}


def operation(*conditions: Condition, weight: float = 1) -> Callable[[Action], Action]:
    """Register a function under its name, with hyphens."""

    def register(run: Action) -> Action:
        name = run.__name__.replace("_", "-")
        OPERATIONS[name] = Operation(name, run, conditions, weight)
        return run

    return register


def running(team: Team) -> bool:
    return not team.is_hibernated


def replicated(team: Team) -> bool:
    return running(team) and team.members > 1


def alone(team: Team) -> bool:
    """True if no standby cluster depends on the current data."""
    return team.standby is None


def with_standby(team: Team) -> bool:
    return running(team) and not alone(team)


def with_previous_data(team: Team) -> bool:
    return team.previous_data() is not None


def without_previous_data(team: Team) -> bool:
    return running(team) and not with_previous_data(team)
