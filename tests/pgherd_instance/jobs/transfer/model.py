"""Two servers without PostgreSQL: each action as the sequence of its commits, after any of which the worker can die.

The order is that of ``switch/handover.py`` and ``ending/``. ``worker/test_interruptions.py`` kills real workers.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from pgherd_instance.jobs.transfer.decision import Action, DatabaseState, Decision, Disposal, disposal, latest_decision

SOURCES = (0, 1)
TARGETS = (2, 3)
ON_BOTH_SERVERS = {Action.CANCEL, Action.CONFIRM, Action.END_RETURN, Action.CLEAN_UP}
ALONE = {Action.CANCEL_UNSTARTED, Action.CANCEL_ALONE, Action.CONFIRM_ALONE, Action.ABANDON, Action.OPEN_AND_ABANDON}


class Database(NamedTuple):
    """``writes`` is what a client finds, even if the state is gone. ``was_open`` means that it may have own rows."""

    stored: DatabaseState
    writes: bool
    was_open: bool


World = tuple[Database, ...]
ORIGINAL = Database(DatabaseState(), writes=True, was_open=True)
ABSENT = Database(DatabaseState(), writes=False, was_open=False)
START: World = (ORIGINAL, ORIGINAL, ABSENT, ABSENT)


class Run:
    """Carries out one action. ``history`` has the world after each commit."""

    def __init__(self, world: World, action: Action, local: tuple[int, ...]) -> None:
        self.history = [world]
        self._move_writes(action)
        if action in (Action.ABANDON, Action.OPEN_AND_ABANDON):
            self._abandon(local, opens=action is Action.OPEN_AND_ABANDON)
        if action in ON_BOTH_SERVERS | ALONE:
            self._clean(local if action in ALONE else SOURCES + TARGETS)

    def _move_writes(self, action: Action) -> None:
        match action:
            case Action.FOLLOW:
                for source, target in zip(SOURCES, TARGETS, strict=True):
                    self._commit(target, has_state=True, is_closed=True)
                    self._commit(source, has_state=True)
            case Action.SWITCH:
                self._set_fences(SOURCES, is_closed=True)
                self._commit(TARGETS[0], decision=Decision.SWITCHED)
            case Action.RETURN:
                self._set_fences(TARGETS, is_closed=True)
                self._commit(SOURCES[0], decision=Decision.RETURNED)
            case Action.SETTLE_SWITCH:
                self._settle(Decision.SWITCHED, SOURCES, TARGETS)
            case Action.SETTLE_RETURN:
                self._settle(Decision.RETURNED, TARGETS, SOURCES)
            case Action.REOPEN_SOURCE:
                for source, _ in self._begun(SOURCES):
                    self._commit(source, settled=Decision.NONE)
                    self._commit(source, decision=Decision.NONE)
                    self._commit(source, is_closed=False)
            case Action.REOPEN_TARGET:
                self._set_fences(TARGETS, is_closed=False)

    def _settle(self, decision: Decision, retiring: tuple[int, ...], taking_over: tuple[int, ...]) -> None:
        opening = tuple(place for place, stored in self._begun(taking_over) if stored.settled is not decision)
        for place in opening:
            self._commit(place, decision=decision)
            self._commit(place, is_closed=False)
        for place, stored in self._begun(retiring):
            if stored.settled is not decision:
                self._commit(place, is_closed=True)
                self._commit(place, decision=decision)
                self._commit(place, settled=decision)
        for place in opening:
            self._commit(place, settled=decision)

    def _abandon(self, local: tuple[int, ...], *, opens: bool) -> None:
        latest = latest_decision(tuple(stored for _, stored in self._begun(local)))
        for place, stored in self._begun(local):
            self._commit(place, decision=latest or Decision.SWITCHED)
            if opens and stored.settled is not latest:
                self._commit(place, is_closed=False)

    def _clean(self, places: tuple[int, ...]) -> None:
        for place, stored in self._begun(places):
            chosen = disposal(stored, is_target=place in TARGETS)
            assert not (chosen is Disposal.DROP and self.history[-1][place].was_open), "rows are dropped"
            if chosen is Disposal.OPEN:
                self._commit(place, is_closed=False)
            self._replace(place, self.history[-1][place]._replace(stored=DatabaseState()))

    def _set_fences(self, places: tuple[int, ...], *, is_closed: bool) -> None:
        for place, _ in self._begun(places):
            self._commit(place, is_closed=is_closed)

    def _begun(self, places: tuple[int, ...]) -> Iterator[tuple[int, DatabaseState]]:
        world = self.history[-1]
        return ((place, world[place].stored) for place in places if world[place].stored.has_state)

    def _commit(self, place: int, **values: Any) -> None:
        before = self.history[-1][place]
        stored = before.stored._replace(**values)
        writes = not stored.is_closed
        self._replace(place, Database(stored, writes, before.was_open or writes))

    def _replace(self, place: int, database: Database) -> None:
        world = self.history[-1]
        self.history.append((*world[:place], database, *world[place + 1 :]))
