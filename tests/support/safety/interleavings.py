"""Visits every state that a model can reach, breadth first, so that a reported trace is a shortest one.

Safety is checked in each state. Then each state must be able to reach the goal through quiet steps alone, that is,
without another fault, edit or commit.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable
from typing import NamedTuple, Protocol, TypeVar

State = TypeVar("State", bound=Hashable)


class Model(Protocol[State]):
    @property
    def start(self) -> State: ...

    def steps(self, state: State, /) -> Iterable[tuple[str, State, bool]]:
        """Yield a label, the next state, and True if the step is quiet."""

    def violation(self, state: State, /) -> str:
        """Return the broken invariant, or an empty string."""

    def is_goal(self, state: State, /) -> bool: ...


class Result(NamedTuple):
    """The number of visited states, and the first violation with its trace; empty if there is none."""

    states: int
    problem: str


def search(model: Model[State]) -> Result:
    states, numbers = [model.start], {model.start: 0}
    parents: list[tuple[int, str]] = [(0, "")]
    quiet_sources: defaultdict[int, list[int]] = defaultdict(list)

    def trace(number: int) -> str:
        parent, label = parents[number]
        return f"{trace(parent)}; {label}" if parent else label

    for number, state in enumerate(states):
        if problem := model.violation(state):
            return Result(len(states), f"{problem}: {trace(number)}")
        for label, successor, is_quiet in model.steps(state):
            if (found := numbers.setdefault(successor, len(states))) == len(states):
                states.append(successor)
                parents.append((number, label))
            if is_quiet:
                quiet_sources[found].append(number)
    queue = [number for number, state in enumerate(states) if model.is_goal(state)]
    stuck = set(range(len(states))).difference(queue)
    for number in queue:
        freed = stuck.intersection(quiet_sources[number])
        queue.extend(freed)
        stuck -= freed
    return Result(len(states), f"the goal is unreachable: {trace(min(stuck))}" if stuck else "")
