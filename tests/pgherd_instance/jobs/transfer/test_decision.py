"""In every state, at most one side accepts writes, and an ending says where the writes are."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

import pytest

from pgherd_instance.jobs.transfer.decision import (
    ENDINGS,
    Action,
    Attempt,
    DatabaseState,
    Decision,
    Side,
    Unknown,
    decide,
    has_moved,
)
from pgjobs.transfer import Stage, TransferRequest
from tests.pgherd_instance.jobs.transfer.model import ALONE, ON_BOTH_SERVERS, SOURCES, START, TARGETS, Run, World

directions = pytest.mark.parametrize("direction", ["import", "export"])


def requests(direction: str) -> list[TransferRequest]:
    plain = [TransferRequest(id="a", direction=direction, stage=stage) for stage in Stage]
    return [*plain, TransferRequest(id="a", direction=direction, stage=Stage.END, abandons=True)]


def records(side: Side, *decisions: Decision) -> bool:
    return not isinstance(side, Unknown) and side[0].decision in decisions


@directions
def test_each_action_has_its_evidence_in_any_combination(direction: str) -> None:
    """These include the states that only a failover causes, and those that nothing does."""
    stored = itertools.product([True], Decision, Decision, [False, True])
    sides: list[Side] = [*Unknown, (DatabaseState(),), *((DatabaseState(*values),) for values in stored)]
    chosen = set()
    for case in itertools.product(requests(direction), sides, sides, Attempt):
        request, source, target, attempt = case
        action = decide(*case)
        chosen.add(action)
        if isinstance(source, Unknown) or isinstance(target, Unknown):
            assert action in ALONE or action in (Action.WAIT, Action.SETTLE_SWITCH), case
        if action in (Action.SETTLE_SWITCH, Action.REOPEN_TARGET, Action.CONFIRM):
            assert records(target, Decision.SWITCHED, Decision.RETURNED), case
        if action in (Action.REOPEN_TARGET, Action.CONFIRM):
            assert not records(source, Decision.RETURNED), case
        if action in (Action.FOLLOW, Action.SWITCH, Action.REOPEN_SOURCE, Action.CANCEL):
            assert records(target, Decision.NONE), case
        if action is Action.CONFIRM or (action is Action.CONFIRM_ALONE and not request.is_export):
            assert has_moved(source, target), f"a cancellation could pass for this confirmation: {case}"
        if action is Action.SWITCH:
            assert (request.stage, attempt) == (Stage.SWITCH, Attempt.READY), case
        if action is Action.RETURN:
            assert (request.stage, attempt is Attempt.SPENT) == (Stage.BACK, False), case
        if action in (Action.CANCEL, Action.CANCEL_ALONE, Action.CANCEL_UNSTARTED):
            assert request.stage is Stage.END, case
        if action in (Action.ABANDON, Action.OPEN_AND_ABANDON):
            assert request.abandons, case
    assert chosen == set(Action)


def observed(world: World, request: TransferRequest) -> tuple[Side, Side]:
    """After a decision and for the stage ``end``, the worker lists only the databases that the target has."""
    pairs = [(world[source].stored, world[target].stored) for source, target in zip(SOURCES, TARGETS, strict=True)]
    if request.stage is Stage.END or any(target.decision for _, target in pairs):
        pairs = [(source, target) for source, target in pairs if target.has_state]
    return tuple(source for source, _ in pairs), tuple(target for _, target in pairs)


def possible_actions(world: World, request: TransferRequest) -> Iterator[Action]:
    if not request.abandons:  # an abandoned server stays unreachable
        source, target = observed(world, request)
        for attempt in Attempt:
            if attempt is not Attempt.READY or all(one.stored.has_state for one in world):
                yield decide(request, source, target, attempt)
        yield decide(request, Unknown.UNREAD, target, Attempt.UNPREPARED)
    if request.stage in ENDINGS:
        local = tuple(world[place].stored for place in local_side(request))
        sides = (local, Unknown.UNREACHABLE) if request.is_export else (Unknown.UNREACHABLE, local)
        yield decide(request, *sides, Attempt.UNPREPARED)


def local_side(request: TransferRequest) -> tuple[int, ...]:
    return SOURCES if request.is_export else TARGETS


def all_steps(direction: str) -> Iterator[tuple[TransferRequest, Action, list[World]]]:
    """Yield every step that crashes, outages and requests can lead to. A request stays once its cleanup has begun."""
    any_request = requests(direction)
    waiting = [(START, request, False) for request in any_request]
    seen = set(waiting)
    while waiting:
        world, request, is_fixed = waiting.pop()
        for action in set(possible_actions(world, request)):
            history = Run(world, action, local_side(request)).history
            yield request, action, history
            is_last = action in ON_BOTH_SERVERS | ALONE
            if is_last and request.stage in (Stage.FOLLOW, Stage.SWITCH):
                history = history[:-1]  # without any state, this request begins another transfer
            stays = is_fixed or is_last
            following = set(itertools.product(history[1:], [request] if stays else any_request, [stays])) - seen
            seen |= following
            waiting += following


def writers(world: World) -> set[int]:
    return {place for place, database in enumerate(world) if database.writes}


@directions
def test_at_most_one_side_accepts_writes_after_any_commit(direction: str) -> None:
    taken = set()
    for request, action, history in all_steps(direction):
        taken.add(action)
        for world in history:
            assert writers(world) <= {*SOURCES} or writers(world) <= {*TARGETS}, (request, action, history[0])
    assert taken == set(Action)


@directions
def test_an_ending_leaves_the_writes_where_it_says(direction: str) -> None:
    promised = {Action.CANCEL: SOURCES, Action.END_RETURN: SOURCES, Action.CONFIRM: TARGETS}
    for request, action, history in all_steps(direction):
        # If an earlier worker has cleaned up, the operator knows the outcome from that one's report.
        has_copy = any(history[0][place].stored.has_state for place in TARGETS)
        if action in promised and has_copy:
            assert writers(history[-1]) == {*promised[action]}, (request, action, history[0])
        if action is Action.CONFIRM_ALONE:
            assert all(one.stored.decision is not Decision.RETURNED for one in history[0]), history[0]
        if action is Action.CANCEL_ALONE:
            assert not any(history[-1][place].was_open for place in TARGETS), history[0]


@directions
def test_one_side_opens_after_any_interruption(direction: str) -> None:
    repairs = (Action.SETTLE_SWITCH, Action.SETTLE_RETURN, Action.REOPEN_SOURCE, Action.REOPEN_TARGET)
    starts = {(history[0], request) for request, _, history in all_steps(direction) if not request.abandons}
    for start, request in starts:
        world = start
        action = decide(request, *observed(world, request), Attempt.SPENT)
        if action in repairs:
            world = Run(world, action, local_side(request)).history[-1]
        assert decide(request, *observed(world, request), Attempt.SPENT) not in repairs, (request, start)
        assert writers(world) in ({*SOURCES}, {*TARGETS}), (request, start)
